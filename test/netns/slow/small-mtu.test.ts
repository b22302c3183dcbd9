/** Hosts whose links have an MTU of 1280, as Tailscale's. The tunnels are then too narrow for IPv6. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { inNamespace, Lab, whyNot } from "../datapath/lab.ts";
import { Overlays } from "../datapath/overlays.ts";

const PLAIN = 4097;
const WITH_IPV6 = 4098;
const TASKS = [
  { name: "a1", host: "h1", vni: PLAIN, mtu: 1230, addresses: ["10.0.1.11"] },
  { name: "b2", host: "h2", vni: PLAIN, mtu: 1230, addresses: ["10.0.1.12"] },
  // These have started before the hosts' MTU was lowered.
  { name: "old1", host: "h1", vni: PLAIN, mtu: 1450, addresses: ["10.0.1.21"] },
  { name: "old2", host: "h2", vni: PLAIN, mtu: 1450, addresses: ["10.0.1.22"] },
  { name: "c1", host: "h1", vni: WITH_IPV6, mtu: 1280, addresses: ["10.0.2.11", "fd00:2::11"] },
  { name: "d2", host: "h2", vni: WITH_IPV6, mtu: 1280, addresses: ["10.0.2.12", "fd00:2::12"] },
] as const;
const BYTES = 200_000;

describe("hosts with an MTU of 1280", { skip: whyNot() }, () => {
  let lab: Lab;
  let overlays: Overlays;

  before(async () => {
    lab = await Lab.make(["h1", "h2"]);
    overlays = new Overlays(lab);
    overlays.addNetwork(PLAIN, "10.0.1.0/24");
    overlays.addNetwork(WITH_IPV6, "10.0.2.0/24", "fd00:2::/64");
    await lab.host("h2").run("sysctl", "-qw", "net.ipv6.conf.all.disable_ipv6=1");
    await setUplinks(1280);
    for (const task of TASKS) await overlays.start(task);
    await overlays.apply();
  });
  after(async () => await lab[Symbol.asyncDispose]());

  it("connect the tasks of overlay networks, also over IPv6, and find no drift", async () => {
    await assertStreams();
    for (const host of lab.hosts) assert.deepEqual(await host.audit(), []);
  });

  it("follow an MTU that grows and shrinks again, while tasks keep theirs", async () => {
    const host = lab.host("h1");
    const task = await lab.task(host, "e1", "10.255.0.10", "wve1");
    await host.run("ip", "link", "set", "wve1", "mtu", "1230");
    await inNamespace(task.namespace, ["ip", "link", "set", "eth0", "mtu", "1230"]);
    const localLinks = [{ address: "10.255.0.10", link: "wve1" }];
    for (const mtu of [1500, 1280]) {
      await setUplinks(mtu);
      for (const each of lab.hosts) await each.audit();
      const { ipv6 } = await host.apply({ ...overlays.view(host), localLinks });
      assert.equal(ipv6, mtu === 1500);
      await assertStreams();
      for (const each of lab.hosts) assert.deepEqual(await each.audit(), []);
    }
  });

  async function assertStreams(): Promise<void> {
    for (const [client, address] of [
      ["a1", "10.0.1.12"],
      ["old1", "10.0.1.22"],
      ["c1", "10.0.2.12"],
      ["c1", "fd00:2::12"],
    ] as const) {
      const echo = { call: "echo", protocol: "tcp", address, port: 80, bytes: BYTES } as const;
      assert.equal(await overlays.place(client).call(echo), BYTES, address);
    }
  }

  async function setUplinks(mtu: number): Promise<void> {
    for (const host of lab.hosts) await host.run("ip", "link", "set", "eth0", "mtu", `${mtu}`);
  }
});
