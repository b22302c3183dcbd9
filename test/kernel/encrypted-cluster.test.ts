/** Two hosts whose ingress network is encrypted from the start. An emulator is slow, so pings stand for the tasks' packets. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { after, before, describe, test } from "node:test";
import { Lab } from "../../src/lab/lab.ts";
import { runOk } from "../../src/lab/process.ts";
import { labUnavailable } from "../../src/lab/requirements.ts";
import { until } from "../../src/lab/until.ts";
import { Swarm, weft } from "../support/swarm.ts";
import { captured, diagnosed, startKeeper, TEXT } from "./members.ts";
import { hideModules, showModules } from "./missing-modules.ts";

const SAVED = "/run/swarm.json";
const OLD_SWARM = {
  weftImport: 1,
  networks: [{ Name: "ingress", Ingress: true, Options: { encrypted: "" } }],
};
/** To the second node's address in the ingress network. */
const PING = ["ping", "-c", "3", "-W", "5", "-p", Buffer.from(TEXT).toString("hex"), "10.255.0.3"];
/** The port is even, and the first keys need an odd one. */
const ROUTER = `table inet router { chain leaving { type filter hook postrouting priority 0;
  udp dport 4789 udp sport set 20000; }; }`;

describe("an encrypted cluster on this kernel", { skip: (await labUnavailable()) ?? false }, () => {
  let swarm: Swarm;

  before(async () => {
    swarm = new Swarm(await Lab.create({ hosts: 2, engine: false }));
    for (const host of swarm.hosts) {
      await host.startEngine();
      await startKeeper(host);
      await host.startDaemon();
    }
  });
  after(showModules);
  after(async () => await swarm?.[Symbol.asyncDispose]());

  async function pingsPassUnread(): Promise<void> {
    const ping = async () => assert.match(await swarm.manager.execOk(PING), / 3 received/);
    const { frames, readable } = await captured(swarm.host(2), ping);
    assert.ok(frames >= 6, `${frames} frames`);
    assert.equal(readable, 0);
  }

  test("the import of an encrypted Swarm makes an encrypted cluster", async () => {
    const { manager } = swarm;
    writeFileSync(manager.path(SAVED), JSON.stringify(OLD_SWARM));
    const copied = await weft(manager, "import", "copy", SAVED, "--advertise-addr", manager.ip);
    assert.match(copied.stdout, /^Encryption: on/, copied.stderr);
    const token = await swarm.docker("swarm", "join-token", "-q", "worker");
    await swarm.host(2).dockerOk(["swarm", "join", "--token", token, `${manager.ip}:2377`]);
    await until(async () => (await manager.exec(PING)).code === 0, { what: "the tunnel" });
    await pingsPassUnread();
  });

  test("a locked manager keeps its encrypted tunnel", async () => {
    const { manager } = swarm;
    await swarm.docker("swarm", "update", "--autolock=true");
    const key = await swarm.docker("swarm", "unlock-key", "-q");
    await manager.stopDaemon();
    const earlier = manager.daemonLog().length;
    await manager.startDaemon();
    await until(() => manager.daemonLog().includes("member joined", earlier), {
      what: "the locked manager to use its stored mesh",
    });
    await pingsPassUnread();
    await manager.dockerOk(["swarm", "unlock"], { stdin: `${key}\n` });
    await swarm.allReady();
  });

  test("the doctor names a router that changes source ports", async () => {
    await swarm.host(2).execOk(["nft", ROUTER]);
    await diagnosed(swarm.manager, /a router changes the source ports/, /Static Port/);
    await swarm.host(2).execOk(["nft", "delete table inet router"]);
  });

  test("a node without WireGuard sends nothing readable, and the module is its cause", async () => {
    hideModules();
    await runOk(["rmmod", "wireguard"]);
    await weft(swarm.manager, "encryption", "rotate-keys");
    const named = async () => {
      const { stdout } = await weft(swarm.manager, "why", swarm.host(2).name);
      return stdout.includes("has no WireGuard") && stdout;
    };
    const why = await until(named, { what: "weft why to name WireGuard", intervalMs: 5_000 });
    const { stdout: doctor } = await weft(swarm.host(2), "doctor");
    assert.match(doctor, /has no WireGuard in its kernel: it has no tunnel/);
    assert.doesNotMatch(why + doctor, /udp is closed/);
    const ping = async () => assert.notEqual((await swarm.manager.exec(PING)).code, 0);
    assert.equal((await captured(swarm.host(2), ping)).readable, 0);
  });
});
