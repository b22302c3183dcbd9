/** The flows of containers, and of a router's clients, while the tasks of a virtual IP come and go. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import * as fc from "fast-check";
import { until } from "../../../src/lab/until.ts";
import { OWN_NODE } from "../../../src/shared/cluster/labels/balance-values.ts";
import type { MeshBalance } from "../../../src/shared/mesh/mesh.ts";
import { EarlierVersion, PREVIOUS_RELEASE } from "../../support/earlier-version.ts";
import type { Ask } from "../datapath/agent.ts";
import { inNamespace, Lab, type Place, whyNot } from "../datapath/lab.ts";
import { Overlays } from "../datapath/overlays.ts";
import { countPackets } from "../datapath/packet-counter.ts";
import { routeThrough } from "../datapath/route-through.ts";

const VNI = 4_097;
const VIPS = ["10.0.1.2", "fd00:1::2"] as const;
const TASKS = ["a1", "b2", "c2"] as const;
const BALANCES: readonly MeshBalance[] = [
  {},
  { sticky: true },
  { prefer: OWN_NODE },
  { canaryPercent: 50 },
];
const STEPS = 25;
const SEED = Number(process.env["SEED"] ?? 1);
const noRelease = await EarlierVersion.unavailable(PREVIOUS_RELEASE);

/** An idle connection. */
interface Kept {
  readonly client: Place;
  readonly name: string;
  readonly task: string;
}

describe("the clients of a virtual IP", { skip: whyNot() }, () => {
  let lab: Lab;
  let overlays: Overlays;
  /** Uses only TCP, so its connections are found by their sockets. */
  let web: Place;
  let mixed: Place;
  /** Behind the container "gate". */
  let laptop: Place;
  /** Each connection has its own port, because the removed tasks of this test live on, and keep their sockets. */
  let nextPort = 41_000;

  before(async () => {
    lab = await Lab.make(["h1", "h2"]);
    overlays = new Overlays(lab);
    overlays.addNetwork(VNI, "10.0.1.0/24", "fd00:1::/64");
    for (const [at, name] of [...TASKS, "web", "mixed", "gate"].entries()) {
      const addresses = [`10.0.1.1${at}`, `fd00:1::1${at}`];
      await overlays.start({ name, host: name.endsWith("2") ? "h2" : "h1", vni: VNI, addresses });
    }
    [web, mixed, laptop] = [
      overlays.place("web"),
      overlays.place("mixed"),
      await lab.place("laptop"),
    ];
    await routeThrough(overlays.place("gate"), laptop);
    await serve("b2");
  });
  after(async () => await lab[Symbol.asyncDispose]());

  async function serve(...tasks: readonly string[]): Promise<void> {
    overlays.serve(VNI, VIPS, ...tasks);
    await overlays.apply();
  }

  async function connect(
    clients = [web, mixed, laptop],
    addresses: readonly string[] = VIPS,
  ): Promise<Kept[]> {
    const one = async (client: Place, address: string): Promise<Kept> => {
      const from = nextPort++;
      const name = `${client.namespace} to ${address}, from port ${from}`;
      const answer = await client.call({
        call: "open",
        name,
        protocol: "tcp",
        address,
        port: 80,
        from,
      });
      return { client, name, task: taskIn(answer) };
    };
    return await Promise.all(clients.flatMap((client) => addresses.map((to) => one(client, to))));
  }

  /** The tasks that answer the lasting UDP flows. */
  async function tasksOfDatagrams(clients = [mixed, laptop]): Promise<readonly string[]> {
    const tasks = new Set<string>();
    for (const client of clients) {
      for (const address of VIPS)
        tasks.add(taskIn(await client.ask({ protocol: "udp", address, port: 80, from: 40_000 })));
    }
    return [...tasks];
  }

  it("keep their connections while a task exists, and never stay with a removed one", async () => {
    const anyStep = fc.record({
      states: fc.tuple(...TASKS.map(() => fc.constantFrom("live", "live", "draining", "gone"))),
      balance: fc.constantFrom(...BALANCES),
    });
    let kept: Kept[] = [];
    const steps = await fc.sample(anyStep, { numRuns: STEPS, seed: SEED });
    for (const [at, { states, balance }] of steps.entries()) {
      const stateOf = new Map<string, string | undefined>(
        TASKS.map((task, of) => [task, states[of]]),
      );
      const tasks = TASKS.filter((task) => stateOf.get(task) !== "gone");
      // The next daemon knows only what the kernel has.
      if (at % 15 === 14) await lab.host("h1").killDaemon();
      overlays.serve(VNI, VIPS, ...tasks.map((task) => `${task}:${stateOf.get(task)}`));
      overlays.balance(balance, "c2");
      await overlays.apply();
      await assertReset(kept.filter(({ task }) => stateOf.get(task) === "gone"));
      kept = kept.filter(({ task }) => stateOf.get(task) !== "gone");
      await assertOpen(kept);
      if (!states.includes("live")) continue;
      const added = await connect();
      for (const task of [...added.map(({ task }) => task), ...(await tasksOfDatagrams())])
        assert.equal(stateOf.get(task), "live", `${task} in step ${at} of SEED=${SEED}`);
      kept.push(...added);
    }
  });

  it("are reset if they have an IPv6 socket for IPv4, or hundreds of connections", async () => {
    for (const count of [1, 40, 300]) {
      await serve("b2");
      const kept: Kept[] = [];
      while (kept.length < count) kept.push(...(await connect([web], [`::ffff:${VIPS[0]}`])));
      await serve("c2");
      await assertReset(kept);
    }
  });

  it("are reset while the next task is starting, and their new connections wait for it", async () => {
    await serve("b2");
    const kept = await connect(undefined, [VIPS[0]]);
    overlays.expect(VNI, VIPS[0]);
    await overlays.apply();
    await assertReset(kept);
    const from = nextPort++;
    const sent = await countPackets(laptop, "output", `tcp sport ${from}`);
    const answer = laptop.ask({
      protocol: "tcp",
      address: VIPS[0],
      port: 80,
      from,
      deadlineMs: 120_000,
    });
    await until(async () => (await sent()) > 0, { what: "the first SYN" });
    await serve("c2");
    assert.equal(await answer, "c2 10.0.1.15");
  });

  it("are refused behind a router if the service has no task", async () => {
    await serve();
    for (const address of VIPS)
      assert.equal(await laptop.ask({ protocol: "tcp", address, port: 80 }), "ECONNREFUSED");
  });

  it("leave their own router when it drains", async () => {
    const ask: Ask = { protocol: "tcp", address: VIPS[0], port: 80 };
    await serve("gate");
    assert.equal(await laptop.ask(ask), "gate 10.8.0.2");
    await laptop.call({ call: "send", ...ask, times: 1 });
    const flows = ["conntrack", "-L", "-p", "udp", "--reply-src", "10.0.1.15", "--orig-zone", "0"];
    const hasFlow = async () => (await inNamespace(overlays.place("gate").namespace, flows)) !== "";
    await until(hasFlow, { what: "the datagram" });
    await serve("gate:draining", "b2");
    assert.equal(await hasFlow(), false);
  });

  it("reach another task from the port of an attempt that they have given up", async () => {
    const ask: Ask = { protocol: "tcp", address: VIPS[0], port: 80, from: 40_001 };
    const silence =
      "table inet dead { chain silent { type filter hook input priority 0; tcp sport 40001 drop; }; }";
    await inNamespace(overlays.place("b2").namespace, ["nft", silence]);
    await serve("b2");
    assert.equal(await web.ask({ ...ask, deadlineMs: 200 }), "no answer");
    await serve("c2");
    assert.equal(await web.ask({ ...ask, deadlineMs: 60_000 }), "c2 10.0.1.13");
  });

  it("keep their connections in a return to the previous release and an upgrade", {
    skip: noRelease ?? false,
  }, async () => {
    await using release = await EarlierVersion.extract(PREVIOUS_RELEASE, "test/netns");
    const host = lab.host("h1");
    await serve("b2");
    const kept = await connect();
    await host.killDaemon();
    host.startDaemon("iptables", "newest", release.pathOf("test/netns/datapath/daemon.ts"));
    await serve("b2:draining", "c2");
    kept.push(...(await connect([web, mixed])));
    assert.deepEqual(await tasksOfDatagrams([mixed]), ["c2"]);
    await assertOpen(kept);
    await host.killDaemon();
    await overlays.apply();
    await assertOpen(kept);
    await serve("b2:draining", "c2:draining", "a1");
    assert.deepEqual(await tasksOfDatagrams(), ["a1"]);
    await serve("a1");
    await assertReset(kept);
  });
});

function taskIn(answer: unknown): string {
  return String(answer).split(" ")[0] ?? "";
}

async function assertOpen(kept: readonly Kept[]): Promise<void> {
  for (const { client, name, task } of kept)
    assert.equal(taskIn(await client.call({ call: "say", name })), task, name);
}

async function assertReset(kept: readonly Kept[]): Promise<void> {
  for (const { client, name } of kept)
    assert.equal(await client.call({ call: "ended", name }), "ECONNRESET", name);
}
