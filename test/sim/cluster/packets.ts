/** Follows the first packet of a connection from kernel to kernel, to the program that gets it. */
import { hostOf } from "../../../src/base/net/host-port.ts";
import type { Probe } from "../../../src/shared/mesh/trace-result.ts";
import type { Cluster } from "./cluster.ts";
import type { Program } from "./edges/programs.ts";
import type { SimNode } from "./node.ts";
import type { Host } from "./world/host.ts";

/** A client outside the cluster. */
const CLIENT = "192.168.99.1";

export type Arrival =
  /** `seenAs`: the client's address as the program sees it. */
  | { readonly kind: "program"; readonly program: Program; readonly seenAs: string }
  /** The client gets no answer and repeats its packet. A `held` packet waits for the service's next task. */
  | { readonly kind: "held" | "lost"; readonly why: string }
  | { readonly kind: "refused"; readonly why: string };

/** A client connects to a published port of this node. `choose` stands for the kernel's choice among endpoints. */
export function connectTo(
  cluster: Cluster,
  entry: SimNode,
  port: number,
  choose: (count: number) => number,
): Arrival {
  const packet = {
    source: CLIENT,
    destination: entry.host.address,
    protocol: "tcp",
    port,
  } as const;
  return follow(cluster, entry, (host) => ({ ...packet, from: { host, link: "eth0" } }), choose);
}

/** The same for each choice that the node's kernel has. */
export function* allArrivals(cluster: Cluster, entry: SimNode, port: number): Iterable<Arrival> {
  for (let choice = 0, choices = 1; choice < choices; choice++) {
    yield connectTo(cluster, entry, port, (count) => {
      choices = Math.max(choices, count);
      return choice % count;
    });
  }
}

export function isClientAddress(address: string): boolean {
  return address === CLIENT;
}

/** The host on which a process of `from` reaches a task at this address of the ingress network. */
export function hostWithTask(cluster: Cluster, from: SimNode, address: string): Host | undefined {
  const source = from.kernel.view?.self.overlayAddress ?? "";
  const packet = { source, destination: address, protocol: "tcp", port: 1 } as const;
  const probe = (process: string) => ({ ...packet, from: { process } });
  const arrival = follow(cluster, from, probe, () => 0);
  if (arrival.kind === "program") return arrival.program.host;
  // A node's own address in the ingress network answers as well.
  const owner = cluster.nodes.find(({ kernel }) => kernel.view?.self.overlayAddress === address);
  return from.kernel.view && owner && haveTunnel(from, owner) ? owner.host : undefined;
}

/** Whether the keys of both kernels let a packet and its answer pass. An unencrypted tunnel needs none. */
export function haveTunnel(one: SimNode, other: SimNode): boolean {
  if (one === other || !(one.kernel.view?.encrypted || other.kernel.view?.encrypted)) return true;
  const { wireGuard } = one.host.world.network;
  const [here, there] = [one.host.address, other.host.address];
  return wireGuard.delivers(here, there) && wireGuard.delivers(there, here);
}

function follow(
  cluster: Cluster,
  node: SimNode,
  packet: (nodeID: string) => Probe,
  choose: (count: number) => number,
): Arrival {
  const outcome = node.kernel.walk(packet, choose);
  if (outcome.kind === "dropped") return { kind: "held", why: `${node.name} drops the packet` };
  if (outcome.kind === "task") {
    const address = hostOf(outcome.to);
    const program = [...node.engine.programs.values()].find((one) => one.meshAddress === address);
    if (program !== undefined) return { kind: "program", program, seenAs: outcome.seenAs };
    return { kind: "lost", why: `no container on ${node.name} has ${address}` };
  }
  if (outcome.kind !== "tunnel")
    return { kind: "refused", why: `the packet ends on ${node.name} as "${outcome.kind}"` };
  const peer = node.kernel.view?.peers.find(({ nodeID }) => nodeID === outcome.to);
  const next = cluster.nodes.find(({ host }) => host.address === peer?.underlayAddress);
  if (next?.kernel.view === undefined || !cluster.world.network.reaches(node.host, next.host))
    return { kind: "lost", why: `${node.name} sends the packet to ${next?.name}, which is away` };
  if (!haveTunnel(node, next))
    return { kind: "lost", why: `${node.name} and ${next.name} lack each other's keys` };
  const { from } = outcome.packet;
  const there = (host: string) => ({ ...outcome.packet, from: { ...from, host } });
  return follow(cluster, next, there, choose);
}
