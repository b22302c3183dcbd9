/** One port for several services at different addresses, on real kernels. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { TASKS } from "../../sim/cluster/edges/kernel-contract.ts";
import { assertSpread } from "../../support/random-spread.ts";
import type { Ask } from "../datapath/agent.ts";
import { CLIENT, type Host, LAN, Lab, lan6, type Place, whyNot } from "../datapath/lab.ts";
import { Mesh } from "../datapath/mesh.ts";

const PORT = 5353;
/** The lab's mesh knows the two services by these numbers. */
const [INNER, OUTER] = [1, 2];
const ADDRESSES = { [INNER]: `${LAN}.50`, [OUTER]: `${LAN}.65` };

/** A UDP request from a port that was used before would continue that flow. The lab reserves 6,000 ports. */
let lastPort = 40_100;

describe("a port of several services", { skip: whyNot() }, () => {
  let lab: Lab;
  let mesh: Mesh;
  let client: Place;
  let entry: Host;

  before(async () => {
    lab = await Lab.make();
    entry = lab.host("h1");
    mesh = new Mesh(lab, TASKS);
    await mesh.startTasks();
    client = await lab.client("client", CLIENT);
    for (const address of Object.values(ADDRESSES)) {
      await entry.run("ip", "address", "add", `${address}/32`, "dev", "eth0");
      await entry.run("ip", "address", "add", `${lan6(address)}/128`, "dev", "eth0", "nodad");
    }
    await entry.place.call({ call: "hold", ports: [`tcp/${PORT}`, `udp/${PORT}`] });
  });
  after(async () => await lab[Symbol.asyncDispose]());

  /** The inner service has single addresses, and the outer one networks. */
  function publish(inner: readonly string[], outer: readonly string[]): void {
    mesh.publish(INNER, inner);
    mesh.share(INNER, PORT, { sharer: 0, boundTo: [`${LAN}.50`, lan6(`${LAN}.50`)] });
    mesh.publish(OUTER, outer);
    mesh.share(OUTER, PORT, { sharer: 63, boundTo: [`${LAN}.64/30`, `${lan6(`${LAN}.64`)}/126`] });
  }

  function asksOf(service: number): Ask[] {
    const ipv4 = ADDRESSES[service] ?? "";
    return (["tcp", "udp"] as const).flatMap((protocol) =>
      [ipv4, lan6(ipv4)].map((address) => ({ protocol, address, port: PORT })),
    );
  }

  /** `expected`: the first words of the answers, for each protocol and family. */
  async function assertAnswers(from: Place, service: number, expected: string, times = 30) {
    for (const ask of asksOf(service)) {
      const answers: string[] = [];
      for (let sent = 0; sent < times; sent++) {
        const answer = await from.ask({
          ...ask,
          ...(ask.protocol === "udp" && { from: ++lastPort }),
        });
        answers.push(answer.split(" ")[0] ?? "");
      }
      assertSpread(answers, expected.split(" "), JSON.stringify(ask));
    }
  }

  async function apply(): Promise<void> {
    await mesh.apply();
    assert.deepEqual(await entry.audit(), []);
  }

  it("leads each address to its own tasks, here and on other nodes", async () => {
    publish(["a1", "b2"], ["x1", "c3"]);
    mesh.publish(8080, ["b2"]);
    await apply();
    for (const from of [client, entry.place]) {
      await assertAnswers(from, INNER, "a1 b2");
      await assertAnswers(from, OUTER, "c3 x1");
    }
    assert.equal(
      await client.ask({ protocol: "tcp", address: entry.address, port: 8080 }),
      `b2 ${CLIENT}`,
    );
  });

  it("keeps two connections from one client port apart, also past the rules", async () => {
    publish(["b2"], ["c3"]);
    await apply();
    const flows = [INNER, OUTER].map((service) => ({
      name: `flow${service}`,
      address: ADDRESSES[service] ?? "",
    }));
    for (const flow of flows)
      await client.call({ call: "open", protocol: "tcp", port: PORT, ...flow });
    for (let round = 0; round < 5; round++) {
      for (const [at, { name, address }] of flows.entries()) {
        const task = new RegExp(`^${["b2", "c3"][at]} ${CLIENT}`);
        assert.match(String(await client.call({ call: "say", name })), task);
        assert.match(
          await client.ask({ protocol: "udp", address, port: PORT, from: 40_001 }),
          task,
        );
      }
    }
  });

  it("gives each service its own way to choose a task", async () => {
    publish(["a1", "b2"], ["x1", "c3"]);
    mesh.balance(INNER, { prefer: "node" });
    mesh.balance(OUTER, { canaryPercent: 100 }, "c3");
    await apply();
    await assertAnswers(client, INNER, "a1", 10);
    await assertAnswers(client, OUTER, "c3", 10);
    mesh.balance(INNER, { sticky: true, canaryPercent: 100 }, "b2");
    mesh.balance(OUTER, { sticky: true, canaryPercent: 100 }, "x1");
    await apply();
    await assertAnswers(client, INNER, "b2", 10);
    await assertAnswers(client, OUTER, "x1", 10);
  });

  it("refuses the clients of one service alone: without a task, and outside of its networks", async () => {
    for (const [closed, open] of [
      [INNER, OUTER],
      [OUTER, INNER],
    ] as const) {
      publish(closed === INNER ? [] : ["b2"], closed === OUTER ? [] : ["b2"]);
      await apply();
      await assertAnswers(client, closed, "ECONNREFUSED", 1);
      await assertAnswers(client, open, "b2", 1);
    }
    publish(["b2"], ["c3"]);
    mesh.limit(INNER, { allowedSources: ["10.9.0.0/16", "fd09::/33"] });
    mesh.limit(OUTER, { allowedSources: [`${LAN}.0/24`, lan6(CLIENT)] });
    await apply();
    await assertAnswers(client, INNER, "ECONNREFUSED", 1);
    await assertAnswers(entry.place, INNER, "b2", 1);
    await assertAnswers(client, OUTER, "c3", 1);
  });

  it("lets only the clients of an awaited service wait", async () => {
    publish([], []);
    mesh.expect(OUTER);
    mesh.share(OUTER, PORT, { sharer: 1, boundTo: [`${LAN}.65`] });
    await apply();
    await assertAnswers(client, INNER, "ECONNREFUSED", 1);
    const ask = { protocol: "tcp", address: `${LAN}.65`, port: PORT, deadlineMs: 120_000 } as const;
    const answers = Promise.all([client, entry.place].map((from) => from.ask(ask)));
    // These follow the two requests above, which have reached the rules by then.
    for (const from of [client, entry.place]) await assertAnswers(from, INNER, "ECONNREFUSED", 1);
    publish([], ["c3"]);
    await apply();
    for (const answer of await answers) assert.match(answer, /^c3 /);
  });

  it("moves a UDP flow with its address, and never to the service that stays", async () => {
    publish(["b2"], ["c3"]);
    await apply();
    const ask = {
      protocol: "udp",
      address: ADDRESSES[OUTER] ?? "",
      port: PORT,
      from: 40_002,
    } as const;
    assert.match(await client.ask(ask), /^c3 /);
    mesh.limit(INNER, { boundTo: [ask.address] });
    mesh.limit(OUTER, { boundTo: [`${LAN}.50`] });
    await apply();
    assert.match(await client.ask(ask), /^b2 /);
    mesh.services.delete(INNER);
    await apply();
    assert.doesNotMatch(await client.ask({ ...ask, deadlineMs: 500 }), /^(b2|c3) /);
  });

  it("keeps the connections of the last service, and leaves no rule behind", async () => {
    publish(["b2"], ["c3"]);
    await apply();
    await client.call({
      call: "open",
      name: "kept",
      protocol: "tcp",
      address: `${LAN}.65`,
      port: PORT,
    });
    mesh.services.delete(INNER);
    mesh.publish(OUTER, ["c3"]);
    mesh.share(OUTER, PORT, { boundTo: [`${LAN}.65`, lan6(`${LAN}.65`)] });
    await apply();
    await assertAnswers(client, OUTER, "c3", 1);
    assert.match(String(await client.call({ call: "say", name: "kept" })), /^c3 /);
    assert.doesNotMatch(await entry.run("nft", "list", "ruleset"), /share/);
  });
});
