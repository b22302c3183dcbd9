/**
 * A cluster whose hosts share a private network, and know each other only by public addresses that a router translates. The
 * router is the LAN's gateway.
 */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import type { Host } from "../../src/lab/host.ts";
import { Lab } from "../../src/lab/lab.ts";
import { runOk } from "../../src/lab/process.ts";
import { labUnavailable } from "../../src/lab/requirements.ts";
import { until } from "../../src/lab/until.ts";
import { Swarm, weft } from "../support/swarm.ts";

const GATEWAY = "172.31.2.1";
const MISTYPED = "192.168.99.77";
const PORT = 8080;

describe("a cluster behind 1:1 NAT", { skip: (await labUnavailable()) ?? false }, () => {
  let swarm: Swarm;
  let first: Host;
  let second: Host;

  before(async () => {
    swarm = new Swarm(await Lab.create({ hosts: 2, images: ["nginx", "busybox"] }));
    [first, second] = [swarm.host(1), swarm.host(2)];
    await moveBehindNAT(swarm.lab);
    await Promise.all(swarm.hosts.map((host) => host.startDaemon()));
    await swarm.docker("swarm", "init", "--advertise-addr", first.ip);
  });
  after(async () => await swarm?.[Symbol.asyncDispose]());

  it("names a mistyped address in the node's status and in its doctor's report", async () => {
    await join("worker", "--advertise-addr", MISTYPED);
    const cause = `no link of its host has ${MISTYPED}: the address is mistyped`;
    await until(async () => (await swarm.node("n2")).Status.Message?.includes(cause) === true, {
      what: "the cause in the node's status",
    });
    const { stdout } = await weft(second, "doctor");
    assert.match(stdout, /has 192\.168\.99\.77, .* no node answers through the tunnel/);
    await second.dockerOk(["swarm", "leave"]);
    await swarm.docker("node", "rm", "--force", "n2");
  });

  it("takes a second manager, and serves published ports, an overlay network and exec", async () => {
    await join("manager", "--advertise-addr", second.ip, "--listen-addr", privateOf(second));
    await swarm.allReady();
    await second.dockerOk(["network", "create", "--driver", "overlay", "app"]);
    const options = ["--network", "app", "--constraint", "node.hostname==n2"];
    await swarm.create("web", ...options, "--publish", `${PORT}:80`, "nginx");
    await swarm.answering(PORT);
    const [peer] = await swarm.create(
      ...["peer", "--network", "app", "--constraint", "node.hostname==n1"],
      ...["--stop-signal", "SIGKILL", "busybox", "sleep", "10000"],
    );
    const wget = ["exec", peer?.containerID ?? "", "timeout", "5", "wget", "-qO-", "http://web/"];
    await until(async () => (await first.engine(wget)).code === 0, { what: "the overlay network" });
    assert.match(await first.dockerOk(["top", "web.1"]), /nginx/);
    assert.equal(await second.dockerOk(["exec", "-i", "peer.1", "cat"], { stdin: "n1" }), "n1");
    const { stdout } = await weft(first, "trace", swarm.client().ip, `n1:${PORT}`);
    assert.match(stdout, /served: .* answers through n1/);
  });

  it("has no problem after a restart of a daemon", async () => {
    await first.restartDaemon();
    await swarm.allReady();
    await swarm.answering(PORT);
    for (const host of swarm.hosts) {
      const { stdout } = await weft(host, "doctor");
      assert.ok(stdout.includes(`behind NAT, the tunnels send from ${privateOf(host)}`), stdout);
      assert.doesNotMatch(stdout, /^fail/m);
      assert.doesNotMatch((await swarm.node(host.name)).Status.Message ?? "", /closed|no link/);
    }
  });

  async function join(role: string, ...options: readonly string[]): Promise<void> {
    const token = await swarm.docker("swarm", "join-token", "-q", role);
    await second.dockerOk(["swarm", "join", "--token", token, ...options, first.ip]);
  }
});

function privateOf({ ip }: Host): string {
  return `172.31.2.${ip.split(".").at(-1)}`;
}

/** The gateway takes the hosts' addresses on the LAN. It also translates packets between the hosts (RFC 4787 §6). */
async function moveBehindNAT({ hosts, lan }: Lab): Promise<void> {
  const atGateway = (...argv: readonly string[]) => runOk(lan.enter(argv));
  for (const host of hosts) {
    await host.addLink(`${privateOf(host)}/24`);
    await host.execOk(["ip", "link", "set", "eth0", "down"]);
    await host.execOk(["ip", "addr", "flush", "dev", "eth0"]);
    await host.execOk(["ip", "route", "add", "default", "via", GATEWAY]);
    await atGateway("ip", "addr", "add", `${host.ip}/24`, "dev", "br0");
  }
  await atGateway("ip", "addr", "add", `${GATEWAY}/24`, "dev", "br1");
  await atGateway("sysctl", "-qw", "net.ipv4.ip_forward=1");
  const rules = (rule: (host: Host) => string) => hosts.map(rule).join("; ");
  const inward = rules((host) => `ip daddr ${host.ip} dnat to ${privateOf(host)}`);
  const outward = rules((host) => `ip saddr ${privateOf(host)} snat to ${host.ip}`);
  await atGateway(
    "nft",
    `table ip cloud {
      chain inward { type nat hook prerouting priority -100; ${inward}; }
      chain outward { type nat hook postrouting priority 100; ${outward}; }
    }`,
  );
}
