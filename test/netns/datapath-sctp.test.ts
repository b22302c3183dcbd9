/** Published SCTP ports on the real kernel. Clients and tasks speak SCTP over raw sockets, so the kernel needs no SCTP. */

import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { until } from "../../src/lab/until.ts";
import { noFastPath } from "../support/kernel-release.ts";
import type { Ask } from "./datapath/agent.ts";
import { askOnce } from "./datapath/ask-once.ts";
import { CLIENT, Lab, lan6, type Place, whyNot } from "./datapath/lab.ts";
import { Mesh, TARGET_PORT } from "./datapath/mesh.ts";
import { countPackets } from "./datapath/packet-counter.ts";

const ON_H1 = 8080;
const ON_H2 = 8081;
const BY_NOBODY = 8082;
const BY_BOTH = 8083;
const IN_HOST_MODE = 8090;
const TASKS = [
  { name: "a1", host: "h1", address: "10.255.0.10" },
  { name: "b2", host: "h2", address: "10.255.0.11" },
  // These serve one port alone.
  { name: "c1", host: "h1", address: "10.255.0.12" },
  { name: "d2", host: "h2", address: "10.255.0.13" },
] as const;
const H1 = "192.168.99.100";
const H2 = "192.168.99.101";
const H3 = "192.168.99.102";

describe("a published SCTP port", { skip: whyNot() }, () => {
  let lab: Lab;
  let mesh: Mesh;
  let client: Place;

  before(async () => {
    lab = await Lab.make();
    mesh = new Mesh(lab, TASKS);
    await mesh.startTasks();
    publish(ON_H1, ["a1"]);
    publish(ON_H2, ["b2"]);
    publish(BY_NOBODY, []);
    publish(BY_BOTH, ["c1", "d2"]);
    mesh.publishOnHost("h1", IN_HOST_MODE, "a1", ["sctp"]);
    for (const { name } of TASKS) {
      await mesh.place(name).call({ call: "serveSCTP", name, port: TARGET_PORT });
    }
    client = await lab.client("client", CLIENT);
    await mesh.apply();
  });
  after(async () => await lab[Symbol.asyncDispose]());

  function publish(port: number, tasks: readonly string[]): void {
    mesh.publish(port, tasks, ["sctp"]);
  }

  const ask = (place: Place, address: string, port: number, from?: number) =>
    place.ask({ protocol: "sctp", address, port, ...(from === undefined ? {} : { from }) });

  for (const address of [H1, H2, H3].flatMap((one) => [one, lan6(one)])) {
    it(`is answered at ${address} by tasks on every host, which see the client's address`, async () => {
      const seen = address.includes(":") ? lan6(CLIENT) : CLIENT;
      assert.equal(await ask(client, address, ON_H1), `a1 ${seen}`);
      assert.equal(await ask(client, address, ON_H2), `b2 ${seen}`);
      assert.equal(await ask(client, address, BY_NOBODY), "ECONNREFUSED");
    });
  }

  it("is answered to the host's own processes and to tasks", async () => {
    const h1 = lab.host("h1").place;
    assert.equal(await ask(h1, "127.0.0.1", ON_H1), "a1 10.255.0.2");
    assert.equal(await ask(h1, H1, ON_H2), `b2 ${H1}`);
    assert.equal(await ask(mesh.place("b2"), H1, ON_H1), `a1 ${H2}`);
  });

  it("is answered in host mode by its own node alone", async () => {
    assert.equal(await ask(client, H1, IN_HOST_MODE), `a1 ${CLIENT}`);
    assert.equal(await ask(client, H2, IN_HOST_MODE), "ECONNREFUSED");
  });

  it("keeps the associations of a draining task, and gives new ones to others", async () => {
    const from = 40_001;
    const associate = { call: "associate", protocol: "sctp", address: H3, port: BY_BOTH } as const;
    const [first = ""] = String(await client.call({ ...associate, name: "kept", from })).split(" ");
    const other = first === "c1" ? "d2" : "c1";
    publish(BY_BOTH, [`${first}:draining`, other]);
    await mesh.apply();
    for (const port of [40_002, 40_003, 40_004]) {
      assert.equal(await ask(client, H3, BY_BOTH, port), `${other} ${CLIENT}`);
    }
    const aborted = client.call({ call: "aborted", name: "kept" });
    // The task is gone. Its client is told at once, and may use the same port again.
    publish(BY_BOTH, [other]);
    await mesh.apply();
    assert.equal(await aborted, "aborted");
    assert.equal(await askWithOneINIT(other, { port: BY_BOTH, from }), `${other} ${CLIENT}`);
  });

  it("is answered to a client that was refused before, from the same port", async () => {
    const from = 40_010;
    assert.equal(await ask(client, H3, BY_NOBODY, from), "ECONNREFUSED");
    publish(BY_NOBODY, ["b2"]);
    await mesh.apply();
    assert.equal(await askWithOneINIT("b2", { port: BY_NOBODY, from }), `b2 ${CLIENT}`);
  });

  it("uses one address of its client, because others may belong to another host too", async () => {
    const [address, port] = ["192.168.99.222", 40_020];
    const heartbeat = { call: "heartbeat", protocol: "sctp", address, port } as const;
    await mesh.place("a1").call({ ...heartbeat, from: TARGET_PORT });
    // A task that is a client itself may use all addresses of its server.
    await mesh.place("a1").call({ ...heartbeat, from: 40_021 });
    const list = async () => await lab.host("h1").run("conntrack", "-L", "-p", "sctp");
    const isKnown = async (from: number) =>
      (await list()).includes(`dst=${address} sport=${from} dport=${port}`);
    await until(() => isKnown(40_021), { what: "conntrack to have the second packet" });
    assert.equal(await isKnown(TARGET_PORT), false);
  });

  it("lets a client wait for a starting task", async () => {
    const start = await publishAwaited(8084);
    const question = { protocol: "sctp", address: H3, port: 8084, deadlineMs: 60_000 } as const;
    const asked = await askOnce(client, question);
    try {
      await start();
    } finally {
      await asked[Symbol.asyncDispose]();
    }
    assert.equal(await asked.answer, `a1 ${CLIENT}`);
  });

  it("repeats a waiting client's INIT when the task starts", { skip: noFastPath() }, async () => {
    const start = await publishAwaited(8085);
    assert.equal(await askWithOneINIT("a1", { port: 8085, from: 40_030 }, start), `a1 ${CLIENT}`);
  });

  /** Publishes a port whose task is starting. Returns the function that lets a1 serve it. */
  async function publishAwaited(port: number): Promise<() => Promise<void>> {
    publish(port, []);
    const service = mesh.services.get(port);
    assert(service !== undefined);
    mesh.services.set(port, { ...service, awaited: true });
    await mesh.apply();
    return async () => {
      publish(port, ["a1"]);
      await mesh.apply();
    };
  }

  /** Asks through h3. The client's first INIT must reach the task, because later ones are dropped until then. */
  async function askWithOneINIT(
    task: string,
    ports: Required<Pick<Ask, "port" | "from">>,
    meanwhile = async () => {},
  ): Promise<string> {
    // The type of the first chunk is at bit 96.
    const init = `ip saddr ${CLIENT} meta l4proto sctp th sport ${ports.from} @th,96,8 1`;
    const received = await countPackets(mesh.place(task), "input", init);
    const asked = await askOnce(client, {
      protocol: "sctp",
      address: H3,
      ...ports,
      deadlineMs: 60_000,
    });
    try {
      await meanwhile();
      await until(async () => (await received()) > 0, { what: `the INIT to reach ${task}` });
    } finally {
      await asked[Symbol.asyncDispose]();
    }
    return await asked.answer;
  }
});
