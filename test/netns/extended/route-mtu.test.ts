/** Hosts whose tunnels' addresses are on `lo`, as in a routed data centre. The MTU comes from the routes to the peers. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { until } from "../../../src/lab/until.ts";
import type { MeshView } from "../../../src/node/datapath/desired/mesh-view.ts";
import type { MeshNode } from "../../../src/shared/mesh/mesh.ts";
import { CLIENT, type Host, inNamespace, Lab, lan6, type Place, whyNot } from "../datapath/lab.ts";
import { Mesh } from "../datapath/mesh.ts";

const TASKS = [
  { name: "a1", host: "h1", address: "10.255.0.10", port: 8081 },
  { name: "b2", host: "h2", address: "10.255.0.11", port: 8082 },
] as const;
const BYTES = 200_000;
/** A member that no host of the lab stands for. */
const THIRD: MeshNode = {
  nodeID: "h3",
  index: 3,
  underlayAddress: "192.168.99.102",
  overlayAddress: "10.255.0.4",
  addresses: [],
};
const FAMILIES = [
  { ip: "-4", overhead: 50, prefix: "198.18.0.", side: "10.77.0.", onLAN: (one: string) => one },
  { ip: "-6", overhead: 70, prefix: "fd18::", side: "fd77::", onLAN: lan6 },
] as const;

for (const { ip, overhead, prefix, side, onLAN } of FAMILIES) {
  describe(`tunnels from lo over IPv${ip[1]}`, { skip: whyNot() }, () => {
    const [own, peer, third] = [`${prefix}1`, `${prefix}2`, `${prefix}3`];
    let lab: Lab;
    let mesh: Mesh;
    let client: Place;
    let host: Host;
    let gateway: string;

    before(async () => {
      lab = await Lab.make(["h1", "h2"]);
      mesh = new Mesh(lab, TASKS);
      client = await lab.client("client", CLIENT);
      host = lab.host("h1");
      const other = lab.host("h2");
      gateway = onLAN(other.address);
      await change(
        `address add ${own} dev lo`,
        `route add ${peer} via ${gateway}`,
        "link add side0 mtu 1600 type veth peer name side1 mtu 1600",
        "link set side0 up",
        "link set side1 up",
        `address add ${side}1/${ip === "-4" ? 24 : "64 nodad"} dev side0`,
      );
      await other.run("ip", "address", "add", peer, "dev", "lo");
      await other.run("ip", "route", "add", own, "via", onLAN(host.address));
      await mesh.startTasks();
      for (const { name, port } of TASKS) mesh.publish(port, [name]);
      await other.apply(viewOf(other));
    });
    after(async () => await lab[Symbol.asyncDispose]());

    it("fit the link, before and after the first peer joins", async () => {
      for (const peers of [[], viewOf(host).peers]) {
        const { problems } = await host.apply({ ...viewOf(host), peers });
        assert.deepEqual([await uplinkMTU(), problems], [1500, []]);
      }
      await host.watch();
      await assertStreams();
    });

    it("shrink for a peer behind a narrower route, while tasks keep running", async () => {
      await change(`route add ${third} via ${side}2 mtu 1400`);
      assert.equal((await host.apply(withThird())).uplinkMTU, 1400);
      assert.equal(await uplinkMTU(), 1400);
      await assertStreams();
    });

    it("keep their MTU while that peer is unreachable", async () => {
      for (const type of ["unreachable", "blackhole", "prohibit", "throw"]) {
        assert.equal(await host.auditsOf(() => change(`route replace ${type} ${third}`)), 0);
        assert.deepEqual(await host.audit(), []);
      }
      await change(`route delete ${third}`);
      assert.deepEqual(await host.audit(), []);
      assert.equal(await uplinkMTU(), 1400);
    });

    it("follow the narrowest link of a multipath route", async () => {
      await follows(1500, `route add ${third} nexthop via ${side}2 nexthop via ${gateway}`);
      await follows(1420, "link set side0 mtu 1420");
      await follows(1500, `route delete ${third}`, `route add ${third} via ${gateway}`);
    });

    it("follow routing rules by source address and by port", async () => {
      await change(`route add ${third} via ${side}2 table 7`);
      for (const selector of [`from ${own}`, "ipproto udp dport 4789"]) {
        await follows(1420, `rule add priority 70 ${selector} lookup 7`);
        await follows(1500, "rule delete priority 70");
      }
    });

    it("follow a route that has only the ID of a group of next hops", async () => {
      await host.run("sysctl", "-qw", "net.ipv4.nexthop_compat_mode=0");
      await change(
        `nexthop add id 1 via ${gateway} dev eth0`,
        `nexthop add id 2 via ${side}2 dev side0`,
      );
      await host.run("ip", "nexthop", "add", "id", "3", "group", "1/2");
      await follows(1420, `route replace ${third} nhid 3`);
    });

    it("ignore an MTU that the kernel has learned from ICMP", async () => {
      await follows(1500, `route replace ${third} via ${gateway}`);
      const router = lab.host("h2");
      await router.run("ip", "route", "add", third, "dev", "eth0", "mtu", "lock", "1300");
      const isLearned = async () => {
        const ping = ["ping", "-c", "1", "-W", "0.2", "-M", "do", "-s", "1400", "-I", own, third];
        await host.run(...ping).catch(() => "");
        return (await host.run("ip", "route", "get", third, "from", own)).includes("mtu 1300");
      };
      await until(isLearned, { what: "the path's MTU in the kernel's cache" });
      assert.deepEqual(await host.audit(), []);
      assert.equal(await uplinkMTU(), 1500);
    });

    it("take the network's own MTU only if it fits the route", async () => {
      await follows(1400, `route replace ${third} via ${gateway} mtu 1400`);
      for (const mtu of [1300, 1400]) {
        await host.apply({ ...withThird(), mtu });
        assert.equal(await uplinkMTU(), Math.min(mtu + overhead, 1400));
      }
    });

    function change(...lines: readonly string[]): Promise<string> {
      return inNamespace(host.namespace, ["ip", ip, "-batch", "-"], `${lines.join("\n")}\n`);
    }

    /** The daemon runs no regular audit, so an event must cause the change. */
    async function follows(mtu: number, ...lines: readonly string[]): Promise<void> {
      await host.rest();
      await change(...lines);
      await until(async () => (await uplinkMTU()) === mtu, {
        what: `${mtu} after ${lines.at(-1)}`,
      });
    }

    /** The MTU for which the tunnel is made. */
    async function uplinkMTU(): Promise<number> {
      const shown = await host.run("ip", "link", "show", "weft0");
      return Number(/mtu (\d+)/.exec(shown)?.[1]) + overhead;
    }

    async function assertStreams(): Promise<void> {
      for (const { address } of lab.hosts) {
        for (const { port } of TASKS) {
          const echo = { call: "echo", protocol: "tcp", address, port, bytes: BYTES } as const;
          assert.equal(await client.call(echo), BYTES);
        }
      }
    }

    function onLoopback(node: MeshNode): MeshNode {
      return { ...node, tunnelAddress: `${prefix}${node.index}` };
    }

    function viewOf(one: Host): MeshView {
      const view = mesh.view(one);
      return { ...view, self: onLoopback(view.self), peers: view.peers.map(onLoopback) };
    }

    function withThird(): MeshView {
      const view = viewOf(host);
      return { ...view, peers: [...view.peers, onLoopback(THIRD)] };
    }
  });
}
