/**
 * Published ports on real kernels for all kinds of clients: over IPv4 and IPv6, TCP and UDP, with the task on each
 * host, and with the client's address that the task sees.
 */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { bucketOf, ownerOf } from "../../src/node/datapath/desired/sticky-buckets.ts";
import { ipv6Of } from "../../src/shared/mesh/ipv6.ts";
import { chooseTasks } from "../../src/shared/mesh/task-choice.ts";
import { kernelContract, TASKS } from "../sim/cluster/edges/kernel-contract.ts";
import { assertSpread, drawsToReach } from "../support/random-spread.ts";
import {
  CLIENT,
  CONTAINER_PORT,
  Lab,
  lan6,
  type Place,
  SUBNET,
  SUBNET6,
  whyNot,
} from "./datapath/lab.ts";
import { Mesh } from "./datapath/mesh.ts";

/** Ports with a task on h1, on h2, without a task, and with tasks on all three hosts. */
const ON_H1 = 8080;
const ON_H2 = 8081;
const BY_NOBODY = 8082;
const BY_ALL = 8083;
const STICKY = 8085;
const IN_HOST_MODE = 8090;

const H1 = "192.168.99.100";
const H2 = "192.168.99.101";
const H3 = "192.168.99.102";
/** The source of masqueraded clients: the entry node's address in the ingress network. */
const ENTRY_H1 = "10.255.0.2";
const ENTRY_H2 = "10.255.0.3";

/** The client, the address that it connects to, and the answers for a task on h1 and on h2. */
type Row = readonly [who: string, entry: string, onH1: string, onH2: string];

const ROWS: readonly Row[] = [
  ["client", H1, `a1 ${CLIENT}`, `b2 ${CLIENT}`],
  ["client", H2, `a1 ${CLIENT}`, `b2 ${CLIENT}`],
  ["client", H3, `a1 ${CLIENT}`, `b2 ${CLIENT}`],
  // The entry host itself, by its LAN address and by 127.0.0.1.
  ["h1", H1, `a1 ${H1}`, `b2 ${H1}`],
  ["h1", "127.0.0.1", `a1 ${ENTRY_H1}`, `b2 ${ENTRY_H1}`],
  ["h1", "127.1.2.3", `a1 ${ENTRY_H1}`, `b2 ${ENTRY_H1}`],
  ["h1", ENTRY_H1, `a1 ${ENTRY_H1}`, `b2 ${ENTRY_H1}`],
  // Another member. For the task on h2, h2 is also the task's host.
  ["h3", H1, `a1 ${H3}`, `b2 ${H3}`],
  ["h2", H1, `a1 ${H2}`, `b2 ${ENTRY_H1}`],
  ["h2", ENTRY_H1, `a1 ${ENTRY_H2}`, `b2 ${ENTRY_H1}`],
  // A plain container on the entry host, on another member, and on the task's host.
  ["container on h1", H1, `a1 ${H1}`, `b2 ${ENTRY_H1}`],
  ["container on h1", "172.17.0.1", `a1 ${H1}`, `b2 ${ENTRY_H1}`],
  ["container on h3", H1, `a1 ${H3}`, `b2 ${H3}`],
  ["container on h2", H1, `a1 ${H2}`, `b2 ${ENTRY_H1}`],
  // A task through its own node, and through another one. a1 connects to itself.
  ["x1", H1, "a1 10.255.0.20", "b2 10.255.0.20"],
  ["a1", H1, `a1 ${ENTRY_H1}`, "b2 10.255.0.10"],
  ["x1", H2, `a1 ${ENTRY_H2}`, `b2 ${H1}`],
  ["a1", H2, `a1 ${ENTRY_H2}`, `b2 ${H1}`],
  ["a1", H3, `a1 10.255.0.4`, `b2 ${H1}`],
  ["b2", H1, `a1 ${H2}`, `b2 ${ENTRY_H1}`],
  ["b2", ENTRY_H1, "a1 10.255.0.11", `b2 ${ENTRY_H1}`],
];

const H1_6 = lan6(H1);
const H2_6 = lan6(H2);
const H3_6 = lan6(H3);
const CLIENT_6 = lan6(CLIENT);
const [ENTRY_H1_6, ENTRY_H2_6, ENTRY_H3_6, A1_6, B2_6, X1_6] = [
  ...[ENTRY_H1, ENTRY_H2, "10.255.0.4", "10.255.0.10", "10.255.0.11", "10.255.0.20"],
].map((address) => ipv6Of(SUBNET6, SUBNET, address)) as [
  string,
  string,
  string,
  string,
  string,
  string,
];

/** Like IPv4, without ::1, which the keeper relays, and without the Engine's bridge, which has no IPv6. */
const ROWS6: readonly Row[] = [
  ["client", H1_6, `a1 ${CLIENT_6}`, `b2 ${CLIENT_6}`],
  ["client", H2_6, `a1 ${CLIENT_6}`, `b2 ${CLIENT_6}`],
  ["client", H3_6, `a1 ${CLIENT_6}`, `b2 ${CLIENT_6}`],
  ["h1", H1_6, `a1 ${H1_6}`, `b2 ${H1_6}`],
  ["h1", ENTRY_H1_6, `a1 ${ENTRY_H1_6}`, `b2 ${ENTRY_H1_6}`],
  ["h3", H1_6, `a1 ${H3_6}`, `b2 ${H3_6}`],
  ["h2", H1_6, `a1 ${H2_6}`, `b2 ${ENTRY_H1_6}`],
  ["h2", ENTRY_H1_6, `a1 ${ENTRY_H2_6}`, `b2 ${ENTRY_H1_6}`],
  ["x1", H1_6, `a1 ${X1_6}`, `b2 ${X1_6}`],
  ["a1", H1_6, `a1 ${ENTRY_H1_6}`, `b2 ${A1_6}`],
  ["x1", H2_6, `a1 ${ENTRY_H2_6}`, `b2 ${H1_6}`],
  ["a1", H2_6, `a1 ${ENTRY_H2_6}`, `b2 ${H1_6}`],
  ["a1", H3_6, `a1 ${ENTRY_H3_6}`, `b2 ${H1_6}`],
  ["b2", H1_6, `a1 ${H2_6}`, `b2 ${ENTRY_H1_6}`],
  ["b2", ENTRY_H1_6, `a1 ${B2_6}`, `b2 ${ENTRY_H1_6}`],
];

describe("a published port", { skip: whyNot() }, () => {
  let lab: Lab;
  let mesh: Mesh;
  const places = new Map<string, Place>();

  before(async () => {
    lab = await Lab.make();
    mesh = new Mesh(lab, TASKS);
    await mesh.startTasks();
    mesh.publish(ON_H1, ["a1"]);
    mesh.publish(ON_H2, ["b2"]);
    mesh.publish(BY_NOBODY, []);
    mesh.publish(BY_ALL, ["a1", "b2", "c3"]);
    mesh.publish(8084, ["x1"]);
    mesh.publishOnHost("h1", IN_HOST_MODE, "a1");
    for (const host of lab.hosts) {
      await host.place.call({ call: "hold", ports: [...mesh.view(host).reservedPorts] });
      places.set(host.name, host.place);
      places.set(`container on ${host.name}`, await lab.container(host));
    }
    for (const [name, place] of mesh.places) places.set(name, place);
    places.set("client", await lab.client("client", CLIENT));
    await mesh.apply();
  });
  after(async () => await lab[Symbol.asyncDispose]());

  function place(name: string): Place {
    const found = places.get(name);
    assert(found !== undefined, name);
    return found;
  }

  it("leads a sticky client through every node to the task that Weft computes", async () => {
    const tasks = ["a1", "b2", "c3"];
    mesh.publish(STICKY, tasks);
    mesh.balance(STICKY, { sticky: true });
    await mesh.apply();
    const live = tasks.map((taskID, at) => ({ taskID, slot: at + 1, nodeIndex: 1 }));
    const choice = chooseTasks({ sticky: true }, live, 1);
    for (const [client, entries] of [
      [CLIENT, [H1, H2, H3]],
      [CLIENT_6, [H1_6, H2_6, H3_6]],
    ] as const) {
      const expected = `${tasks[ownerOf(choice, bucketOf(client))]} ${client}`;
      for (const address of entries) {
        for (const protocol of ["tcp", "udp"] as const)
          assert.equal(await place("client").ask({ protocol, address, port: STICKY }), expected);
      }
    }
    mesh.services.delete(STICKY);
    await mesh.apply();
  });

  for (const underlay of ["IPv4", "IPv6"] as const) {
    describe(`hosts on ${underlay}`, () => {
      before(() => mesh.tunnelOver(underlay));

      for (const protocol of ["tcp", "udp"] as const) {
        for (const [who, address, onH1, onH2] of [...ROWS, ...ROWS6]) {
          it(`${protocol}: from ${who} to ${address}`, async () => {
            const ask = (port: number) => place(who).ask({ protocol, address, port });
            const answers = await Promise.all([ON_H1, ON_H2, BY_NOBODY].map(ask));
            assert.deepEqual(answers, [onH1, onH2, "ECONNREFUSED"]);
          });
        }

        it(`${protocol}: one client port through two nodes to one task at once`, async () => {
          // A new port each time, because these connections stay open.
          const from = underlay === "IPv4" ? 40_001 : 40_002;
          const ask = { protocol, port: ON_H2, from } as const;
          if (protocol === "udp") {
            // In sequence, while conntrack still has the first flow.
            for (const address of [H1, H3, H1, H2]) {
              assert.equal(await place("client").ask({ ...ask, address }), `b2 ${CLIENT}`);
              const answer = await place("client").ask({ ...ask, address: lan6(address) });
              assert.equal(answer, `b2 ${CLIENT_6}`);
            }
            return;
          }
          for (const [client, first, second] of [
            [CLIENT, H1, H3],
            [CLIENT_6, H1_6, H3_6],
          ] as const) {
            const open = (name: string, address: string) =>
              place("client").call({ call: "open", name, ...ask, address });
            const one = await open(`one ${client}`, first);
            const two = await open(`two ${client}`, second);
            assert.match(String(one), new RegExp(`^b2 ${client} `));
            assert.match(String(two), new RegExp(`^b2 ${client} `));
            assert.notEqual(one, two, "the task must be able to tell them apart");
            assert.equal(await place("client").call({ call: "say", name: `one ${client}` }), one);
          }
        });
      }
    });
  }

  for (const protocol of ["tcp", "udp"] as const) {
    it(`${protocol}: a host-mode port reaches its own node's task, and is closed elsewhere`, async () => {
      const ask = { protocol, port: IN_HOST_MODE } as const;
      const seen = await Promise.all([
        place("client").ask({ ...ask, address: H1 }),
        place("h1").ask({ ...ask, address: "127.0.0.1" }),
        place("h1").ask({ ...ask, address: H1 }),
        place("a1").ask({ ...ask, address: H1 }),
        place("b2").ask({ ...ask, address: H1 }),
        place("client").ask({ ...ask, address: H2 }),
      ]);
      const masqueraded = `a1 ${ENTRY_H1}`;
      const kept = `a1 ${CLIENT}`;
      assert.deepEqual(seen, [
        kept,
        masqueraded,
        `a1 ${H1}`,
        masqueraded,
        `a1 ${H2}`,
        "ECONNREFUSED",
      ]);
    });
  }

  it("is the only port of a plain container that a task on its host reaches", async () => {
    const container = place("container on h1");
    for (const port of [80, 81]) await container.call({ call: "serve", name: "plain", port });
    const ask = { protocol: "tcp" } as const;
    const [published, unpublished] = await Promise.all([
      place("a1").ask({ ...ask, address: H1, port: CONTAINER_PORT }),
      place("a1").ask({ ...ask, address: "172.17.0.2", port: 81, deadlineMs: 1_000 }),
    ]);
    assert.match(published, /^plain /);
    assert.equal(unpublished, "no answer");
  });

  it("spreads connections over all live tasks, through any one node", async () => {
    const third = { share: 1 / 3, min: 16, max: 84 };
    const spread = Object.fromEntries(
      ["a1", "b2", "c3"].map((task) => [`${task} ${CLIENT}`, third]),
    );
    for (const address of [H1, H2, H3]) {
      const answers: string[] = [];
      while (answers.length < 150)
        answers.push(await place("client").ask({ protocol: "tcp", address, port: BY_ALL }));
      assertSpread(answers, spread, `the answers at ${address}`);
    }
  });

  it("has the same task for the same client port, and another one through each other node", async () => {
    for (const from of [40_101, 40_102, 40_103]) {
      const answers = [];
      for (const address of [H1, H2, H3, H1]) {
        answers.push(await place("client").ask({ protocol: "tcp", address, port: BY_ALL, from }));
      }
      assert.equal(answers[0], answers[3]);
      assert.equal(new Set(answers).size, 3, answers.join(", "));
    }
  });

  // This test replaces the lab's services, so it comes last.
  it("passes the contract of the simulated kernel", async () => {
    await mesh.tunnelOver("IPv4");
    await kernelContract({
      apply: (host, view) => lab.host(host).apply(view),
      async connect(host, port, deadlineMs) {
        const ask = { protocol: "tcp", address: lab.host(host).address, port, deadlineMs } as const;
        const fates: string[] = [];
        // The contract has three live tasks at most.
        while (fates.length < drawsToReach(3)) {
          const answer = await place("client").ask(ask);
          if (answer === "ECONNREFUSED") return [...fates, "refused"];
          if (answer === "no answer") return [...fates, "waits"];
          fates.push(answer.replace(CLIENT, "client"));
        }
        return fates;
      },
    });
  });
});
