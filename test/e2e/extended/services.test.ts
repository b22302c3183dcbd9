/**
 * Services on two hosts. The suites share a cluster, because creating one costs more than most of these tests.
 */
import { after, before, describe } from "node:test";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { Swarm } from "../../support/swarm.ts";
import { healthAndDraining } from "./health-and-drain.ts";
import { overlayNetworks } from "./overlay.ts";

describe("services on two hosts", { skip: (await labUnavailable()) ?? false }, () => {
  let swarm: Swarm;
  before(async () => {
    swarm = await Swarm.create({ hosts: 2, images: ["nginx", "busybox"], engines: "mixed" });
  });
  after(async () => await swarm?.[Symbol.asyncDispose]());

  describe("health and draining", { concurrency: true }, () => healthAndDraining(() => swarm));
  // This suite is last, because it loses a host.
  describe("overlay networks", () => overlayNetworks(() => swarm));
});
