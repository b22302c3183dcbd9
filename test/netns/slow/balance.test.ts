/** How real kernels choose a task with `weft.balance.*` and a canary: for published ports and virtual IPs. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { bucketOf, ownerOf } from "../../../src/node/datapath/desired/sticky-buckets.ts";
import { chooseTasks } from "../../../src/shared/mesh/task-choice.ts";
import { TASKS } from "../../sim/cluster/edges/kernel-contract.ts";
import { assertSpread } from "../../support/random-spread.ts";
import type { Ask } from "../datapath/agent.ts";
import { CLIENT, inNamespace, LAN, Lab, lan6, type Place, whyNot } from "../datapath/lab.ts";
import { Mesh } from "../datapath/mesh.ts";
import { Overlays } from "../datapath/overlays.ts";

const PORT = 8080;
const PROTOCOLS = ["tcp", "udp"] as const;
const CLIENTS = Array.from({ length: 24 }, (_, index) => `${LAN}.${201 + index}`);
const FAMILIES = [(address: string) => address, lan6];

const CANARY = { percent: 20, of: 400, min: 35, max: 130 };

/** A UDP request from a port that was used before would continue that flow. The lab reserves 6,000 ports. */
let [lastPort, lastSticky] = [40_100, 40_000];

/** The task that answers each of so many requests. */
async function tasksOf(place: Place, ask: Ask, times: number): Promise<readonly string[]> {
  const tasks: string[] = [];
  while (tasks.length < times) {
    const answer = await place.ask({ ...ask, ...(ask.protocol === "udp" && { from: ++lastPort }) });
    tasks.push(answer.split(" ")[0] ?? "");
  }
  return tasks;
}

async function assertTasks(place: Place, ask: Ask, expected: readonly string[]): Promise<void> {
  assertSpread(await tasksOf(place, ask, 40), expected, JSON.stringify(ask));
}

async function assertCanaryShare(
  place: Place,
  ask: Ask,
  canary: string,
  stable: readonly string[],
): Promise<void> {
  const { percent, of, min, max } = CANARY;
  const share = percent / 100;
  const others = stable.map((task) => [task, { share: (1 - share) / stable.length }] as const);
  const spread = { [canary]: { share, min, max }, ...Object.fromEntries(others) };
  assertSpread(await tasksOf(place, ask, of), spread, JSON.stringify(ask));
}

/** The sticky client's task among these, whose slots are their places in the list. */
function taskOf(client: string, tasks: readonly string[]): string {
  const live = tasks.map((taskID, at) => ({ taskID, slot: at + 1, nodeIndex: 1 }));
  return tasks[ownerOf(chooseTasks({ sticky: true }, live, 1), bucketOf(client))] ?? "";
}

describe("a balanced published port", { skip: whyNot() }, () => {
  let lab: Lab;
  let mesh: Mesh;
  let client: Place;

  before(async () => {
    lab = await Lab.make();
    // The others have the fast path.
    lab.host("h3").startDaemon("iptables", "none");
    mesh = new Mesh(lab, TASKS);
    await mesh.startTasks();
    client = await lab.client("client", CLIENT);
    const added = CLIENTS.map(
      (one) => `address add ${one}/24 dev eth0\naddress add ${lan6(one)}/64 dev eth0 nodad\n`,
    );
    await inNamespace(client.namespace, ["ip", "-batch", "-"], added.join(""));
  });
  after(async () => await lab[Symbol.asyncDispose]());

  /** Calls back for each protocol and family. */
  async function eachKind(entry: string, check: (ask: Ask) => Promise<void>): Promise<void> {
    for (const protocol of PROTOCOLS) {
      for (const inFamily of FAMILIES)
        await check({ protocol, address: inFamily(entry), port: PORT });
    }
  }

  async function assertSticky(tasks: readonly string[]): Promise<void> {
    for (const { address: entry } of lab.hosts) {
      await eachKind(entry, async (ask) => {
        const sources = ask.address === entry ? CLIENTS : CLIENTS.map(lan6);
        const from = ++lastSticky;
        const answers = await Promise.all(
          sources.map((source) => client.ask({ ...ask, source, from })),
        );
        assert.deepEqual(
          answers,
          sources.map((one) => `${taskOf(one, tasks)} ${one}`),
        );
      });
    }
  }

  it("uses a node's own task, and all others while that one drains", async () => {
    for (const [own, expected] of [
      ["b2", ["b2"]],
      ["b2:draining", ["a1", "c3"]],
    ] as const) {
      mesh.publish(PORT, ["a1", own, "c3"]);
      mesh.balance(PORT, { prefer: "node" });
      await mesh.apply();
      await eachKind(lab.host("h2").address, (ask) => assertTasks(client, ask, expected));
    }
  });

  it("uses a distant task while the node's own one refuses", async () => {
    mesh.publish(PORT, ["a1", "b2"]);
    mesh.balance(PORT, { prefer: "node" });
    await mesh.apply();
    await using _ = await refusing(mesh.place("b2"));
    await eachKind(lab.host("h2").address, async (ask) => {
      assert.match(await client.ask(ask), ask.protocol === "tcp" ? /^a1 / : /^b2 /);
    });
  });

  it("uses the tasks of a node's zone, and keeps the connections to others", async () => {
    mesh.publish(PORT, ["b2"]);
    await mesh.apply();
    const address = lab.host("h3").address;
    await client.call({ call: "open", name: "far", protocol: "tcp", address, port: PORT });
    mesh.publish(PORT, ["a1", "x1", "b2"]);
    mesh.balance(PORT, { prefer: "node.labels.zone", zones: [[1, 3], [2]] });
    await mesh.apply();
    await eachKind(address, (ask) => assertTasks(client, ask, ["a1", "x1"]));
    assert.match(String(await client.call({ call: "say", name: "far" })), /^b2 /);
  });

  it("gives a canary its share", async () => {
    mesh.publish(PORT, ["a1", "b2", "c3"]);
    mesh.balance(PORT, { canaryPercent: CANARY.percent }, "b2");
    await mesh.apply();
    await eachKind(lab.host("h1").address, (ask) =>
      assertCanaryShare(client, ask, "b2", ["a1", "c3"]),
    );
  });

  it("leads a sticky client to its slot through every node, also after scaling", async () => {
    for (const tasks of [
      ["c3", "a1", "b2"],
      ["c3", "x1", "b2", "a1"],
    ]) {
      mesh.publish(PORT, tasks);
      mesh.balance(PORT, { sticky: true });
      await mesh.apply();
      await assertSticky(tasks);
    }
  });

  it("is read back whole, and repaired", async () => {
    // Three tables of buckets are read as a large table.
    for (const ports of [[], [PORT + 1, PORT + 2]]) {
      for (const port of ports) {
        mesh.publish(port, ["a1", "b2"]);
        mesh.balance(port, { sticky: true });
      }
      await mesh.apply();
      const host = lab.host("h1");
      assert.deepEqual(await host.audit(), []);
      const damage = [
        "map inet weft buckets",
        "map inet weft udp_groups6",
        "chain inet weft tcp_by_client",
      ];
      for (const object of damage) await host.run("nft", `flush ${object}`);
      assert.match(
        (await host.audit()).join(),
        /tcp_by_client.*buckets lacked.*udp_groups6 lacked/,
      );
      assert.deepEqual(await host.audit(), []);
    }
    await assertSticky(["c3", "x1", "b2", "a1"]);
  });

  it("loses no connection while its way changes, and leaves nothing behind", async () => {
    mesh.services.clear();
    mesh.publish(PORT, ["a1", "b2", "c3"]);
    await mesh.apply();
    const host = lab.host("h1");
    await client.call({ call: "load", protocol: "tcp", address: host.address, port: PORT });
    for (const balance of [
      { sticky: true },
      { canaryPercent: 100 },
      { sticky: true, canaryPercent: 5 },
      undefined,
    ] as const) {
      mesh.publish(PORT, ["a1", "b2", "c3"]);
      if (balance !== undefined) mesh.balance(PORT, balance, "c3");
      await mesh.apply();
      await client.call({ call: "moreLoad", requests: 50 });
    }
    assert.deepEqual(await client.call({ call: "endLoad" }), []);
    assert.doesNotMatch(
      await host.run("nft", "list", "ruleset"),
      /by_client|canary|buckets|groups/,
    );
  });
});

describe("a balanced virtual IP", { skip: whyNot() }, () => {
  const VNI = 4097;
  const VIRTUAL_IPS = ["10.0.1.2", "fd01::2"];
  const SERVERS = ["a1", "b2", "c2"];
  const CONTAINERS = [...SERVERS, "p1", "q1", "r1"];
  const addressOf = (name: string) => `10.0.1.${10 + CONTAINERS.indexOf(name)}`;
  let lab: Lab;
  let overlays: Overlays;

  before(async () => {
    lab = await Lab.make(["h1", "h2"]);
    overlays = new Overlays(lab);
    overlays.addNetwork(VNI, "10.0.1.0/24", "fd01::/64");
    for (const [at, name] of CONTAINERS.entries()) {
      const addresses = [addressOf(name), `fd01::${10 + at}`];
      await overlays.start({ name, host: name.endsWith("1") ? "h1" : "h2", vni: VNI, addresses });
    }
  });
  after(async () => await lab[Symbol.asyncDispose]());

  const KINDS = PROTOCOLS.flatMap((protocol) =>
    VIRTUAL_IPS.map((address): Ask => ({ protocol, address, port: 80 })),
  );

  it("uses a distant task while the node's own one refuses", async () => {
    overlays.serve(VNI, VIRTUAL_IPS, "a1", "b2");
    overlays.balance({ prefer: "node" });
    await overlays.apply();
    await using _ = await refusing(overlays.place("a1"));
    for (const ask of KINDS)
      assert.match(await overlays.place("p1").ask(ask), ask.protocol === "tcp" ? /^b2 / : /^a1 /);
  });

  it("uses the tasks of the container's node, and keeps the connections to others", async () => {
    const place = overlays.place("p1");
    overlays.serve(VNI, VIRTUAL_IPS, "b2");
    await overlays.apply();
    await place.call({ call: "open", name: "far", protocol: "tcp", address: "10.0.1.2", port: 80 });
    overlays.serve(VNI, VIRTUAL_IPS, ...SERVERS);
    overlays.balance({ prefer: "node" });
    await overlays.apply();
    for (const ask of KINDS) await assertTasks(place, ask, ["a1"]);
    assert.match(String(await place.call({ call: "say", name: "far" })), /^b2 /);
  });

  it("gives a canary its share", async () => {
    overlays.balance({ canaryPercent: CANARY.percent }, "c2");
    await overlays.apply();
    for (const ask of KINDS) await assertCanaryShare(overlays.place("q1"), ask, "c2", ["a1", "b2"]);
  });

  it("leads each container of a sticky service to its slot", async () => {
    overlays.balance({ sticky: true });
    await overlays.apply();
    const rules = await inNamespace(overlays.place("q1").namespace, ["nft", "list", "ruleset"]);
    assert.doesNotMatch(rules, /canary/);
    for (const name of CONTAINERS) {
      for (const ask of KINDS)
        await assertTasks(overlays.place(name), ask, [taskOf(addressOf(name), SERVERS)]);
    }
    assert.ok(new Set(CONTAINERS.map((name) => taskOf(addressOf(name), SERVERS))).size > 1);
  });
});

/** The task refuses TCP connections until the result is disposed. */
async function refusing({ namespace }: Place): Promise<AsyncDisposable> {
  const nft = async (command: string) => void (await inNamespace(namespace, ["nft", command]));
  await nft(`table inet fault { chain input {
    type filter hook input priority 0; tcp dport 80 reject with tcp reset; }; }`);
  return { [Symbol.asyncDispose]: () => nft("delete table inet fault") };
}
