/**
 * A client with only a link-local address, as without DHCPv6. The kernel does not forward its packets, so the keeper
 * relays them.
 */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { until } from "../../../src/lab/until.ts";
import { CLIENT, type Host, inNamespace, Lab, lan6, type Place, whyNot } from "../datapath/lab.ts";
import { Mesh } from "../datapath/mesh.ts";

const TASKS = [{ name: "a1", host: "h1", address: "10.255.0.10" }] as const;
const PORT = 8080;

describe("a client with only a link-local address", { skip: whyNot() }, () => {
  let lab: Lab;
  let host: Host;
  let client: Place;

  before(async () => {
    lab = await Lab.make();
    host = lab.host("h1");
    const mesh = new Mesh(lab, TASKS);
    await mesh.startTasks();
    mesh.publish(PORT, ["a1"]);
    await mesh.apply();
    await host.place.call({ call: "hold", ports: [`tcp/${PORT}`] });
    client = await lab.client("client", CLIENT);
    const ip = (...args: readonly string[]) => inNamespace(client.namespace, ["ip", ...args]);
    await ip("addr", "del", `${lan6(CLIENT)}/64`, "dev", "eth0");
    await ip("-6", "route", "add", lan6(host.address), "dev", "eth0");
    const isUsable = async () =>
      !/tentative|^$/.test(await ip("-6", "addr", "show", "dev", "eth0"));
    await until(isUsable, { what: "the client's address" });
  });
  after(async () => await lab[Symbol.asyncDispose]());

  it("reaches the keeper's listener, even if tasks serve IPv6", async () => {
    const ask = { protocol: "tcp", address: lan6(host.address), port: PORT } as const;
    assert.equal(await client.ask(ask), "the keeper");
  });
});
