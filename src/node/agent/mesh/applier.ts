/**
 * Applies the mesh to this node: sets the kernel's rules, has the keeper reserve the ports, publishes the names, and
 * sets the fact `applied`. One pass runs at a time. A change during a pass causes one more.
 */

import { isDeepStrictEqual } from "node:util";
import type { Clock } from "../../../base/clock.ts";
import { present } from "../../../base/data/defined.ts";
import { messageOf } from "../../../base/errors.ts";
import { Reconciler } from "../../../base/lifecycle.ts";
import type { Logger } from "../../../base/logger.ts";
import { PROBE_PORT } from "../../../base/net/endpoint-probe.ts";
import { MTU_ETHERNET } from "../../../shared/cluster/networks/network-constants.ts";
import type { PortProblem } from "../../../shared/cluster/objects.ts";
import type { Mesh } from "../../../shared/mesh/mesh.ts";
import type {
  HostPort,
  InterfaceAddresses,
  KernelQueries,
  MeshView,
  NodeNAT,
} from "../../datapath/index.ts";
import { type KeeperEndpoint, type PortRequest, reservationKey } from "../../keeper/protocol.ts";
import type { FactsOf } from "../facts.ts";
import { type KeeperLink, reservedKeys } from "../keeper-link.ts";
import type { TunnelEncryption } from "../node-encryption.ts";
import { AnnouncedIPv6 } from "./announced-ipv6.ts";
import { type NameSet, networkNames, type ZoneInit, zoneNames } from "./answered-names.ts";
import { AwaitedServices } from "./awaited-services.ts";
import { correctedMesh, overridesIn } from "./corrected-mesh.ts";
import { goneEndpoints, meshView, portsWithoutAddress } from "./datapath-view.ts";
import { LeavingVirtualIPs } from "./leaving-virtual-ips.ts";
import type { NodePorts } from "./node-ports.ts";
import { PortHandover } from "./port-handover.ts";

/** A failed pass is repeated after this. Its usual causes, a restarted keeper or a locked table, last moments. */
const RETRY_MS = 500;

/**
 * After this many failures in a row, the node reports that the mesh is not applied. Most failures end sooner by
 * themselves.
 */
const FAILURES_TOLERATED = 10;

/** The datapath's findings about the host. */
export interface MeshApplied {
  /** Whether the mesh has IPv6 on this host. */
  readonly ipv6: boolean;
  /** The smallest MTU of the routes to the other nodes. */
  readonly uplinkMTU?: number;
  /** Addresses of the interfaces to which services limit their ports. */
  readonly interfaces?: InterfaceAddresses;
  /** Rules that this host refuses and the mesh works without, each as a sentence. */
  readonly refused?: readonly string[];
}

/** The kernel of this node. */
export interface MeshDatapath {
  /** Resolves when the kernel has all of the view. */
  apply(view: MeshView): Promise<MeshApplied>;
  readonly queries: Pick<KernelQueries, keyof KernelQueries>;
  /** Compares the kernel with the last view and repairs differences. */
  audit(): Promise<unknown>;
  /** Addresses of the view's local tasks whose link is missing. */
  lostAddresses(): Promise<readonly string[]>;
  /** Calls back when those may have changed. */
  watchLinks(onChange: () => void): void;
  /** Changes when a link or an address of the host may have changed. Absent if that is not known. */
  readonly linkEvents?: number;
  /** Calls back when the host differs from the result of the last `apply`. */
  watchHost?(onChange: () => void): void;
  /** Without it this node cannot take part in encrypted networks. */
  readonly encryption?: TunnelEncryption;
}

export interface MeshApplierComponents {
  readonly facts: FactsOf<"MeshApplier">;
  readonly nodeID: string;
  readonly clock: Clock;
  readonly datapath: MeshDatapath;
  readonly link: KeeperLink;
  readonly ports: NodePorts;
  /** TCP ports that processes of this host listen on. Undefined if they cannot be read. */
  readonly listening: () => Promise<ReadonlySet<number> | undefined>;
  readonly zone: ZoneInit;
  readonly log: Logger;
  /**
   * The networks and interfaces at whose addresses published ports answer, unless a service names others. Empty for all
   * addresses.
   */
  readonly publishDefault: readonly string[];
  readonly nat?: NodeNAT | undefined;
}

export class MeshApplier {
  readonly #components: MeshApplierComponents;
  readonly #loop: Reconciler;
  readonly #leaving: LeavingVirtualIPs;
  readonly #handover: PortHandover;
  readonly #announcedIPv6 = new AnnouncedIPv6();
  readonly #awaited: AwaitedServices;
  /** Ports whose service limits them to interfaces that this host does not have. */
  #withoutAddress: readonly PortProblem[] = [];
  /** Failed attempts to apply the mesh since the last success. */
  #failures = 0;
  /** Local tasks' ports in the last pass. */
  #hostPorts: readonly HostPort[] = [];
  /** The keeper's endpoints that have a link. */
  #joined: readonly KeeperEndpoint[] | undefined;
  #hasHadSession = false;

  constructor(components: MeshApplierComponents) {
    const { facts, clock, datapath, log } = components;
    this.#components = components;
    this.#leaving = new LeavingVirtualIPs(clock, () => this.markDirty());
    this.#awaited = new AwaitedServices(clock, () => this.markDirty());
    this.#handover = new PortHandover(clock, () => this.markDirty());
    datapath.watchHost?.(() => this.markDirty());
    this.#loop = new Reconciler({
      pass: () => this.#pass(),
      onError: (error) => log.warn("the mesh is not applied", { error }),
      retryMs: RETRY_MS,
    });
    const sources = ["mesh", "announced", "silent", "portResults", "claims"] as const;
    facts.watch([...sources, "tunnelBroken", "proxyPorts"], () => this.markDirty());
    facts.watch(["endpoints"], () => {
      // The Engine creates an endpoint before it joins it, and deletes it after it has left. Neither changes the mesh.
      const joined = facts.now.endpoints?.filter(({ state }) => state === "joined");
      if (!isDeepStrictEqual(joined, this.#joined)) this.markDirty();
      this.#joined = joined;
    });
    facts.watch(["tasks"], () => {
      if (!isDeepStrictEqual(components.ports.hostPorts(), this.#hostPorts)) this.markDirty();
    });
    facts.watch(["assigned"], () => {
      if (this.#hasHadSession || !facts.now.assigned.isCurrent) return;
      this.#hasHadSession = true;
      this.markDirty();
    });
    facts.watch(["engineContact"], () => {
      if (facts.now.engineContact.state === "answers") void this.#audit();
    });
  }

  #onFailure(error: unknown): never {
    this.#failures += 1;
    if (this.#failures >= FAILURES_TOLERATED) {
      this.#setKernelProblems([`the mesh is not applied: ${messageOf(error)}`]);
    }
    throw error;
  }

  #setKernelProblems(problems: readonly string[]): void {
    const { facts } = this.#components;
    if (!isDeepStrictEqual(problems, facts.now.kernelProblems))
      facts.set("kernelProblems", problems);
  }

  async stop(): Promise<void> {
    await this.#loop.stop();
    this.#leaving.stop();
    this.#awaited.stop();
    this.#handover.stop();
  }

  markDirty(): void {
    this.#loop.markDirty();
  }

  /** Resolves when the kernel has all changes until now, or a pass has failed. */
  idle(): Promise<void> {
    return this.#loop.idle();
  }

  async #pass(): Promise<void> {
    const { facts, link, ports } = this.#components;
    if (facts.now.mesh === undefined || facts.now.endpoints === undefined) return;
    const isProbePortPublished = ports.wanted().some(isProbePort);
    if (isProbePortPublished) await link.answerProbes(undefined);
    // The kernel gets the rules of new ports first. The keeper listens on a reserved port and would accept clients itself.
    const free = await this.#freePorts();
    if (free.length > 0 && !(await this.#apply(free))) return;
    // Without the keeper, the mesh continues with the ports that are reserved. The pass fails at its end and is repeated.
    const { portResults } = facts.now;
    const [reserved] = await Promise.allSettled([ports.reserve()]);
    // The new reservations have caused another pass, which does the rest.
    if (free.length > 0 && facts.now.portResults !== portResults) return;
    this.#setProblems();
    const applied = ports.wanted();
    if (!(await this.#apply())) return;
    if (reserved.status === "rejected") throw reserved.reason;
    await ports.settle(applied);
    if (!isProbePortPublished) await this.#answerProbes();
  }

  /** After a boot the managers have to learn first that the tasks have ended: see `hasResumed`. */
  async #answerProbes(): Promise<void> {
    const { facts, link } = this.#components;
    if (this.#hasHadSession || (this.#joined?.length ?? 0) > 0)
      await link.answerProbes(facts.now.applied?.view.self.overlayAddress);
  }

  /** Keys of new TCP ports that no process of the host has. */
  async #freePorts(): Promise<readonly string[]> {
    const { facts, ports, listening } = this.#components;
    const isNew = (port: PortRequest) => !facts.now.portResults.has(reservationKey(port));
    const wanted = ports.wanted().filter((port) => port.protocol === "tcp" && isNew(port));
    const taken = wanted.length === 0 ? undefined : await listening();
    if (taken === undefined) return [];
    return wanted.filter(({ port }) => !taken.has(port)).map(reservationKey);
  }

  /** Resolves with false if this node is not in the mesh. `free`: ports that get rules before they are reserved. */
  async #apply(free: readonly string[] = []): Promise<boolean> {
    const { nodeID, facts, link, ports, datapath, publishDefault, nat } = this.#components;
    const { mesh, endpoints = [], portResults, tunnelBroken } = facts.now;
    if (mesh === undefined) return false;
    const overrides = overridesIn(facts.now);
    const announced = this.#announcedIPv6.keep(correctedMesh(mesh, overrides), overrides);
    const corrected = this.#awaited.mark(announced, mesh, overrides);
    const reserved = reservedKeys(portResults);
    const early = [...free, ...ports.renumbered()];
    this.#hostPorts = ports.hostPorts();
    const view = meshView({
      nodeID,
      mesh: corrected,
      hostPorts: this.#hostPorts,
      endpoints,
      reservedPorts: early.length === 0 ? reserved : new Set([...reserved, ...early]),
      reservesTooWidely: ports.reservesTooWidely(),
      publishDefault,
      tunnelBroken,
      nat,
    });
    if (view === undefined) return false;
    facts.set("gone", [...goneEndpoints({ nodeID, mesh, endpoints })]);
    const networks = this.#leaving.networks(view.networks);
    const handedOver = this.#handover.portsIn(view, facts.now.proxyPorts);
    const applied = await datapath
      .apply({ ...view, networks, ...present({ handedOver }) })
      .catch((error: unknown) => this.#onFailure(error));
    const { ipv6, uplinkMTU = MTU_ETHERNET, interfaces = new Map(), refused = [] } = applied;
    this.#failures = 0;
    this.#setKernelProblems(refused);
    facts.set("ipv6", ipv6);
    facts.set("uplinkMTU", uplinkMTU);
    this.#withoutAddress = portsWithoutAddress(view, interfaces);
    this.#setProblems();
    // Names follow the rules, so that each name resolves to an address that answers. The confirmation follows the
    // names, because managers stop a draining task when no node forwards to it any more.
    const [named] = await Promise.allSettled([
      link.publishNames(() => this.#names(corrected, view)),
    ]);
    facts.set("reachable", new Set(view.localLinks.map(({ address }) => address)));
    facts.set("applied", { revision: view.revision, mesh, view });
    // A keeper that is away answers no names either. The next pass publishes them.
    if (named.status === "rejected") throw named.reason;
    await link.confirmEndpoints(endpoints);
    return true;
  }

  /** An Engine that starts writes its firewall's chains again. Weft's rules in them may be gone or in the wrong order. */
  async #audit(): Promise<void> {
    const { datapath, log } = this.#components;
    try {
      await datapath.audit();
    } catch (error) {
      log.warn("the kernel cannot be compared with the mesh", { error });
    }
  }

  #names(mesh: Mesh, view: MeshView): readonly NameSet[] {
    return [...view.networks.map(networkNames), zoneNames(mesh, this.#components.zone)];
  }

  #setProblems(): void {
    const { facts, ports } = this.#components;
    const problems = [...ports.problems(), ...this.#withoutAddress];
    if (isDeepStrictEqual(problems, facts.now.portProblems)) return;
    facts.set("portProblems", problems);
  }
}

function isProbePort({ protocol, port }: PortRequest): boolean {
  return protocol === "tcp" && port === PROBE_PORT;
}
