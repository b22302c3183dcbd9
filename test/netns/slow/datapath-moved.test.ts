/** A host with IPv6 tunnels gets another address on the same LAN, as with privacy extensions, and sends from that. */

import assert from "node:assert/strict";
import { availableParallelism } from "node:os";
import { after, before, describe, it } from "node:test";
import type { MeshNode } from "../../../src/shared/mesh/mesh.ts";
import { type Host, Lab, lan6, whyNot } from "../datapath/lab.ts";
import { Mesh } from "../datapath/mesh.ts";

const MOVED_TO = "2001:db8:99::151";
const TASKS = [{ name: "b1", host: "h2", address: "10.255.0.10" }] as const;

describe("a host with a new IPv6 address", { skip: whyNot() }, () => {
  let lab: Lab;
  let mesh: Mesh;
  let host: Host;
  const ends = new Map<string, string>();

  before(async () => {
    lab = await Lab.make();
    mesh = new Mesh(lab, TASKS);
    host = lab.host("h2");
    for (const { name, address } of lab.hosts) ends.set(name, lan6(address));
    await mesh.startTasks();
    await apply();
  });
  after(async () => await lab[Symbol.asyncDispose]());

  it("reaches the others from each processor", async () => {
    assert.deepEqual(await unheard(), []);
    await host.run("ip", "addr", "add", `${MOVED_TO}/64`, "dev", "eth0", "nodad");
    await host.run("ip", "addr", "del", `${ends.get("h2")}/64`, "dev", "eth0");
    // Packets that are sent before the change is applied have the old source address.
    await unheard();
    ends.set("h2", MOVED_TO);
    await apply();
    assert.deepEqual(await unheard(), []);
    assert.deepEqual(await host.audit(), []);
  });

  async function apply(): Promise<void> {
    const placed = (node: MeshNode) => ({ ...node, ...tunnelOf(node) });
    for (const each of lab.hosts) {
      const view = mesh.view(each);
      await each.apply({ ...view, self: placed(view.self), peers: view.peers.map(placed) });
    }
  }

  function tunnelOf({ nodeID }: MeshNode) {
    const tunnelAddress = ends.get(nodeID);
    return tunnelAddress === undefined ? {} : { tunnelAddress };
  }

  /** Processors whose packets through the tunnel get no answer. Each processor caches the source address. */
  async function unheard(): Promise<number[]> {
    const { overlayAddress } = lab.host("h1").node;
    const silent: number[] = [];
    for (let processor = 0; processor < availableParallelism(); processor++) {
      const ping = ["ping", "-q", "-c1", "-W1", overlayAddress];
      await host
        .run("taskset", "-c", `${processor}`, ...ping)
        .catch(() => void silent.push(processor));
    }
    return silent;
  }
});
