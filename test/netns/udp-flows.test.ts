/**
 * After any change, each UDP flow goes where a new one would go, or to its living task. All flows run at once and never
 * pause, so no entry of conntrack expires. `SEED=7` gives other changes, and `UDP_FLOW_STEPS=200` more of them.
 */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import * as fc from "fast-check";
import { until } from "../../src/lab/until.ts";
import { CLIENT, LAN, Lab, lan6, whyNot } from "./datapath/lab.ts";
import { Overlays } from "./datapath/overlays.ts";
import type { Received } from "./datapath/streams.ts";
import { answersToNew, EACH_CHANGE, isRight, randomSteps, type Step } from "./udp-flows/model.ts";
import { FLOATING, H1, PORT, Scene, streamsOf } from "./udp-flows/scene.ts";

const SEED = Number(process.env["SEED"] ?? 1);
const STEPS = Number(process.env["UDP_FLOW_STEPS"] ?? 12);
/** On conntrack's entries that have to stay. A new entry of the same flow lacks it. */
const MARK = "7";
const USUAL = { mode: "ingress", isShifted: false, admitted: "all", boundTo: "all" } as const;
const ONLY_B = { a: "ended", b: "live", c: "ended" } as const;
/** In conntrack's listing: the address and the port to which a task answers. */
const REPLY_TUPLE = new RegExp(`dst=(\\S+) sport=${PORT} dport=(\\d+)`, "g");
const GAINED_ADDRESSES = [
  ["while their socket keeps its route to the LAN", "nodad noprefixroute"],
  ["when the search for a duplicate has ended", "noprefixroute"],
] as const;

describe("UDP flows at published ports", { skip: whyNot() }, () => {
  let lab: Lab;
  let scene: Scene;
  let last: Received = {};

  before(async () => {
    lab = await Lab.make(["h1", "h2"]);
    scene = await Scene.make(lab);
    await scene.beginClients();
    await scene.beginPeers();
    const peers = scene.flows.filter(({ port }) => port !== PORT);
    await heard("the first datagrams", (received) =>
      peers.filter(({ name }) => answersIn(received, name).length === 0).map(({ name }) => name),
    );
    await scene.endPredecessors();
    await beginBystanders();
  });
  after(async () => await lab[Symbol.asyncDispose]());

  it("follow each kind of change", async () => {
    for (const step of EACH_CHANGE) await follow(step);
  });

  it(`follow random changes (seed ${SEED})`, async () => {
    for (const step of await randomSteps(SEED, STEPS)) await follow(step);
  });

  it("keep their fixed ports when the next task starts beside the last one", async () => {
    await follow({ change: { ...USUAL, tasks: { a: "ended", b: "ended", c: "ended" } } });
    await follow({ change: { tasks: { a: "live" } } });
    await follow({ change: { tasks: { b: "live" } } });
    await follow({ change: { tasks: { a: "draining" } } });
    await follow({ change: { tasks: { a: "ended" } } });
    // The peer's socket is connected, so it receives only from the published port.
    const peers = scene.flows.filter(({ isGreeted }) => isGreeted).map(({ name }) => name);
    await heard("the next task's own datagrams", (received) =>
      peers.filter((name) => received[name]?.includes("hello b") !== true),
    );
  });

  for (const [at, [kind, flags]] of GAINED_ADDRESSES.entries()) {
    it(`follow an IPv6 address that their own host gains, ${kind}`, async () => {
      const [h1, address] = [lab.host("h1"), lan6(`${LAN}.${60 + at}`)];
      const ip = (command: string) => h1.run("ip", ...command.split(" "));
      await follow({ change: { ...USUAL, tasks: ONLY_B } });
      // A failed search for the neighbour would make the socket look for a new route.
      await ip(`neighbour add ${address} lladdr 02:00:00:00:00:01 dev eth0`);
      const stream = { name: address, address, port: PORT, from: 44_000 + at };
      await streamsOf(h1.place, { step: "begin", streams: [stream] });
      assert.deepEqual((await scene.listen())[address], []);
      await ip(`address add ${address}/128 dev eth0 preferred_lft 0 ${flags}`);
      await heard("the task's answers", (received) =>
        answersIn(received, address).includes(`b:${PORT}`) ? [] : [`${address} is silent`],
      );
    });
  }

  it("of other programs, and TCP connections, have kept their entries", async () => {
    const marked = async (family: string) =>
      (await lab.host("h1").run("conntrack", "-L", "-f", family, "--mark", MARK))
        .match(/^\w+/gm)
        ?.sort();
    assert.deepEqual(await marked("ipv4"), ["tcp", "udp", "udp", "udp"]);
    assert.deepEqual(await marked("ipv6"), ["udp", "udp"]);
    assert.match(String(await scene.client("LAN").call({ call: "say", name: "kept" })), /^t2 /);
  });

  it("go on after a task of another node has answered them without an entry", async () => {
    const h2 = lab.host("h2");
    // The old holder keeps its entries, so some answers come over the LAN, and the others through the tunnel.
    await follow({ change: { ...USUAL, tasks: ONLY_B, holder: "h1" } });
    await follow({ change: { holder: "h2" } });
    const hooks = ["prerouting", "output"].map(
      (hook) =>
        `chain ${hook} { type filter hook ${hook} priority -400; udp dport ${PORT} drop; };`,
    );
    await h2.run("nft", `table inet pause { ${hooks.join(" ")} }`);
    const peers = [];
    for (const address of FLOATING) {
      const listed = await h2.run("conntrack", "-L", "-p", "udp", "--orig-dst", address);
      for (const [, client = "", port] of listed.matchAll(REPLY_TUPLE))
        peers.push({ address: client, port: Number(port), from: PORT });
    }
    assert.ok(peers.length >= scene.flows.filter(({ to }) => to === "floating").length);
    await h2.run("conntrack", "-F");
    await streamsOf(scene.server("b"), { step: "greet", peers });
    await streamsOf(scene.server("b"), { step: "listen" });
    await h2.run("nft", "delete table inet pause");
    await follow({ change: {} });
  });

  /** Flows from h1 to the same port number of another machine, and a connection to that number in the mesh. */
  async function beginBystanders(): Promise<void> {
    const [lan, from] = [scene.client("LAN"), 45_000];
    const marking = `type filter hook postrouting priority 0; th sport ${from}-${from + 3} ct mark set ${MARK};`;
    await lab.host("h1").run("nft", `table inet marks { chain marks { ${marking} }; }`);
    await streamsOf(lan, { step: "answer", name: "outside", ports: [PORT] });
    await lan.call({ call: "open", name: "kept", protocol: "tcp", address: H1, port: PORT, from });
    const names: string[] = [];
    for (const [at, kind] of (["container", "process", "task"] as const).entries()) {
      const streams = (kind === "container" ? [CLIENT] : [CLIENT, lan6(CLIENT)]).map((address) => ({
        name: `${kind} to ${address}`,
        address,
        port: PORT,
        from: from + 1 + at,
      }));
      await streamsOf(scene.client(`${kind} on h1`), { step: "begin", streams });
      names.push(...streams.map(({ name }) => name));
    }
    await heard("the bystanders", (received) =>
      names.filter((name) => received[name]?.length === 0),
    );
    await lab.host("h1").run("nft", "delete table inet marks");
  }

  async function follow(step: Step): Promise<void> {
    const [before, { holder }] = [last, scene.world];
    await scene.take(step);
    const { world, flows } = scene;
    const what = `the flows to follow ${JSON.stringify(step)} into ${JSON.stringify(world)}`;
    last = await heard(what, (received) =>
      flows
        .filter((flow) => !isRight(world, flow, answersIn(received, flow.name)))
        .map(({ name }) => `${name} gets [${answersIn(received, name).join()}]`),
    );
    for (const flow of flows) {
      const [was = ""] = answersIn(before, flow.name);
      // This test moves the address without a handover.
      const isMoved = flow.to === "floating" && holder !== world.holder;
      if (isMoved || flow.isGreeted || !answersToNew(world, flow).includes(was)) continue;
      assert.deepEqual(answersIn(last, flow.name), [was], `${flow.name} keeps its task: ${what}`);
    }
  }

  function heard(what: string, faultsIn: (received: Received) => readonly string[]) {
    return untilRight(what, () => scene.listen(), faultsIn);
  }
});

describe("UDP flows to virtual IPs", { skip: whyNot() }, () => {
  const VNI = 5_000;
  const SERVICES = [
    ["10.0.1.2", "fd00:1::2"],
    ["10.0.1.3", "fd00:1::3"],
  ] as const;
  const TASKS = ["a", "b", "c"] as const;

  it(`follow random changes (seed ${SEED})`, async () => {
    await using lab = await Lab.make(["h1"]);
    const overlays = new Overlays(lab);
    overlays.addNetwork(VNI, "10.0.1.0/24", "fd00:1::/64");
    for (const [at, name] of [...TASKS, "client"].entries()) {
      const addresses = [`10.0.1.1${at}`, `fd00:1::1${at}`];
      const place = await overlays.start({ name, host: "h1", vni: VNI, addresses });
      await streamsOf(place, { step: "answer", name, ports: [PORT] });
    }
    await overlays.apply();
    const client = overlays.place("client");
    const streams = SERVICES.flatMap((addresses, service) =>
      addresses.flatMap((address) =>
        [0, 1, 2].map((n) => ({
          name: `${address} ${n}`,
          address,
          port: PORT,
          from: 40_000 + 10 * service + n,
          service,
        })),
      ),
    );
    await streamsOf(client, { step: "begin", streams });
    // An address may pass from one service to the other in one step.
    const role = fc.record({
      service: fc.constantFrom(0, 0, 1, 1, undefined),
      isDraining: fc.constantFrom(false, false, true),
    });
    const steps = await fc.sample(fc.noBias(fc.tuple(role, role, role)), {
      seed: SEED,
      numRuns: STEPS,
    });
    for (const [at, roles] of steps.entries()) {
      if (at % 5 === 4) await lab.host("h1").killDaemon();
      const specsOf = (service: number) =>
        roles.flatMap((one, task) =>
          one.service === service ? [`${TASKS[task]}${one.isDraining ? ":draining" : ""}`] : [],
        );
      SERVICES.forEach((addresses, service) => overlays.serve(VNI, addresses, ...specsOf(service)));
      await overlays.apply();
      const listen = () => streamsOf(client, { step: "listen" });
      await untilRight(`the flows to follow ${JSON.stringify(roles)}`, listen, (received) =>
        streams.flatMap(({ name, service }) => {
          const live = specsOf(service).filter((spec) => !spec.includes(":"));
          const tasks = answersIn(received, name).map((answer) => answer.slice(0, 1));
          const isLive =
            tasks.length === Math.min(live.length, 1) && tasks.every((task) => live.includes(task));
          return isLive ? [] : [`${name} gets [${tasks.join()}]`];
        }),
      );
    }
  });
});

/** Without the datagrams that a server sends unasked. */
function answersIn(received: Received, name: string): readonly string[] {
  return (received[name] ?? []).filter((datagram) => !datagram.startsWith("hello"));
}

function untilRight(
  what: string,
  listen: () => Promise<Received>,
  faultsIn: (received: Received) => readonly string[],
): Promise<Received> {
  const look = async () => {
    const received = await listen();
    const faults = faultsIn(received);
    if (faults.length > 0) throw new Error(faults.join("\n"));
    return received;
  };
  return until(look, { what });
}
