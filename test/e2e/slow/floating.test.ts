/** Real hosts choose the holder of a floating address. The tests run the manual's examples. */

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, afterEach, before, describe, it } from "node:test";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import type { Host } from "../../../src/lab/host.ts";
import { httpGet, tryGet, untilAnswered } from "../../../src/lab/http-get.ts";
import { startLoad } from "../../../src/lab/load.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import {
  EarlierVersion,
  PREVIOUS_RELEASE,
  previousProgram,
} from "../../support/earlier-version.ts";
import { moveFloating } from "../../support/floating-move.ts";
import { whileCutOff } from "../../support/half-dead.ts";
import { exampleCommands } from "../../support/manual/examples.ts";
import { ownObjects } from "../../support/own-objects.ts";
import { Swarm, weft } from "../../support/swarm.ts";

const [EXAMPLE = ""] = exampleCommands(
  "guides/floating-address.md",
  "Give the cluster one address",
);
/** The page leaves port 80 to the proxy. These tests connect to port 80. */
const CREATE = EXAMPLE.replace("-p 8085:80", "-p 80:80");
const WEFT = join(REPOSITORY, "bin/weft");
const [IPV4, IPV6] = ["192.168.99.50", "fd99::50"];
const LABEL = "weft.publish.floating";
const STACK = `
version: "3.8"
services:
  app:
    image: nginx
    ports: ["8081:80"]
    deploy:
      labels: { ${LABEL}: "${IPV4}, ${IPV6}", weft.publish.address: 127.0.0.1 }
      placement: { constraints: [node.role == manager] }
`;

const CLOSED_TUNNEL =
  "table inet closed { chain input { type filter hook input priority 0; udp dport 4789 drop; }; }";

const skip =
  (await labUnavailable()) ?? (await EarlierVersion.unavailable(PREVIOUS_RELEASE)) ?? false;

/** The tests share the service `web` and the stack `shop` with their addresses, which the first tests create. */
describe("a floating address", { skip }, () => {
  let swarm: Swarm;
  const own = ownObjects(afterEach, () => swarm);
  const run = async (...args: string[]) => (await weft(swarm.manager, ...args)).stdout;
  const answered = (url = `http://${IPV4}/`) => untilAnswered(swarm.client(), url);

  async function holders(address: string): Promise<Host[]> {
    const up = swarm.hosts.filter(({ isUp }) => isUp);
    const shown = await Promise.all(up.map((host) => host.execOk(["ip", "addr", "show", "eth0"])));
    return up.filter((_, at) => shown[at]?.split(/[ /]/).includes(address));
  }

  /** Waits until one host has the address, and the manager's daemon knows that. */
  async function holder(address = IPV4, isRight = (_host: Host) => true): Promise<Host> {
    let found: Host[] = [];
    const isHeld = async () => {
      found = await holders(address);
      const [only, other] = found;
      if (only === undefined || other !== undefined || !isRight(only)) return false;
      return (await run("mesh")).includes(`${only.name} holds the floating address ${address}\n`);
    };
    await until(isHeld, { what: `one holder of ${address}`, timeoutMs: 180_000, intervalMs: 500 });
    return found[0] as Host;
  }

  async function moveTo(host: Host, address = IPV4): Promise<void> {
    await moveFloating(swarm.hosts, address, host);
    await holder(address, (one) => one === host);
  }

  async function isStillWith({ name }: Host): Promise<void> {
    const present = (await holder()).name;
    const lines = swarm.hosts.flatMap((host) =>
      (host.daemonLog().match(/^.*floating address.*$/gm) ?? []).map(
        (line) => `${line} on ${host.name}`,
      ),
    );
    assert.equal(present, name, lines.toSorted().slice(-4).join("\n"));
  }

  const whySays = (text: RegExp) =>
    until(async () => text.test(await run("why", "web")), { what: `the cause ${text}` });

  const lists = (row: RegExp) =>
    until(async () => row.test(await run("floating", "ls")), { what: `the row ${row}` });

  before(async () => {
    swarm = await Swarm.create({ hosts: 3, ipv6: true });
  });
  after(() => swarm[Symbol.asyncDispose]());

  it("is not taken while another machine uses it", async () => {
    await swarm.client().addAddress(`${IPV4}/32`);
    const [, service, create, ...rest] = CREATE.split(" ");
    const onManager = ["--constraint", "node.role==manager"];
    await swarm.docker(service ?? "", create ?? "", ...onManager, ...rest);
    await whySays(/192.168.99.50 is in use by another machine, with the MAC address \w\w:/);
    assert.deepEqual(await holders(IPV4), []);
    await swarm.client().removeAddress(`${IPV4}/32`);
    await holder();
    await answered();
  });

  it("refuses a node's own address, and reports one outside of the LAN", async () => {
    const label = (value: string) => [
      "service",
      "update",
      "-d",
      "--label-add",
      `${LABEL}=${value}`,
    ];
    assert.match(await swarm.refused(...label(swarm.host(2).ip), "web"), /address of node n2/);
    await swarm.docker(...label("10.77.0.1"), "web");
    await whySays(/10.77.0.1: none has an interface in its subnet/);
    await until(async () => (await holders(IPV4)).length === 0, { what: "the address to go" });
    await swarm.docker(...label(IPV4), "web");
    await holder();
  });

  it("is shared by a stack, also over IPv6 and beside weft.publish.address", async () => {
    const deploy = () =>
      swarm.manager.dockerOk(["stack", "deploy", "-c", "-", "shop"], { stdin: STACK });
    await deploy();
    const [task] = await swarm.forwarding("shop_app");
    await deploy();
    await answered(`http://${IPV4}:8081/`);
    await answered(`http://[${IPV6}]:8081/`);
    assert.deepEqual(
      (await swarm.tasks("shop_app")).map(({ ID }) => ID),
      [task?.id],
    );
    const { ip, name } = await holder();
    assert.equal((await tryGet(swarm.client(), `http://${ip}:8081/`)).failure, "refused");
    await lists(/^192.168.99.50 +n\d +n\d, n\d +shop_app, web$/m);
    const trace = await run("trace", swarm.client().ip, `${IPV4}:80`);
    assert.match(trace, new RegExp(`${name} holds the floating address[^]*served: task web`));
  });

  it("is never the source of its holder's programs", async () => {
    const n2 = swarm.host(2);
    for (const address of [IPV4, IPV6]) {
      await moveTo(n2, address);
      const way = () => n2.execOk(["ip", "route", "get", address]);
      const isOwn = async () => /^local .* src (?!\S*[.:]50 )/.test(await way());
      await until(isOwn, { what: `the host's own source for ${address}` });
    }
    for (const host of [IPV4, `[${IPV6}]`]) await untilAnswered(n2, `http://${host}:8081/`);
  });

  it("leaves a node whose tunnel is closed, and says why", async () => {
    const n2 = swarm.host(2);
    await moveTo(n2);
    await n2.execOk(["nft", CLOSED_TUNNEL]);
    own.defer(() => n2.execOk(["nft", "add table inet closed; delete table inet closed"]));
    await holder(IPV4, (one) => one !== n2);
    await answered();
    await whySays(/192.168.99.50 passes over n2: its tunnel reaches no task of/);
    await lists(/^192.168.99.50 passes over n2: its tunnel/m);
    await n2.execOk(["nft", "delete table inet closed"]);
    await answered(`http://${n2.ip}/`);
  });

  it("leaves a holder that has lost its peers and stays in the LAN", async () => {
    const n2 = swarm.host(2);
    for (const address of [IPV4, IPV6]) await moveTo(n2, address);
    await whileCutOff(n2, swarm.hosts, async () => {
      for (const address of [IPV4, IPV6]) await holder(address, (one) => one !== n2);
      await answered();
      await answered(`http://[${IPV6}]:8081/`);
    });
    await swarm.allReady();
    await lists(/^192.168.99.50 +n\d +n\d, n\d /m);
  });

  it("stays at restarts of the daemon and the keeper, and is never the node's own", async () => {
    const n2 = swarm.host(2);
    await moveTo(n2);
    await moveTo(n2, IPV6);
    await using load = await startLoad(swarm.client(), { urls: [`http://${IPV4}/`], pauseMs: 50 });
    await n2.killDaemon();
    await until(async () => (await swarm.node("n2")).Status.State !== "ready", {
      what: "n2 to be away",
    });
    await load.more(200);
    assert.deepEqual([await holders(IPV4), await holders(IPV6)], [[n2], [n2]]);
    // Without a keeper the address expires as on a hung host. A busy machine needs longer for the two starts.
    const extend = `ip address change ${IPV4}/24 dev eth0 valid_lft 120 preferred_lft 0`;
    await n2.execOk(["sh", "-c", `kill -KILL ${await keeperPid(n2)} && ${extend}`]);
    await n2.startDaemon();
    await swarm.allReady();
    assert.equal(await holder(), n2);
    const command = await n2.execOk(["cat", `/proc/${await keeperPid(n2)}/cmdline`]);
    const body = JSON.stringify({ command: command.split("\0").slice(0, -1) });
    assert.equal((await askKeeper(n2, "/handover", "--data", body)).trim(), "{}");
    assert.match(await askKeeper(n2, "/addresses"), /192.168.99.50/);
    assert.equal(await holder(), n2);
    assert.equal((await load.stop()).failed, 0);
    const mesh = readFileSync(n2.path("/run/weft/mesh.json"), "utf8");
    assert.ok(mesh.includes(`"addresses":[`) && !/"addresses":\[[^\]]*"192.168.99.50"/.test(mesh));
  });

  it("moves when its holder dies, and does not move back", async (t) => {
    const n2 = swarm.host(2);
    for (const address of [IPV4, IPV6]) await moveTo(n2, address);
    const urls = [`http://${IPV4}/`];
    await using load = await startLoad(swarm.client(), { urls, timeoutMs: 200, pauseMs: 20 });
    await n2.crash();
    const next = await holder();
    await load.more(20);
    t.diagnostic(JSON.stringify([load.incidents()[0], load.incidents().at(-1)]));
    await answered(`http://[${IPV6}]:8081/`);
    await n2.restart();
    await swarm.allReady();
    await lists(/^192.168.99.50 +n\d +n\d, n\d /m);
    await isStillWith(next);
  });

  it("leaves a host without a carrier, and one whose daemon stays away", async () => {
    const n2 = swarm.host(2);
    await moveTo(n2);
    await n2.cut();
    const next = await holder(IPV4, (one) => one !== n2);
    await n2.reconnect();
    await swarm.allReady();
    await isStillWith(next);
    await moveTo(n2);
    await n2.stopDaemon();
    own.defer(() => n2.startDaemon());
    await holder(IPV4, (one) => one !== n2);
    await answered();
  });

  it("moves from and to a node of the previous release", async () => {
    const previous = await previousProgram();
    const n2 = swarm.host(2);
    for (const address of [IPV4, IPV6]) await moveTo(n2, address);
    const logged = n2.daemonLog().length;
    await n2.replaceDaemon(previous);
    own.defer(() => n2.replaceDaemon(WEFT));
    await swarm.allReady();
    const kept = await askKeeper(n2, "/addresses");
    for (const address of [IPV4, IPV6]) assert.ok(kept.includes(`"${address}"`), kept);
    await answered(`http://[${IPV6}]:8081/`);
    for (const host of [swarm.host(3), n2]) {
      await moveTo(host);
      await answered();
    }
    await httpGet(swarm.client(), `http://${n2.ip}/`);
    assert.doesNotMatch(n2.daemonLog().slice(logged), /decoded|exchange of gossip/);
    await moveTo(swarm.host(3));
  });

  it("leaves a drained node, and a node that leaves the cluster", async () => {
    const [n2, n3] = [swarm.host(2), swarm.host(3)];
    await moveTo(n2);
    await swarm.docker("node", "update", "--availability", "drain", "n2");
    await holder(IPV4, (one) => one !== n2);
    await httpGet(swarm.client(), `http://${IPV4}/`);
    await swarm.docker("node", "update", "--availability", "active", "n2");
    await moveTo(n3);
    await n3.dockerOk(["swarm", "leave"]);
    await holder(IPV4, (one) => one !== n3);
    await holder(IPV6, (one) => one !== n3);
    await answered();
  });

  it("runs the user's program, and reports its failure", async () => {
    const n2 = swarm.host(2);
    const script =
      '#!/bin/sh\n[ -e /run/allowed ] || { echo "no credentials" >&2; exit 3; }\necho "$@" >>/run/calls\n';
    writeFileSync(n2.path("/run/assign"), script, { mode: 0o755 });
    await n2.stopDaemon();
    await n2.startDaemon({ flags: ["--floating-program", "/run/assign"] });
    await swarm.docker("service", "update", "-d", "--label-add", `${LABEL}=10.77.0.1`, "web");
    await whySays(/n2 cannot hold .* 10.77.0.1: \/run\/assign ended with status 3: no credentials/);
    writeFileSync(n2.path("/run/allowed"), "");
    assert.equal(await holder("10.77.0.1"), n2);
    assert.match(readFileSync(n2.path("/run/calls"), "utf8"), /^10.77.0.1 eth0$/m);
  });
});

function askKeeper(host: Host, path: string, ...options: readonly string[]): Promise<string> {
  const socket = ["--unix-socket", "/run/weft/keeper.sock"];
  return host.execOk(["curl", "-sS", ...socket, ...options, `http://keeper${path}`]);
}

async function keeperPid(host: Host): Promise<number> {
  return (JSON.parse(await askKeeper(host, "/status")) as { pid: number }).pid;
}
