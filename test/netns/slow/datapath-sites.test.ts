/**
 * One host on the LAN, and two behind 1:1 NAT at different sites, where they have the same private address. The last site has
 * a smaller MTU.
 */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { until } from "../../../src/lab/until.ts";
import type { MeshView } from "../../../src/node/datapath/desired/mesh-view.ts";
import type { MeshNode } from "../../../src/shared/mesh/mesh.ts";
import { noFastPath } from "../../support/kernel-release.ts";
import { CLIENT, type Host, inNamespace, Lab, lan6, type Place, whyNot } from "../datapath/lab.ts";
import { Mesh } from "../datapath/mesh.ts";
import { Overlays } from "../datapath/overlays.ts";
import { moveBehindNAT, PRIVATE_ADDRESS } from "../datapath/sites.ts";

const TASKS = [
  { name: "a1", host: "h1", address: "10.255.0.10", port: 8081 },
  { name: "c3", host: "h3", address: "10.255.0.12", port: 8083, mtu: 1350 },
] as const;
const VNI = 4097;
const CONTAINERS = [
  { name: "x2", host: "h2", vni: VNI, addresses: ["10.0.1.12"] },
  { name: "y3", host: "h3", vni: VNI, addresses: ["10.0.1.13"], mtu: 1350 },
] as const;
const NARROW_MTU = 1400;
const BYTES = 200_000;

describe("hosts behind NAT", { skip: whyNot() }, () => {
  let lab: Lab;
  let mesh: Mesh;
  let overlays: Overlays;
  let client: Place;

  before(async () => {
    lab = await Lab.make();
    mesh = new Mesh(lab, TASKS);
    overlays = new Overlays(lab);
    client = await lab.client("client", CLIENT);
    await moveBehindNAT(lab, lab.host("h2"));
    await moveBehindNAT(lab, lab.host("h3"), NARROW_MTU);
    // Linux's NAT spoils the checksum of a tunnel packet whose inner checksum is unfinished. No wire carries such a packet.
    await lab.setWire(true);
    overlays.addNetwork(VNI, "10.0.1.0/24");
    await Promise.all([mesh.startTasks(), ...CONTAINERS.map((one) => overlays.start(one))]);
    for (const { name, port } of TASKS) mesh.publish(port, [name]);
    await Promise.all(lab.hosts.map((host) => host.apply(viewOf(host))));
  });
  after(async () => await lab[Symbol.asyncDispose]());

  it("answer published ports with the client's address, wherever the task runs", async () => {
    for (const { address } of lab.hosts) {
      for (const { name, port } of TASKS) {
        for (const protocol of ["tcp", "udp"] as const) {
          assert.equal(await client.ask({ protocol, address, port }), `${name} ${CLIENT}`);
        }
        const echo = { call: "echo", protocol: "tcp", address, port, bytes: BYTES } as const;
        assert.equal(await client.call(echo), BYTES);
      }
    }
    for (const host of lab.hosts) assert.deepEqual(await host.audit(), []);
  });

  it("tell a client the MTU of the task's host, in the name of the address that it talks to", async () => {
    const { address: entry } = lab.host("h1");
    for (const address of [entry, lan6(entry)]) {
      const ask = { protocol: "udp", address, port: 8083, bytes: 1400, deadlineMs: 1_000 } as const;
      await until(async () => (await client.ask(ask)).startsWith("c3 "), {
        what: `an answer from ${address}`,
      });
      assert.match(
        await inNamespace(client.namespace, ["ip", "route", "get", address]),
        /mtu 1350\b/,
      );
    }
  });

  it("reach a task on a host with the same private address as their own", async () => {
    const { place, node } = lab.host("h2");
    const ask = { protocol: "tcp", address: PRIVATE_ADDRESS, port: 8083 } as const;
    assert.equal(await place.ask(ask), `c3 ${node.overlayAddress}`);
  });

  it("connect the containers of an overlay network", async () => {
    const ask = { protocol: "tcp", address: "10.0.1.13", port: 80 } as const;
    assert.equal(await overlays.place("x2").call({ call: "echo", ...ask, bytes: BYTES }), BYTES);
  });

  it("carry a datagram that is too long for the other site's container", {
    skip: noFastPath(),
  }, async () => {
    const longest = { protocol: "udp", address: "10.0.1.13", port: 80, bytes: 1422 } as const;
    const [sender, host] = [overlays.place("x2"), lab.host("h2")];
    assert.equal(await sender.ask(longest), "y3 10.0.1.12");
    // With an IPsec policy the VXLAN device sends the datagram, as it always does on Linux 6.1.
    const policy = ["src", "203.0.113.1", "dst", "203.0.113.2", "dir", "out"];
    await host.run("ip", "xfrm", "policy", "add", ...policy);
    try {
      assert.equal(await sender.ask(longest), "y3 10.0.1.12");
    } finally {
      await host.run("ip", "xfrm", "policy", "delete", ...policy);
    }
  });

  it("follow a new private address, and prefer the one that the user has named", async () => {
    const host = lab.host("h2");
    const sourcesAre = async (address: string) => {
      const tunnels = await host.run("ip", "-details", "link", "show", "type", "vxlan");
      return tunnels.match(/(?<= local )\S+/g)?.join() === `${address},${address}`;
    };
    assert.ok(await sourcesAre(PRIVATE_ADDRESS));
    await host.watch();
    await host.run("sysctl", "-qw", "net.ipv4.conf.eth0.promote_secondaries=1");
    for (const address of ["172.31.2.11", "172.31.2.12"]) {
      await host.run("ip", "addr", "add", `${address}/24`, "dev", "eth0");
    }
    await host.run("ip", "addr", "del", `${PRIVATE_ADDRESS}/24`, "dev", "eth0");
    await until(() => sourcesAre("172.31.2.11"), { what: "the tunnels to have the new address" });
    await host.apply({ ...viewOf(host), nat: { localAddress: "172.31.2.12" } });
    await until(() => sourcesAre("172.31.2.12"), { what: "the tunnels to have the named address" });
  });

  it("report the MTU of their running tasks after their link's has grown", async () => {
    const host = lab.host("h1");
    const reported = async () => (await host.apply(viewOf(host))).uplinkMTU;
    await host.run("ip", "link", "set", "eth0", "mtu", "9000");
    await host.audit();
    assert.equal(await reported(), 1500);
    await host.run("ip", "link", "set", "wva1", "mtu", "8950");
    await host.audit();
    assert.equal(await reported(), 9000);
  });

  function viewOf(host: Host): MeshView {
    const view = mesh.view(host);
    const { networks, overlayLinks } = overlays.view(host);
    const nodes = { self: described(view.self), peers: view.peers.map(described) };
    return { ...view, ...nodes, networks, overlayLinks, nat: {} };
  }

  function described(node: MeshNode): MeshNode {
    if (node.nodeID === "h1") return node;
    const mtu = node.nodeID === "h3" ? { uplinkMTU: NARROW_MTU } : {};
    return { ...node, ...mtu, addresses: [PRIVATE_ADDRESS] };
  }
});
