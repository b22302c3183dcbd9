/** A host whose Engine uses nftables. It has no DOCKER-USER chain, and the Engine does not control forwarding. */

import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { runTool } from "../../../src/kernel/system/run.ts";
import { NFT_FROM_STDIN } from "../../support/nft-input.ts";
import { CLIENT, type Host, inNamespace, Lab, lan6, type Place, whyNot } from "../datapath/lab.ts";
import { Mesh } from "../datapath/mesh.ts";

const TASKS = [
  { name: "a1", host: "h1", address: "10.255.0.10" },
  { name: "b2", host: "h2", address: "10.255.0.11" },
] as const;
const LOCAL = 8080;
const REMOTE = 8081;
const H1 = "192.168.99.100";
/** A bridge of the Engine's with a name that the user chose. */
const BRIDGE = "shop";
const SHOP = {
  container: "172.30.0.2",
  gateway: "172.30.0.1",
  container6: "fd30::2",
  gateway6: "fd30::1",
};
/** A second network behind a link that is no bridge. */
const OFFICE = { host: "192.168.77.1", place: "192.168.77.2" };

/** The rules of Engine 29 for a bridge with one container and no published port. */
const ENGINE_RULES = ["ip", "ip6"]
  .map(
    (family) => `
table ${family} docker-bridges {
  map filter-forward-in-jumps { type ifname : verdict; }
  map filter-forward-out-jumps { type ifname : verdict; }
  chain filter-forward-in__${BRIDGE} {
    ct state established,related counter accept
    iifname "${BRIDGE}" counter accept
    counter drop comment "UNPUBLISHED PORT DROP"
  }
  chain filter-forward-out__${BRIDGE} { ct state established,related counter accept; counter accept; }
  chain filter-FORWARD {
    type filter hook forward priority filter; policy accept;
    oifname vmap @filter-forward-in-jumps
    iifname vmap @filter-forward-out-jumps
  }
}
add element ${family} docker-bridges filter-forward-in-jumps { "${BRIDGE}" : jump filter-forward-in__${BRIDGE} }
add element ${family} docker-bridges filter-forward-out-jumps { "${BRIDGE}" : jump filter-forward-out__${BRIDGE} }
`,
  )
  .join("");

describe("beside an Engine that uses nftables", { skip: whyNot() }, () => {
  let lab: Lab;
  let mesh: Mesh;
  let host: Host;
  let client: Place;
  let container: Place;
  let office: Place;

  before(async () => {
    lab = await Lab.make();
    mesh = new Mesh(lab, TASKS);
    host = lab.host("h1");
    client = await lab.client("client", CLIENT);
    await client.call({ call: "serve", name: "client", port: 80 });
    container = await lab.place("shop");
    office = await lab.place("office");
    await host.run("nft", "flush", "ruleset");
    await inNamespace(host.namespace, NFT_FROM_STDIN, ENGINE_RULES);
    await host.run("sysctl", "-qw", "net.ipv4.ip_forward=0", "net.ipv6.conf.all.forwarding=0");
    const own = `netns ${host.namespace}`;
    await ip([
      `link add ${BRIDGE} ${own} type bridge`,
      `link add vshop ${own} type veth peer name eth0 netns ${container.namespace}`,
      `link add office ${own} type veth peer name eth0 netns ${office.namespace}`,
    ]);
    await ip(
      [
        `link set vshop master ${BRIDGE} up`,
        `link set ${BRIDGE} up`,
        "link set office up",
        `addr add ${SHOP.gateway}/24 dev ${BRIDGE}`,
        `addr add ${SHOP.gateway6}/64 dev ${BRIDGE} nodad`,
        `addr add ${OFFICE.host}/24 dev office`,
      ],
      host.namespace,
    );
    await ip(
      [
        "link set eth0 up",
        `addr add ${SHOP.container}/24 dev eth0`,
        `addr add ${SHOP.container6}/64 dev eth0 nodad`,
        `route add default via ${SHOP.gateway}`,
        `route add ::/0 via ${SHOP.gateway6}`,
      ],
      container.namespace,
    );
    await ip(
      [
        "link set eth0 up",
        `addr add ${OFFICE.place}/24 dev eth0`,
        `route add default via ${OFFICE.host}`,
      ],
      office.namespace,
    );
    await ip(
      [
        `route add ${OFFICE.place} via ${H1}`,
        `route add ${SHOP.container} via ${H1}`,
        `route add fd30::/64 via ${lan6(H1)}`,
      ],
      client.namespace,
    );
    await mesh.startTasks();
    mesh.publish(LOCAL, ["a1"]);
    mesh.publish(REMOTE, ["b2"]);
    host.startDaemon("nftables");
    await mesh.apply();
  });
  after(async () => await lab[Symbol.asyncDispose]());

  it("published ports are answered", async () => {
    for (const address of [H1, lan6(H1)]) {
      const seen = address === H1 ? CLIENT : lan6(CLIENT);
      const ask = (port: number) => client.ask({ protocol: "tcp", address, port });
      assert.deepEqual([await ask(LOCAL), await ask(REMOTE)], [`a1 ${seen}`, `b2 ${seen}`]);
    }
    assert.deepEqual(await host.audit(), []);
    assert.deepEqual((await host.apply(mesh.view(host))).problems, []);
  });

  it("containers reach the world, on a bridge of any name", async () => {
    const ask = { protocol: "tcp", port: 80 } as const;
    assert.equal(await container.ask({ ...ask, address: CLIENT }), `client ${SHOP.container}`);
    const answer = await container.ask({ ...ask, address: lan6(CLIENT) });
    assert.equal(answer, `client ${SHOP.container6}`);
  });

  it("the host does not become a router between its own networks", async () => {
    const ask = { protocol: "tcp", address: CLIENT, port: 80, deadlineMs: 1_000 } as const;
    assert.equal(await office.ask(ask), "no answer");
  });
});

async function ip(lines: readonly string[], namespace?: string): Promise<void> {
  const where = namespace === undefined ? [] : ["netns", "exec", namespace, "ip"];
  await run(["ip", ...where, "-batch", "-"], lines);
}

async function run([tool = "", ...args]: readonly string[], lines: readonly string[]) {
  const { status, stderr } = await runTool(tool, args, `${lines.join("\n")}\n`);
  assert.equal(status, 0, stderr);
}
