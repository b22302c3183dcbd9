/**
 * Docker's CLI on Weft's socket with two hosts: first commands for the local Engine, then a cluster from its
 * creation to its end.
 */
import { after, before, describe } from "node:test";
import { Lab } from "../../src/lab/lab.ts";
import { labUnavailable } from "../../src/lab/requirements.ts";
import { clusterLife } from "./cluster-life.ts";
import { dockerCommands } from "./docker-commands.ts";

describe("with Docker's CLI", { skip: (await labUnavailable()) ?? false }, () => {
  let lab: Lab;
  before(async () => {
    lab = await Lab.create({ hosts: 2, clients: 0, images: ["busybox"], engines: "mixed" });
    await Promise.all(lab.hosts.map((host) => host.startDaemon()));
  });
  after(() => lab?.[Symbol.asyncDispose]());

  dockerCommands(() => lab.host(1));
  clusterLife(() => [lab.host(1), lab.host(2)]);
});
