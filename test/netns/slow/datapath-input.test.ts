/**
 * A host whose firewall drops incoming packets, as with ufw. IPv6 clients that the keeper relays are accepted at
 * published ports only.
 */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { CLIENT, type Host, inNamespace, Lab, lan6, type Place, whyNot } from "../datapath/lab.ts";
import { Mesh } from "../datapath/mesh.ts";

const TASKS = [{ name: "a1", host: "h1", address: "10.255.0.10" }] as const;
const PORT = 8080;
/** Used by another program of the host. */
const OTHER_PORT = 9090;
/** The time in which a client must not be answered. */
const SILENT = { deadlineMs: 1_000 };
const CLOSED = `*filter
:INPUT DROP
-A INPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A INPUT -p ipv6-icmp -j ACCEPT
COMMIT
`;

describe("a host that drops incoming IPv6 packets", { skip: whyNot() }, () => {
  let lab: Lab;
  let host: Host;
  let client: Place;

  before(async () => {
    lab = await Lab.make();
    host = lab.host("h1");
    const mesh = new Mesh(lab, TASKS);
    mesh.ipv4Only.add("a1");
    await mesh.startTasks();
    mesh.publish(PORT, ["a1"]);
    await mesh.apply();
    await host.place.call({ call: "hold", ports: [`tcp/${PORT}`, `tcp/${OTHER_PORT}`] });
    client = await lab.client("client", CLIENT);
  });
  after(async () => await lab[Symbol.asyncDispose]());

  it("accepts clients at a published port that the keeper relays, and at no other", async () => {
    for (const port of [PORT, OTHER_PORT]) assert.equal(await ask(port), "the keeper");
    await inNamespace(host.namespace, ["ip6tables-restore", "--noflush"], CLOSED);
    for (const port of [PORT, OTHER_PORT]) assert.equal(await ask(port, SILENT), "no answer");
    assert.deepEqual(await host.audit(), [], "what the mesh adds then mends no damage");
    assert.equal(await ask(PORT), "the keeper");
    assert.equal(await ask(OTHER_PORT, SILENT), "no answer");
    assert.deepEqual(await host.audit(), []);
  });

  it("leaves the decision to a rule that the user appends", async () => {
    await host.run("ip6tables", "-A", "INPUT", "-s", lan6(CLIENT), "-j", "REJECT");
    assert.deepEqual(await host.audit(), []);
    assert.equal(await ask(PORT), "ECONNREFUSED");
  });

  it("has its original rules after a reset", async () => {
    await host.reset();
    assert.doesNotMatch(await host.run("ip6tables", "-S", "INPUT"), /mark/);
  });

  const ask = (port: number, more = {}) =>
    client.ask({ protocol: "tcp", address: lan6(host.address), port, ...more });
});
