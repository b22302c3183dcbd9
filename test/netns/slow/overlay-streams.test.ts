/** TCP streams between containers on two hosts. Their packets are larger than the MTU until a link cuts them into segments. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { isLinuxSince } from "../../support/kernel-release.ts";
import { type Host, inNamespace, Lab, whyNot } from "../datapath/lab.ts";
import { Overlays } from "../datapath/overlays.ts";

const VNI = 4097;
const [SERVER, BEHIND, VIP] = ["10.0.1.12", "10.0.1.13", "10.0.1.2"];
const TASKS = [
  { name: "client", host: "h1", vni: VNI, addresses: ["10.0.1.11"] },
  { name: "server", host: "h2", vni: VNI, addresses: [SERVER] },
  { name: "behind", host: "h2", vni: VNI, addresses: [BEHIND] },
] as const;
const MUCH = 20_000_000;
/** The first large packets of a connection take the device. */
const LITTLE = MUCH / 20;
const COUNTERS = `table ip probe {
  chain sent { type filter hook output priority 0; udp dport 4789 counter; }
  chain received { type filter hook input priority -400; udp dport 4789 counter; }
}`;
const FORWARDED_PORT = 81;
const GATEWAY = `table ip gateway {
  chain arriving { type nat hook prerouting priority -100; tcp dport ${FORWARDED_PORT} dnat to ${BEHIND}:80; }
  chain leaving { type nat hook postrouting priority 100; ip daddr ${BEHIND} masquerade; }
}`;

const skip = whyNot() || (!isLinuxSince(6, 2) && "streams take the VXLAN device before Linux 6.2");

describe("a stream in an overlay network", { skip }, () => {
  let lab: Lab;
  let overlays: Overlays;

  before(async () => {
    lab = await Lab.make();
    for (const host of lab.hosts) await host.run("nft", COUNTERS);
    overlays = new Overlays(lab);
    overlays.addNetwork(VNI, "10.0.1.0/24");
    for (const task of TASKS) await overlays.start(task);
    overlays.serve(VNI, [VIP], "server");
    await overlays.apply();
  });
  after(async () => await lab[Symbol.asyncDispose]());

  /** Sends MUCH and gets it back. Returns the bytes that the VXLAN devices of both hosts have handled. */
  async function echo(address: string, port = 80) {
    const counts = () => Promise.all([byDevice(lab.host("h1")), byDevice(lab.host("h2"))]);
    const earlier = await counts();
    const call = { call: "echo", protocol: "tcp", address, port, bytes: MUCH } as const;
    assert.equal(await overlays.place("client").call(call), MUCH);
    const [h1, h2] = await counts();
    return {
      sent: h1.sent + h2.sent - earlier[0].sent - earlier[1].sent,
      toClient: h1.received - earlier[0].received,
      toServer: h2.received - earlier[1].received,
    };
  }

  for (const [name, address] of [
    ["a container's address", SERVER],
    ["a virtual IP", VIP],
  ] as const) {
    it(`to ${name} skips the VXLAN devices in both directions`, async () => {
      const bytes = await echo(address);
      assert.ok(Math.max(...Object.values(bytes)) < LITTLE, JSON.stringify(bytes));
    });
  }

  it("takes the device to a container that forwards it", async () => {
    const { namespace } = overlays.place("server");
    await inNamespace(namespace, ["sysctl", "-qw", "net.ipv4.ip_forward=1"]);
    await inNamespace(namespace, ["nft", GATEWAY]);
    const { toServer, toClient } = await echo(SERVER, FORWARDED_PORT);
    assert.ok(toServer > MUCH - LITTLE, `${toServer} bytes`);
    assert.ok(toClient < LITTLE, `${toClient} bytes`);
  });

  it("skips them also if it is cut into segments and combined again", async () => {
    await lab.setWire(true);
    const bytes = await echo(SERVER);
    assert.ok(Math.max(...Object.values(bytes)) < LITTLE, JSON.stringify(bytes));
    assert.equal(await counterOf(overlays.place("client").namespace, "TcpInCsumErrors"), 0);
  });
});

async function byDevice(host: Host): Promise<{ sent: number; received: number }> {
  const listed = await host.run("nft", "list", "table", "ip", "probe");
  const [sent = Number.NaN, received = Number.NaN] = Array.from(
    listed.matchAll(/bytes (\d+)/g),
    ([, bytes]) => Number(bytes),
  );
  return { sent, received };
}

async function counterOf(namespace: string, name: string): Promise<number> {
  const listed = await inNamespace(namespace, ["nstat", "--ignore", "--noupdate", "--zeros", name]);
  return Number(new RegExp(`${name} +(\\d+)`).exec(listed)?.[1]);
}
