/**
 * The states of src/shared/cluster/nodes/README.md with real kernels and Engines, over IPv4, IPv6, names and a host name.
 * test/sim/cluster/units/node-states.cases.ts has all kinds of nodes, and the time limits.
 */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { after, before, beforeEach, describe, test } from "node:test";
import type { Host } from "../../../src/lab/host.ts";
import type { Place } from "../../../src/lab/place.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { STATUS_MESSAGES } from "../../../src/shared/cluster/stored-texts.ts";
import { whileHung, whilePaused } from "../../support/half-dead.ts";
import { probe } from "../../support/probing.ts";
import { Swarm, weft } from "../../support/swarm.ts";

const FLOATING = ["192.168.99.50", "fd99::50"];
/** The rules of operate/firewall.md, as ufw makes them. */
const FIREWALL = `iptables -A INPUT -i lo -j ACCEPT
iptables -A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT
iptables -A INPUT -p icmp -j ACCEPT
iptables -A INPUT -s 192.168.99.0/24 -p tcp -m multiport --dports 2377,7946 -j ACCEPT
iptables -A INPUT -s 192.168.99.0/24 -p udp -m multiport --dports 7946,4789 -j ACCEPT
iptables -P INPUT DROP`;
/** The host's state while the Engine loads its containers after a power failure. */
const STARTING_ENGINE =
  "iptables -N DOCKER; iptables -P FORWARD DROP; sysctl -qw net.ipv4.ip_forward=1";
/** Connects at once, and sends its request when a file exists. */
const KEPT_CLIENT = `exec 3<>/dev/tcp/$0/$1; echo connected; until [ -e /run/resumed ]; do sleep 0.2; done
printf 'GET / HTTP/1.0\\r\\n\\r\\n' >&3; cat <&3`;

describe("a worker that is half dead", { skip: (await labUnavailable()) ?? false }, () => {
  let swarm: Swarm;
  let n1: Host;
  let n2: Host;
  let caller: Place;
  let virtualIP: string;

  const inCaller = (...argv: string[]) => n1.engine(["exec", "caller", ...argv]);
  const curl = (from: Place, ...args: string[]) =>
    from.exec(["curl", "-sSfm", "60", ...args], { timeoutMs: 90_000 });
  const untilStatus = (message: string) =>
    until(async () => (await swarm.node("n2")).Status.Message === message, { what: message });
  const addressesOf = async (name: string) =>
    (await caller.exec(["busybox", "nslookup", "-type=a", `${name}.`, "127.0.0.11"])).stdout.match(
      /\b10\.[\d.]+/g,
    ) ?? [];
  /** A name changes after the rules, so the manager's kernel then avoids the worker too. */
  const avoided = () =>
    until(async () => (await addressesOf("tasks.web")).length === 1, { what: "one task of web" });

  /** New clients of the only task, on each way to it. Resolves with their errors. */
  async function storeErrors(): Promise<readonly string[]> {
    const results = await Promise.all([
      curl(swarm.client(), `${n1.ip}:8081`),
      curl(swarm.client(), `[${n1.ipv6}]:8081`),
      curl(swarm.client(), "-H", "Host: store.test", n1.ip),
      curl(caller, virtualIP),
    ]);
    return results.flatMap(({ code, stderr }) => (code === 0 ? [] : stderr));
  }

  async function assertWebAnswers(addresses: readonly string[]): Promise<void> {
    const probes = addresses.flatMap((address) =>
      Array.from({ length: 10 }, () => ({ kind: "http", address, port: 8080 }) as const),
    );
    assert.deepEqual(
      (await probe(swarm.client(), probes)).filter(({ error }) => error),
      [],
    );
  }

  before(async () => {
    swarm = await Swarm.create({ hosts: 2, clients: 1, ipv6: true, images: ["nginx", "busybox"] });
    [n1, n2] = [swarm.host(1), swarm.host(2)];
    await n2.execOk(["sh", "-ec", FIREWALL]);
    await swarm.docker("network", "create", "-d", "overlay", "--attachable", "app");
    const create = (name: string, args: string) =>
      swarm.create(name, "--network=app", "--no-resolve-image", ...args.split(" "));
    await Promise.all([
      create("web", `--mode=global -p 8080:80 -l weft.publish.floating=${FLOATING.join()} nginx`),
      create(
        "store",
        "--constraint=node.hostname==n2 --restart-condition=on-failure --mount=src=files,dst=/files -p 8081:80 -l weft.http.host=store.test -l weft.http.port=80 -l weft.http.tls=off nginx",
      ),
      create(
        "deaf",
        "--constraint=node.hostname==n2 --stop-grace-period=4s --mount=src=deaf,dst=/files busybox sleep 9999",
      ),
      swarm.docker("run", "-d", "--name=caller", "--network=app", "busybox", "sleep", "9999"),
    ]);
    caller = await n1.container("caller");
    virtualIP = await until(async () => (await addressesOf("store"))[0], {
      what: "the name store",
    });
  });
  beforeEach(async () => {
    await swarm.allReady();
    await until(async () => (await addressesOf("tasks.web")).length === 2, {
      what: "two tasks of web",
    });
    for (const name of ["deaf", "store"]) await swarm.forwarding(name);
    await until(async () => (await storeErrors()).length === 0, { what: "store to answer" });
  });
  after(() => swarm?.[Symbol.asyncDispose]());

  test("paused for seconds: no task starts or stops, and weft why remarks on it", async () => {
    const tasks = await swarm.create("beat", "--replicas=2", "--no-resolve-image", "nginx");
    assert.ok(tasks.some(({ host }) => host === n2));
    await whilePaused(n2, () => untilStatus(STATUS_MESSAGES.silentHost));
    await swarm.allReady();
    assert.deepEqual(
      (await swarm.tasks("beat")).map(({ ID, Status }) => `${ID} ${Status.State}`).sort(),
      tasks.map(({ id }) => `${id} running`).sort(),
    );
    assert.match((await weft(n1, "why", "n2")).stdout, /n2 was silent for a short time/);
    await swarm.remove("beat");
  });

  test("paused: an only task keeps its connections, and its new clients wait", async () => {
    const ways = [
      [swarm.client(), n1.ip, "8081"],
      [swarm.client(), n1.ipv6, "8081"],
      [caller, virtualIP, "80"],
    ] as const;
    const kept = await Promise.all(
      ways.map(([from, ...to]) => from.spawn(["bash", "-c", KEPT_CLIENT, ...to])),
    );
    await until(() => kept.every((one) => one.output().includes("connected")), {
      what: "the connections",
    });
    const [errors, byName] = await whilePaused(n2, async () => {
      // Half of these clients go to the paused node first.
      const early = Array.from({ length: 6 }, async () =>
        curl(caller, ...(await addressesOf("web"))),
      );
      await avoided();
      const waiting = [storeErrors(), inCaller("wget", "-qO-", "tasks.store")] as const;
      await assertWebAnswers([n1.ip, n1.ipv6]);
      for (const { stderr } of await Promise.all(early)) assert.equal(stderr, "");
      await untilStatus(STATUS_MESSAGES.silentHost);
      return waiting;
    });
    assert.deepEqual([await errors, (await byName).stderr], [[], ""]);
    for (const [from] of ways) writeFileSync(from.path("/run/resumed"), "");
    await until(() => kept.every(({ running }) => !running), { what: "the kept connections' end" });
    for (const client of kept) assert.match(client.output(), /200 OK/);
  });

  test("hung behind a firewall: it loses its clients and floating addresses", async () => {
    const holds = async (host: Host) => {
      const listed = await host.execOk(["ip", "-br", "address"]);
      return FLOATING.every((address) => listed.includes(`${address}/`));
    };
    for (const address of FLOATING) await weft(n1, "floating", "move", address, "n2");
    await until(() => holds(n2), { what: "n2 to hold the addresses" });
    await whileHung(n2, async () => {
      await untilStatus(STATUS_MESSAGES.hung);
      assert.match((await weft(n1, "why")).stdout, /the node hangs/);
      await avoided();
      await until(() => holds(n1), { what: "n1 to hold the addresses" });
      await assertWebAnswers([n1.ip, n1.ipv6, ...FLOATING]);
    });
  });

  test("its link loses packets: weft why and the doctor name the loss, and no closed port", async () => {
    const answers = new Set<string>();
    const why = async () => {
      const { stdout } = await weft(n1, "why", "n2");
      answers.add(stdout);
      return stdout;
    };
    await n2.loss(20);
    try {
      await until(async () => /loses packets between it and n1/.test(await why()), {
        what: "the loss to be named",
      });
      const { stdout } = await weft(n2, "doctor");
      assert.match(stdout, /the network loses packets: \d+ % of the pings/);
      assert.doesNotMatch(stdout, /is closed|MTU black hole/);
      await n2.loss(50);
      const whileAway = async () => /^(?=.*loses packets).*its state is.*$/s.exec(await why())?.[0];
      const answer = await until(whileAway, {
        what: "the loss to be measured while n2 has no session",
      });
      assert.match(answer, /^node n2\s+Warning: the network loses packets/);
      assert.doesNotMatch(answer, /hangs|daemon|node rm/);
    } finally {
      await n2.loss(0);
    }
    await until(async () => !/loses packets/.test(await why()), { what: "the loss to be over" });
    assert.doesNotMatch([...answers].join(), /4789\/udp is closed|MTU|checksums/);
  });

  test("its Engine restarts: an only task's clients wait, and the task starts once", async () => {
    const known = new Set((await swarm.tasks("store")).map(({ ID }) => ID));
    const stopped = n2.stopEngine();
    const hasEnded = async () => !n2.engineRunning || (await swarm.running("store")).length === 0;
    await until(hasEnded, { what: "the task's end" });
    const errors = storeErrors();
    await stopped;
    await n2.startEngine();
    assert.deepEqual(await errors, [], await swarm.ps("store"));
    await swarm.converged("store");
    const successors = (await swarm.tasks("store")).filter(({ ID }) => !known.has(ID));
    const started = successors.filter(({ Status }) => Status.ContainerStatus?.ContainerID);
    assert.deepEqual(
      started.map(({ Status }) => Status.State),
      ["running"],
    );
  });

  test("booting: it serves its ports while its Engine loads containers", async () => {
    // The daemon saves the present mesh when it stops.
    await n2.stopDaemon();
    await n2.crash();
    await n2.restart({ engine: false, daemon: false });
    await n2.execOk(["sh", "-ec", STARTING_ENGINE]);
    await n2.startDaemon();
    await swarm.answering(8080);
    await avoided();
    await assertWebAnswers([n2.ip, n2.ipv6]);
  });
});
