/**
 * The life of a host as a member: joining, `weft doctor`, repairs, and leaving. The tests share one cluster and
 * build on each other.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import type { Finding } from "../../../src/commands/doctor/finding.ts";
import type { EncryptionAnswer } from "../../../src/daemon/api/weft/mesh/encryption.ts";
import type { GossipAnswer, GossipMemberAnswer } from "../../../src/daemon/api/weft/mesh/gossip.ts";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import type { Host } from "../../../src/lab/host.ts";
import { Lab } from "../../../src/lab/lab.ts";
import type { Machine } from "../../../src/lab/machine.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { CUT_OFF } from "../../../src/node/agent/tasks/step.ts";
import { assertReaches, probe } from "../../support/probing.ts";
import { Swarm, weft } from "../../support/swarm.ts";
import { difference, everythingOf, type Traces } from "../../support/traces.ts";

const PORT = 8080;
const STRANGE_PACKETS = 100;
/**
 * A removed member is excluded as soon as the managers know. A change of address takes as long as a lost
 * session.
 */
const SHUT_OUT_MS = 60_000;
const FOLLOWED_MS = 120_000;

describe("a member", { skip: (await labUnavailable()) ?? false }, () => {
  let swarm: Swarm;
  let manager: Host;
  let worker: Host;
  /** The state of the worker before Weft. */
  let clean: Traces;

  before(async () => {
    swarm = new Swarm(await Lab.create({ hosts: 2, images: ["nginx"], ipv6: true }));
    [manager, worker] = [swarm.host(1), swarm.host(2)];
    // The Engine creates rules with its first container. They are not Weft's.
    await worker.engineOk(["run", "--rm", "nginx", "nginx", "-v"]);
    clean = await everythingOf(worker);
  });
  after(async () => await swarm?.[Symbol.asyncDispose]());

  it("the doctor finds a new host ready, also in a shell from su", async () => {
    const { code, findings } = await doctor(manager, { PATH: "/usr/local/bin:/usr/bin:/bin" });
    assert.deepEqual(peerProblems(findings), ["daemon"]);
    assert.equal(code, 0);
  });

  it("the doctor reports an Engine in swarm mode and a port in use", async () => {
    await manager.engineOk(["swarm", "init", "--advertise-addr", manager.ip]);
    const { code, findings } = await doctor(manager);
    await manager.engineOk(["swarm", "leave", "--force"]);
    // The manager's port is taken at once, and the tunnel's when the Engine has created its ingress network.
    assert.deepEqual([...new Set(peerProblems(findings))], ["Engine", "daemon", "ports"]);
    assert.equal(code, 1);
  });

  /** A cluster at a public address is encrypted. Without WireGuard, the CLI prints what stays readable. */
  async function checkPublicInit(): Promise<void> {
    const address = "203.0.113.1";
    await manager.execOk(["ip", "address", "add", `${address}/32`, "dev", "eth0"]);
    const output = await swarm.docker("swarm", "init", "--advertise-addr", address);
    const { stdout } = await weft(manager, "encryption", "--format", "json");
    const { Problem, Setting } = JSON.parse(stdout) as EncryptionAnswer;
    assert.deepEqual(Setting?.Encrypted, Problem === "" ? ["ingress"] : []);
    assert.equal(
      /no WireGuard.* published ports .* UNENCRYPTED/.test(output),
      Problem !== "",
      output,
    );
    assert.match(output, /docker swarm join --token \S+ 203\.0\.113\.1:2377/);
    await swarm.docker("swarm", "leave", "--force");
    await manager.execOk(["ip", "address", "del", `${address}/32`, "dev", "eth0"]);
  }

  it("the cluster avoids the first host's bridges, and refuses a host whose bridge overlaps", async () => {
    const bridge = (host: Host, subnet: string) =>
      host.engineOk(["network", "create", "--subnet", subnet, "mine"]);
    await Promise.all(swarm.hosts.map((host) => host.startDaemon()));
    await checkPublicInit();
    await bridge(manager, "10.255.0.0/16");
    await bridge(worker, "10.254.7.0/24");
    await swarm.docker("swarm", "init", "--advertise-addr", manager.ip);
    const format = "{{(index .IPAM.Config 0).Subnet}}";
    const subnet = await swarm.docker("network", "inspect", "--format", format, "ingress");
    assert.equal(subnet, "10.254.0.0/16");
    const token = await swarm.docker("swarm", "join-token", "-q", "worker");
    const join = ["swarm", "join", "--token", token, `${manager.ip}:2377`];
    const refused = await worker.docker(join);
    assert.equal(refused.code, 1);
    assert.match(
      refused.stderr,
      /route to 10\.254\.7\.0\/24, which overlaps with 10\.254\.0\.0\/16/,
    );
    await worker.engineOk(["network", "rm", "mine"]);
    const of6 = "{{(index .IPAM.Config 1).Subnet}}";
    const subnet6 = await swarm.docker("network", "inspect", "--format", of6, "ingress");
    const vpn = ["dev", "eth0", "metric", "4000"];
    await worker.execOk(["ip", "-6", "route", "add", subnet6, ...vpn]);
    const refused6 = await worker.docker(join);
    assert.ok(
      refused6.stderr.includes(`route to ${subnet6}, which overlaps with ${subnet6}`),
      refused6.stderr,
    );
    assert.equal(await swarm.readyNodes(), 1);
    await worker.execOk(["ip", "-6", "route", "del", subnet6, ...vpn]);
    await worker.dockerOk(join);
    await until(async () => (await swarm.readyNodes()) === 2, { what: "both nodes" });
  });

  it("the doctor finds a member healthy, with and without a task", async () => {
    const isWell = async () => {
      const { findings } = await doctor(worker);
      const peers = findings.filter(({ about }) => about.startsWith("peer "));
      assert.ok(findings.some(({ about }) => about.startsWith("manager ")));
      return peers.length > 0 && peerProblems(findings).length === 0;
    };
    await until(isWell, { what: "a member without a task to be well" });
    await swarm.create("web", "--mode", "global", "--publish", `${PORT}:80`, "nginx");
    await swarm.answering(PORT);
    const { code, findings } = await doctor(worker);
    assert.deepEqual(peerProblems(findings), [], JSON.stringify(findings));
    assert.equal(code, 0);
    const { stdout } = await weft(manager, "doctor");
    assert.match(stdout, /^ok {4}kernel .*Linux/m);
    assert.match(stdout, /^ok {4}peer 192\.168\.99\./m);
    assert.match(stdout, /\D0 warn, 0 fail\n$/);
    const refused = await weft(manager, "doctor", "--format", "yaml");
    assert.equal(refused.code, 2);
    assert.match(refused.stderr, /--format must be table or json/);
  });

  it("the doctor names the rule for probes that an own table lacks", async () => {
    const chain = (rule: string) =>
      `table inet mine { chain input { type filter hook input priority 0; ${rule}; iifname "weft0" tcp flags syn drop; }; }`;
    const problemsWith = async (rule: string) => {
      await worker.execOk(["nft", "-f", "-"], { stdin: chain(rule) });
      const { findings } = await doctor(manager);
      await worker.execOk(["nft", "delete", "table", "inet", "mine"]);
      return findings.filter(({ about }) => about.startsWith("probes to "));
    };
    const [closed] = await problemsWith("counter");
    assert.match(closed?.found ?? "", /its keeper does not answer/);
    assert.deepEqual(await problemsWith(/add '([^']+)'/.exec(closed?.cure ?? "")?.[1] ?? ""), []);
  });

  it("an MTU black hole and a closed tunnel are reported on the other node too", async () => {
    const faults = [
      ["udp dport 4789 meta length > 1400 drop", /MTU black hole/],
      ["udp dport 4789 drop", /4789\/udp is closed/],
    ] as const;
    for (const [rule, expected] of faults) {
      const table = `table inet fault { chain c { type filter hook prerouting priority -400; ${rule}; }; }`;
      await worker.execOk(["nft", "-f", "-"], { stdin: table });
      const { code, findings } = await doctor(manager);
      await worker.execOk(["nft", "delete", "table", "inet", "fault"]);
      // The managers may have found the problem by then too. Of two nodes, they name both.
      const others = peerProblems(findings).filter((about) => !about.startsWith("node "));
      assert.deepEqual(others, [`peer ${worker.ip}`]);
      assert.match(findings.find(({ level }) => level === "fail")?.found ?? "", expected);
      assert.equal(code, 1);
    }
  });

  it("a port conflict and a missing manager are reported", async () => {
    const server = await worker.spawn(["python3", "-m", "http.server", "8099"]);
    const listens = async () =>
      (await worker.execOk(["ss", "-Hltn", "sport = :8099"])).trim() !== "";
    await until(listens, { what: "a process on port 8099" });
    await swarm.docker("service", "update", "--detach", "--publish-add", "8099:80", "web");
    const isReported = async () => (await swarm.node("n2")).Status.Message?.includes("8099/tcp");
    await until(isReported, { what: "the node to report the port conflict" });
    await manager.stopDaemon();
    const { code, findings } = await doctor(worker);
    await manager.startDaemon();
    assert.match(JSON.stringify(findings), /published port 8099\/tcp is not answered/);
    assert.ok(peerProblems(findings).includes(`manager ${manager.ip}:2377`));
    assert.equal(code, 1);
    await server.end("SIGTERM");
    await swarm.allReady();
  });

  it("tunnel packets of an unknown host are dropped, even with a member's MAC address and a task's address", async () => {
    const outsider = swarm.client();
    const routes = await manager.execOk(["ip", "-4", "route", "show", "proto", "147"]);
    const remote = /^(\S+) via (\S+) dev weft0/m.exec(routes);
    assert.ok(remote);
    const [, task = "", overlay = ""] = remote;
    const mac = await macOf(worker);
    for (const command of [
      `link add vx type vxlan id 4096 dstport 4789 local ${outsider.ip} remote ${worker.ip}`,
      `addr add ${overlay.replace(/\d+$/, "250")}/32 dev vx`,
      "link set vx up",
      `route add ${task} dev vx`,
      `neigh replace ${task} lladdr ${mac} dev vx`,
    ]) {
      await outsider.execOk(["ip", ...command.split(" ")]);
    }
    const own = `ip daddr ${task} udp dport 80`;
    const sent = await countPackets(outsider, "postrouting", `oifname vx ${own}`);
    const arrived = await countPackets(worker, "prerouting", `iifname weft0 ${own}`);
    const hello = `for time in {1..${STRANGE_PACKETS}}; do echo hello > /dev/udp/${task}/80; done`;
    await outsider.execOk(["bash", "-c", hello]);
    assert.deepEqual([await sent(), await arrived()], [STRANGE_PACKETS, 0]);
    await outsider.execOk(["ip", "link", "del", "vx"]);
  });

  it("the cluster follows a member to another address", async () => {
    const moved = "192.168.99.151";
    const tasks = await swarm.converged("web");
    // Otherwise the kernel removes the second address with the first.
    await worker.execOk(["sysctl", "-qw", "net.ipv4.conf.all.promote_secondaries=1"]);
    await worker.addAddress(`${moved}/24`);
    await worker.removeAddress(`${worker.ip}/24`);
    const isKnown = async () => {
      const peers = await peersOf(manager);
      return peers.includes(moved) && !peers.includes(worker.ip);
    };
    await until(isKnown, { what: "the member's new address", timeoutMs: FOLLOWED_MS });
    const isServed = async () =>
      await assertReaches(swarm.client(), { address: moved, port: PORT, timeoutMs: 2_000 }, tasks);
    await until(isServed, { what: "both tasks to answer at the new address" });
    await gossips("n2", `${moved}:7946`, "alive");
    await worker.addAddress(`${worker.ip}/24`);
    await worker.removeAddress(`${moved}/24`);
    const isBack = async () => (await peersOf(manager)).includes(worker.ip);
    await until(isBack, { what: "the member's first address", timeoutMs: FOLLOWED_MS });
    await swarm.answering(PORT);
  });

  it("a task whose link was deleted is replaced, with the reason", async () => {
    const [before] = (await swarm.running("web")).filter(({ host }) => host === worker);
    assert.ok(before);
    const links = await worker.execOk(["sh", "-c", "ls /proc/sys/net/ipv4/conf | grep ^wv"]);
    const [link = ""] = links.trim().split("\n");
    await worker.execOk(["ip", "link", "del", link]);
    const failed = async () => {
      const task = (await swarm.tasks("web")).find(({ ID }) => ID === before.id);
      return task?.Status.State === "failed" && task;
    };
    const task = await until(failed, { what: "the task to have failed" });
    assert.equal(task.Status.Err, CUT_OFF);
    const replaced = async () =>
      (await swarm.running("web")).some(({ host, id }) => host === worker && id !== before.id);
    await until(replaced, { what: "another task" });
    await swarm.converged("web");
    await swarm.answering(PORT);
  });

  for (const [what, signal] of [
    ["killed", "-KILL"],
    ["hung", "-STOP"],
  ] as const)
    it(`a ${what} keeper is replaced and reserves the ports again`, async () => {
      const before = await keeperPid(worker);
      await worker.execOk(["kill", signal, `${before}`]);
      const isBack = async () => {
        const now = await keeperPid(worker).catch(() => before);
        return now !== before && (await holds(worker));
      };
      await until(isBack, { what: "a keeper that holds the port" });
      await swarm.answering(PORT);
    });

  it("ports that a keeper lost are reserved again", async () => {
    const nothing = ["-X", "PUT", "-d", '{"ports":[]}', "http://keeper/ports"];
    const ask = ["curl", "-s", "--unix-socket", "/run/weft/keeper.sock", ...nothing];
    // A keeper has its ports before it answers.
    await until(async () => (await worker.exec(ask)).code === 0, { what: "the keeper to answer" });
    await until(() => holds(worker), { what: "the port to be held" });
    await swarm.answering(PORT);
  });

  it("after a flush of all rules clients notice only a delay", async () => {
    await worker.execOk(["nft", "flush", "ruleset"]);
    const isAnswered = async () => {
      const asked = { kind: "http" as const, address: worker.ip, port: PORT };
      return (await probe(swarm.client(), [asked])).every(({ error }) => error === undefined);
    };
    await until(isAnswered, { what: "an answer after the flush", timeoutMs: 15_000 });
  });

  it("forwarding stays off until the Engine is up and filters forwarded packets", async () => {
    const forwarding = async () =>
      (await worker.execOk(["sysctl", "-n", "net.ipv4.ip_forward"])).trim();
    // The Engine's rules return with it. The flush removed them too, and only the Engine creates them.
    await worker.crash();
    // The API passes on the Engine's answers, so it is up when the Engine is.
    const daemon = worker.restart({ engine: false, daemon: true });
    const hasRules = async () =>
      worker.isUp && (await worker.execOk(["nft", "list", "tables"])).includes("inet weft");
    await until(hasRules, { what: "the mesh's rules before the Engine is up" });
    assert.equal(await forwarding(), "0");
    await Promise.all([worker.startEngine(), daemon]);
    const policy = await worker.execOk(["iptables", "-S", "FORWARD"]);
    assert.match(policy, /^-P FORWARD DROP/);
    await until(async () => (await forwarding()) === "1", { what: "forwarding to be on" });
    await swarm.converged("web");
    await swarm.answering(PORT);
  });

  it("a reset restores the host, even with half of the kernel state missing", async () => {
    await until(() => isAccepted(worker), { what: "Weft's rules in the Engine's chain" });
    await worker.stopDaemon();
    for (const damage of [
      "nft delete table inet weft",
      "ip rule del priority 999",
      "ip route flush proto 147",
      "ip link del weft0",
      "iptables -D WEFT-FORWARD -i weft0 -j ACCEPT",
    ]) {
      // Some of it may not exist after a boot, which makes the test harder.
      await worker.exec(damage.split(" "));
    }
    assert.doesNotMatch(await worker.execOk(["nft", "list", "tables"]), /inet weft$/m);
    const { code, stderr } = await weft(worker, "reset", "--force");
    assert.equal(code, 0, stderr);
    // The host was restarted, which changes the numbers of the Engine's bridge and the plug.
    const left = Object.values(difference(clean, await everythingOf(worker))).flat();
    assert.deepEqual(
      left.filter((line) => !/\bdocker0\b|\beth0@/.test(line)),
      [],
    );
  });

  it("a member is excluded from gossip when it is removed, and when it leaves", async () => {
    const isMember = async () => (await peersOf(manager)).includes(worker.ip);
    const token = await swarm.docker("swarm", "join-token", "-q", "worker");
    const joins = async () => {
      await worker.dockerOk(["swarm", "join", "--token", token, `${manager.ip}:2377`]);
      await until(isMember, { what: "it to be a member" });
      await until(async () => (await swarm.readyNodes()) === 2, { what: "both nodes" });
    };
    // A reset host is no member, although the manager still lists it.
    await swarm.docker("service", "rm", "web");
    await swarm.docker("node", "rm", "--force", "n2");
    await worker.startDaemon();
    await joins();
    await worker.killDaemon("SIGKILL");
    await swarm.docker("node", "rm", "--force", "n2");
    await until(async () => !(await isMember()), {
      what: "the removed member to be excluded",
      timeoutMs: SHUT_OUT_MS,
    });
    await worker.startDaemon();
    const isOut = async () =>
      (await worker.dockerOk(["info", "--format", "{{.Swarm.LocalNodeState}}"])).trim() ===
      "inactive";
    await until(isOut, { what: "the removed member to notice", timeoutMs: FOLLOWED_MS });
    await joins();
    // A member must be known before its leave can be received.
    await gossips("n2", `${worker.ip}:7946`, "alive");
    await worker.dockerOk(["swarm", "leave"]);
    await until(async () => !(await isMember()), {
      what: "the member that left to be excluded",
      timeoutMs: SHUT_OUT_MS,
    });
    await gossips("n2", `${worker.ip}:7946`, "left");
  });

  /** Waits until the manager's gossip has a member with this name, address and state. */
  async function gossips(hostname: string, addr: string, state: string): Promise<void> {
    const isThere = ({ Hostname, Addr, State }: GossipMemberAnswer) =>
      Hostname === hostname && Addr === addr && State === state;
    await until(
      async () => {
        const { stdout } = await weft(manager, "gossip", "--format", "json");
        return (JSON.parse(stdout) as GossipAnswer).Members.some(isThere);
      },
      { what: `${hostname} to be ${state} at ${addr} in the gossip`, timeoutMs: FOLLOWED_MS },
    );
  }
});

async function doctor(
  host: Host,
  env: Readonly<Record<string, string>> = {},
): Promise<{ code: number; findings: Finding[] }> {
  const argv = [join(REPOSITORY, "bin/weft"), "doctor", "--format", "json"];
  const { code, stdout, stderr } = await host.exec(argv, { env });
  assert.equal(stderr, "");
  return { code, findings: JSON.parse(stdout) as Finding[] };
}

function peerProblems(findings: readonly Finding[]): string[] {
  return findings.filter(({ level }) => level !== "ok").map(({ about }) => about);
}

function peersOf(host: Host): Promise<string> {
  return host.execOk(["nft", "list", "set", "inet", "weft", "peers"]);
}

async function macOf(host: Host): Promise<string> {
  const shown = await host.execOk(["ip", "-oneline", "link", "show", "weft0"]);
  return /link\/ether (\S+)/.exec(shown)?.[1] ?? "";
}

/** Counts the matching packets before all other rules. The returned function ends that, and resolves with their number. */
async function countPackets(
  machine: Machine,
  hook: string,
  match: string,
): Promise<() => Promise<number>> {
  const chain = `chain c { type filter hook ${hook} priority -500; ${match} counter; }`;
  await machine.execOk(["nft", `table inet counted { ${chain}; }`]);
  return async () => {
    const listed = await machine.execOk(["nft", "list table inet counted"]);
    await machine.execOk(["nft", "delete table inet counted"]);
    return Number(/counter packets (\d+)/.exec(listed)?.[1]);
  };
}

async function isAccepted(host: Host): Promise<boolean> {
  return (await host.execOk(["iptables", "-S"])).includes("-i weft0 -j ACCEPT");
}

async function keeperPid(host: Host): Promise<number> {
  const listed = await host.execOk(["pgrep", "-f", "main.ts keeper|main.js keeper"]);
  return Number(listed.trim().split("\n")[0]);
}

async function holds(host: Host): Promise<boolean> {
  return (await host.execOk(["ss", "-Hltn", `sport = :${PORT}`])).trim() !== "";
}
