/** Walks a packet through the desired states of a mesh, host by host. Tests and `weft trace` use it. */

import { assert } from "../../../base/assert.ts";
import { withPort } from "../../../base/net/host-port.ts";
import { isOfIPv6, isWithin } from "../../../base/net/ip-address.ts";
import { NO_TABLE, type Route } from "../../../kernel/routes/network-objects.ts";
import { LINK, TABLE, TASK_LINK_PREFIX } from "../../../shared/mesh/kernel-names.ts";
import { type MeshNode, tunnelAddressOf } from "../../../shared/mesh/mesh.ts";
import { macOf } from "../../../shared/mesh/overlay-links.ts";
import { HOPS_MAX, type Outcome, type Probe } from "../../../shared/mesh/trace-result.ts";
import { type KernelState } from "../desired/kernel-state.ts";
import { hex } from "../desired/rules/mark.ts";
import type { Hook, Packet, Surroundings, Verdict } from "./interpret.ts";
import { runHook } from "./interpret.ts";

export interface TracedHost {
  readonly node: MeshNode;
  readonly state: KernelState;
}

export interface Trace {
  /** Descriptions for people, as "n1: to n2 by weft0". */
  readonly steps: readonly string[];
  readonly outcome: Outcome;
}

const UPLINK = "uplink";

/** `others`: members with unknown state. The walk ends at them. */
export function trace(
  hosts: readonly TracedHost[],
  probe: Probe,
  pick: (n: number) => number = () => 0,
  others: readonly MeshNode[] = [],
  isForCanary: (percent: number) => boolean = () => false,
): Trace {
  const walk = new PacketWalk(hosts, { pick, isForCanary }, others);
  const { from, ...rest } = probe;
  const packet: Packet = { ...NO_PACKET, ...rest };
  if ("process" in from) return walk.send(walk.hostOf(from.process), packet);
  const { host, link, etherSource = "" } = from;
  return walk.receive(walk.hostOf(host), { ...packet, iif: link, etherSource });
}

const NO_PACKET: Omit<Packet, "source" | "destination" | "protocol" | "port"> = {
  iif: "",
  oif: "",
  nextHop: "",
  etherSource: "",
  priority: 0,
  mark: 0,
  zone: 0,
  direction: "original",
  isDNATed: false,
  isSNATed: false,
};

type Chance = Pick<Surroundings, "pick" | "isForCanary">;

class PacketWalk {
  readonly #hosts: readonly TracedHost[];
  readonly #chance: Chance;
  readonly #others: readonly MeshNode[];
  readonly #steps: string[] = [];
  #hops = 0;

  constructor(hosts: readonly TracedHost[], chance: Chance, others: readonly MeshNode[]) {
    this.#hosts = hosts;
    this.#chance = chance;
    this.#others = others;
  }

  hostOf(nodeID: string): TracedHost {
    const host = this.#hosts.find((one) => one.node.nodeID === nodeID);
    assert(host !== undefined, `no host ${nodeID}`);
    return host;
  }

  /** A packet from a local process. */
  send(host: TracedHost, packet: Packet): Trace {
    // Output hooks see the link from before DNAT, which is lo for a local address.
    const local = isLocal(host, packet.destination);
    packet.oif = local ? "lo" : (routeOf(host, packet)?.device ?? UPLINK);
    const verdict = this.#hook(host, "output", packet);
    if (verdict !== "accept") return this.#end(stopped(host, verdict, "output"));
    return this.#route(host, packet);
  }

  receive(host: TracedHost, packet: Packet): Trace {
    assert(this.#hops++ < HOPS_MAX, `the packet goes round: ${this.#steps.join("; ")}`);
    const verdict = this.#hook(host, "prerouting", packet);
    if (verdict !== "accept") return this.#end(stopped(host, verdict, "prerouting"));
    if (packet.zone !== 0) {
      this.#say(host, `conntrack zone ${packet.zone}, by the sender's MAC ${packet.etherSource}`);
    }
    return this.#route(host, packet);
  }

  #route(host: TracedHost, packet: Packet): Trace {
    if (isLocal(host, packet.destination)) return this.#deliver(host, packet);
    const route = routeOf(host, packet);
    packet.oif = route?.device ?? UPLINK;
    packet.nextHop = route?.via ?? packet.destination;
    const hooks: Hook[] = packet.iif === "" ? ["postrouting"] : ["forward", "postrouting"];
    for (const hook of hooks) {
      const verdict = this.#hook(host, hook, packet);
      if (verdict !== "accept") return this.#end(stopped(host, verdict, hook));
    }
    if (packet.oif === LINK) return this.#throughTunnel(host, packet);
    if (packet.oif.startsWith(TASK_LINK_PREFIX)) return this.#toTask(host, packet);
    return this.#end({ kind: "gone", at: host.node.nodeID, source: packet.source });
  }

  #deliver(host: TracedHost, packet: Packet): Trace {
    const verdict = this.#hook(host, "input", packet);
    if (verdict !== "accept") return this.#end(stopped(host, verdict, "input"));
    const at = host.node.nodeID;
    // The rules accept these packets, and the kernel refuses them, because the keeper does not listen.
    const key = `${packet.protocol} . ${packet.port}`;
    const isRefused = packet.protocol === "sctp" && isReserved(host, key);
    return this.#end({ kind: isRefused ? "refused" : "process", at });
  }

  #throughTunnel(host: TracedHost, packet: Packet): Trace {
    const next = this.#nextNode(host, packet);
    if (next === undefined)
      return this.#end({ kind: "dropped", at: host.node.nodeID, in: "postrouting" });
    this.#say(host, `to ${next.nodeID} by ${LINK}`);
    const arriving = {
      ...packet,
      iif: LINK,
      oif: "",
      mark: 0,
      zone: 0,
      isDNATed: false,
      isSNATed: false,
    };
    const etherSource = macOf(host.node.overlayAddress);
    const known = this.#hosts.find(({ node }) => node === next);
    if (known !== undefined) return this.receive(known, { ...arriving, etherSource });
    const { source, destination, protocol, port } = packet;
    const from = { host: next.nodeID, link: LINK, etherSource };
    const packetThere: Probe = { from, source, destination, protocol, port };
    return this.#end({
      kind: "tunnel",
      at: host.node.nodeID,
      to: next.nodeID,
      packet: packetThere,
    });
  }

  /** Follows the next hop through the neighbour table and the tunnel's forwarding entries. */
  #nextNode(host: TracedHost, packet: Packet): MeshNode | undefined {
    const { fdb, neighbours } = host.state.network;
    const mac = neighbours.get(packet.nextHop) ?? "";
    const underlay = fdb.get(mac);
    const members = [...this.#hosts.map(({ node }) => node), ...this.#others];
    // A host that has joined again has the address of its former node, but another MAC.
    return members.find(
      (one) => tunnelAddressOf(one) === underlay && macOf(one.overlayAddress) === mac,
    );
  }

  #toTask(host: TracedHost, packet: Packet): Trace {
    const to = withPort(packet.destination, packet.port);
    this.#say(host, `to task ${to} by ${packet.oif}, from ${packet.source}`);
    const replyThrough = this.#replyThrough(host, packet);
    return this.#end({
      kind: "task",
      at: host.node.nodeID,
      to,
      seenAs: packet.source,
      replyThrough,
    });
  }

  #replyThrough(host: TracedHost, request: Packet): string {
    const reply: Packet = {
      ...request,
      iif: request.oif,
      oif: "",
      mark: 0,
      direction: "reply",
      source: request.destination,
      destination: request.source,
    };
    this.#hook(host, "prerouting", reply);
    const route = isLocal(host, reply.destination) ? undefined : routeOf(host, reply);
    if (route?.device !== LINK) return host.node.nodeID;
    reply.nextHop = route.via ?? reply.destination;
    const { mark } = reply;
    const through = this.#nextNode(host, reply)?.nodeID ?? "nobody";
    this.#say(host, `its reply is marked ${hex(mark)} and goes back to ${through} by ${LINK}`);
    return through;
  }

  #hook(host: TracedHost, hook: Hook, packet: Packet): Verdict {
    const { destination, source } = packet;
    const verdict = runHook(host.state.ruleset, hook, packet, this.#around(host));
    if (packet.destination !== destination) {
      this.#say(host, `forwarded to ${withPort(packet.destination, packet.port)}`);
    }
    if (packet.source !== source) this.#say(host, `from ${packet.source} instead of ${source}`);
    return verdict;
  }

  #around(host: TracedHost): Surroundings {
    return {
      isLocal: (address) => isLocal(host, address),
      masqueradeAs: () => host.node.underlayAddress,
      ...this.#chance,
    };
  }

  #say(host: TracedHost, what: string): void {
    this.#steps.push(`${host.node.nodeID}: ${what}`);
  }

  #end(outcome: Outcome): Trace {
    return { steps: this.#steps, outcome };
  }
}

function stopped(host: TracedHost, verdict: Verdict, hook: Hook): Outcome {
  const at = host.node.nodeID;
  return verdict === "reject" ? { kind: "refused", at } : { kind: "dropped", at, in: hook };
}

function isReserved({ state }: TracedHost, port: string): boolean {
  return state.ruleset.get(TABLE)?.sets.get("reserved_ports")?.elements.has(port) === true;
}

function isLocal({ node, state }: TracedHost, address: string): boolean {
  if (address.startsWith("127.") || address === "::1") return true;
  const own = [...state.network.addresses.keys()].map((key) => key.split(/[ /]/)[1]);
  const known = [node.underlayAddress, tunnelAddressOf(node), ...node.addresses];
  return [...known, ...own].includes(address);
}

/** A reply table's route for marked packets, else the main table's. Undefined if the host's own routes apply. */
function routeOf(host: TracedHost, packet: Packet): Route | undefined {
  const { rules, routes } = host.state.network;
  const isIPv6 = isOfIPv6(packet.destination);
  for (const { mark, mask, table, from } of rules.values()) {
    // A rule without a table only lets packets skip the nodes' rules, so it chooses no route.
    if (table === NO_TABLE) continue;
    if ((packet.mark & mask) >>> 0 !== mark || !isWithin(packet.source, from)) continue;
    return routes.get(`${table} ${isIPv6 ? "::/0" : "default"}`);
  }
  return routes.get(packet.destination) ?? subnetRoute(routes.values(), packet);
}

/** The route for all other addresses of the mesh. */
function subnetRoute(routes: Iterable<Route>, { destination }: Packet): Route | undefined {
  return [...routes].find(
    (route) => route.table === "main" && isWithin(destination, route.destination),
  );
}
