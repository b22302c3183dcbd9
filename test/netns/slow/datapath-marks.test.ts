/**
 * The mark by which a reply returns to the node that forwarded its request. The task's host may have no route to the client,
 * or other programs that use marks. mark-chains.test.ts computes the marks of all other node numbers.
 */
import assert from "node:assert/strict";
import { after, afterEach, before, describe, it } from "node:test";
import { until } from "../../../src/lab/until.ts";
import { NODE_INDEX_BITS, NODE_INDEX_MAX } from "../../../src/shared/mesh/mesh.ts";
import { CLIENT, type Host, inNamespace, Lab, lan6, type Place, whyNot } from "../datapath/lab.ts";
import { Mesh } from "../datapath/mesh.ts";
import { addOtherPrograms, changeWgQuickRules, countMarks } from "../datapath/other-marks.ts";
import { ownPorts } from "../datapath/own-ports.ts";

const FAR_CLIENT = "203.0.113.9";
const TASKS = [{ name: "b1", host: "h2", address: "10.255.0.10" }] as const;
const PORT = 8080;
const FILTERS = ["0", "1", "2"];
/** Each bit alone and all together, without the numbers of the two other hosts. */
const NODE_NUMBERS = [
  1,
  ...Array.from({ length: NODE_INDEX_BITS - 2 }, (_, bit) => 4 << bit),
  NODE_INDEX_MAX,
];

describe("a client of another node", { skip: whyNot() }, () => {
  let lab: Lab;
  let mesh: Mesh;
  let client: Place;
  let entry: Host;
  const own = ownPorts(afterEach, () => mesh);

  before(async () => {
    lab = await Lab.make();
    mesh = new Mesh(lab, TASKS);
    entry = lab.host("h1");
    await mesh.startTasks();
    mesh.publish(PORT, ["b1"]);
    client = await lab.client("client", CLIENT);
    const ip = (...args: readonly string[]) => inNamespace(client.namespace, ["ip", ...args]);
    await ip("addr", "add", `${FAR_CLIENT}/32`, "dev", "lo");
    await ip("route", "add", entry.address, "dev", "eth0", "src", FAR_CLIENT);
    await entry.run("ip", "route", "add", FAR_CLIENT, "via", CLIENT);
    await mesh.apply();
    await lab.host("h2").watch();
  });
  after(async () => await lab[Symbol.asyncDispose]());

  for (const filter of FILTERS) {
    it(`needs no route from the task's host, with rp_filter ${filter}`, async () => {
      await setFilter(filter);
      await assertAnswered();
      assert.deepEqual(await lab.host("h2").audit(), []);
    });
  }

  describe("beside Tailscale, wg-quick, kube-proxy and Calico", () => {
    before(() => addOtherPrograms(lab.host("h2")));

    for (const filter of FILTERS) {
      it(`keeps its address through each node, with rp_filter ${filter}`, async () => {
        await setFilter(filter);
        const host = lab.host("h2");
        const view = mesh.view(host);
        own.defer(() => host.apply(view));
        const chainsWithMarks = await countMarks(host, own);
        for (const index of NODE_NUMBERS) {
          const peers = view.peers.map((peer) =>
            peer.nodeID === "h1" ? { ...peer, index } : peer,
          );
          await host.apply({ ...view, peers });
          await assertAnswered(`node ${index}`);
        }
        assert.deepEqual(await chainsWithMarks(), []);
      });
    }

    it("is answered after wg-quick has put its routing rules first", async () => {
      const host = lab.host("h2");
      const usual = await host.run("ip", "rule");
      await changeWgQuickRules(host, "add");
      const isFirst = async () => /^0:.*\n\d+:\s+from 10\.255/.test(await host.run("ip", "rule"));
      await until(isFirst, { what: "the rules for replies to move" });
      await host.rest();
      await assertAnswered();
      assert.deepEqual(await host.audit(), []);
      const ofTask = ["route", "get", FAR_CLIENT, "from", TASKS[0].address, "iif", "wvb1"];
      assert.match(await host.run("ip", ...ofTask), /dev wg0/, "its other packets take the VPN");
      await changeWgQuickRules(host, "delete");
      const sorted = (rules: string) => rules.split("\n").toSorted().join("\n");
      const isUsual = async () => sorted(await host.run("ip", "rule")) === sorted(usual);
      await until(isUsual, { what: "the rules to move back" });
    });
  });

  async function setFilter(filter: string): Promise<void> {
    const host = lab.host("h2");
    await host.run("sysctl", "-qw", `net.ipv4.conf.all.rp_filter=${filter}`);
    // The daemon follows the setting by itself.
    const isFollowed = async () => {
      const marks = await host.run("sysctl", "-n", "net.ipv4.conf.weft0.src_valid_mark");
      return marks.trim() === (filter === "0" ? "0" : "1");
    };
    await until(isFollowed, { what: "the tunnel's settings to follow" });
    await host.rest();
  }

  async function assertAnswered(what = ""): Promise<void> {
    const clients = { [entry.address]: FAR_CLIENT, [lan6(entry.address)]: lan6(CLIENT) };
    for (const protocol of ["tcp", "udp"] as const) {
      for (const [address, seen] of Object.entries(clients)) {
        const answer = await client.ask({ protocol, address, port: PORT });
        assert.equal(answer, `b1 ${seen}`, `${what} ${protocol} to ${address}: ${answer}`);
      }
    }
  }
});
