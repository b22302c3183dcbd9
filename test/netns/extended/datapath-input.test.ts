/**
 * A host whose firewall drops incoming packets, as with ufw. IPv6 clients that the keeper relays are accepted at
 * published ports only.
 */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import {
  CLIENT,
  type Host,
  inNamespace,
  isOpenTo,
  Lab,
  lan6,
  type Place,
  whyNot,
} from "../datapath/lab.ts";
import { Mesh } from "../datapath/mesh.ts";

const TASKS = [{ name: "a1", host: "h1", address: "10.255.0.10" }] as const;
const PORT = 8080;
/** Used by another program of the host. */
const OTHER_PORT = 9090;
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
    assert.deepEqual([await isOpen(PORT), await isOpen(OTHER_PORT)], [true, true]);
    await inNamespace(host.namespace, ["ip6tables-restore", "--noflush"], CLOSED);
    assert.deepEqual([await isOpen(PORT), await isOpen(OTHER_PORT)], [false, false]);
    assert.deepEqual(await host.audit(), [], "what the mesh adds then mends no damage");
    assert.deepEqual([await isOpen(PORT), await isOpen(OTHER_PORT)], [true, false]);
    assert.deepEqual(await host.audit(), []);
  });

  it("leaves the decision to a rule that the user appends", async () => {
    await host.run("ip6tables", "-A", "INPUT", "-s", lan6(CLIENT), "-j", "REJECT");
    assert.deepEqual(await host.audit(), []);
    assert.equal(await isOpen(PORT), false);
  });

  it("has its original rules after a reset", async () => {
    await host.reset();
    assert.doesNotMatch(await host.run("ip6tables", "-S", "INPUT"), /mark/);
  });

  const isOpen = (port: number) => isOpenTo(client, lan6(host.address), port);
});
