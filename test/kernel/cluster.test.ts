/**
 * A cluster of two hosts with real Docker Engines on the kernel that run.sh has booted. It runs what needs modules that
 * a development machine may lack: WireGuard, SCTP, ipvlan. An emulator is slow, so all tests share the cluster.
 */
import { after, before, describe, test } from "node:test";
import { Lab } from "../../src/lab/lab.ts";
import { labUnavailable } from "../../src/lab/requirements.ts";
import { Swarm } from "../support/swarm.ts";
import { encryptedIngress, encryptedNetwork } from "./encrypted-networks.ts";
import { networksOfTheHosts } from "./host-networks.ts";
import { diagnosed, HEALTHY, startKeeper } from "./members.ts";
import { hideModules, missingModules, showModules } from "./missing-modules.ts";
import { publishedSCTP } from "./sctp-services.ts";

const PORT = 8080;
const skip = (await labUnavailable()) ?? false;

describe("a cluster on this kernel", { skip }, () => {
  let swarm: Swarm;

  before(async () => {
    hideModules();
    swarm = new Swarm(await Lab.create({ hosts: 2, engine: false }));
    for (const host of swarm.hosts) {
      await host.startEngineWith(["nginx", "busybox"]);
      await startKeeper(host);
      await host.startDaemon();
    }
    await swarm.form();
  });
  after(showModules);
  after(async () => await swarm?.[Symbol.asyncDispose]());

  test("hosts without WireGuard and SCTP name what is missing, until they have it", (context) =>
    missingModules(swarm, context));

  test("every node answers a published port", async () => {
    await swarm.create("site", "-p", `${PORT}:80`, "--mode", "global", "nginx");
    await swarm.answering(PORT);
    for (const host of swarm.hosts) await diagnosed(host, HEALTHY);
    await swarm.remove("site");
  });

  test("SCTP clients reach a task on another node, also during updates", () =>
    publishedSCTP(swarm));

  test("nobody between the hosts can read an encrypted network", () => encryptedNetwork(swarm));

  test("tasks on two hosts reach each other in macvlan and ipvlan networks", () =>
    networksOfTheHosts(swarm));

  test("published ports work with an encrypted ingress network", () => encryptedIngress(swarm));
});
