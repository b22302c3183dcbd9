/** This host's properties for the desired state, and problems of the host that Weft cannot repair. */

import { defined } from "../../../base/data/defined.ts";
import { SystemError } from "../../../base/errors.ts";
import type { Logger } from "../../../base/logger.ts";
import { isLink } from "../../../kernel/routes/links.ts";
import type { NetworkEvent } from "../../../kernel/routes/network-events.ts";
import { readSysctl } from "../../../kernel/system/sysctl.ts";
import { IPV6_MTU_MIN } from "../../../shared/mesh/ipv6.ts";
import { LINK, vxlanOverhead } from "../../../shared/mesh/kernel-names.ts";
import { tunnelAddressOf } from "../../../shared/mesh/mesh.ts";
import { meshMTU } from "../desired/desired-network.ts";
import { encryptionOverhead } from "../desired/encrypted-underlay.ts";
import type { HostFacts } from "../desired/host-facts.ts";
import {
  SYSCTL_COUNT_FLOWS,
  SYSCTL_FILTER_ALL,
  SYSCTL_IP_FORWARD,
  SYSCTL_LIBERAL,
  SYSCTL_SCTP_CLOSED,
} from "../desired/host-facts.ts";
import { type MeshView } from "../desired/mesh-view.ts";
import type { NetworkState, VxlanLink } from "../desired/network-state.ts";
import { REPLY_RULE_PRIORITY } from "../desired/reply-routes.ts";
import type { HostFirewalls } from "../firewalls/host-firewalls.ts";
import { addressBehindNAT } from "./local-address.ts";
import { readProxyUID } from "./proxy-user.ts";
import type { NetworkReading } from "./read-network.ts";
import type { HostSettings } from "./settings.ts";
import { UplinkMTU } from "./uplink-mtu.ts";

const FORWARDING_WAITS =
  "IPv4 forwarding is left off until the Docker Engine is up: then the Engine turns it on and drops what is not meant to be forwarded";

const NO_IPV6 =
  "the mesh has no IPv6 on this host: it is turned off (net.ipv6.conf.all.disable_ipv6), or the tunnel's MTU is below IPv6's 1280 bytes; IPv6 clients are relayed to IPv4 and are seen as this node";

export interface HostComponents {
  readonly settings: HostSettings;
  readonly firewalls: HostFirewalls;
  readonly log: Logger;
  /** Whether IPv4 forwarding may be turned on. */
  readonly mayForward: () => boolean;
  /** Whether established connections are forwarded past the rules if the kernel can do it. */
  readonly isOffloading: boolean;
  /** Whether a reader exists for packets that rules log. */
  readonly keepsUnanswered: boolean;
  /** Whether the Engine does not control forwarding, as with nftables. */
  readonly isForwardingLeft: () => boolean;
}

/** The part of the state that concerns the host's other links. */
type HostReading = Pick<
  NetworkReading,
  | "owners"
  | "addresses"
  | "outer"
  | "bridges"
  | "innerBridges"
  | "markRules"
  | "mayJump"
  | "replyPriority"
  | "taskMTUs"
>;

export class Host {
  readonly #components: HostComponents;
  readonly #uplinkMTU = new UplinkMTU();
  #read: HostReading = {
    owners: new Map(),
    addresses: new Map(),
    outer: new Set(),
    bridges: new Set(),
    innerBridges: new Set(),
    markRules: [],
    mayJump: false,
    replyPriority: REPLY_RULE_PRIORITY,
    taskMTUs: new Map(),
  };
  #hostProblems: readonly string[] = [];

  constructor(components: HostComponents) {
    this.#components = components;
  }

  /** Sets the links that were read back. */
  update(reading: HostReading): void {
    this.#read = reading;
  }

  /** Links by which clients may arrive. */
  get outer(): ReadonlySet<string> {
    return this.#read.outer;
  }

  get bridges(): ReadonlySet<string> {
    return this.#read.bridges;
  }

  /** Priorities of the host's routing rules that depend on a packet's mark. */
  get markRules(): readonly number[] {
    return this.#read.markRules;
  }

  /** The smallest MTU of those tasks' links that were read back and still exist. A newer link has the tunnel's MTU. */
  taskMTU({ links }: HostFacts): number {
    return Math.min(
      ...[...this.#read.taskMTUs].flatMap(([link, mtu]) => (links.has(link) ? mtu : [])),
    );
  }

  /** The addresses of those interfaces that exist. */
  addressesOf(names: ReadonlySet<string>): HostFacts["interfaces"] {
    return new Map([...this.#read.addresses].filter(([name]) => names.has(name)));
  }

  /** The link with this address. Undefined if none has it. */
  linkWith(address: string): string | undefined {
    return this.#read.owners.get(address)?.link;
  }

  /** Whether the events have given the routes to the peers another MTU than this one. */
  isOtherMTU(events: readonly NetworkEvent[], uplinkMTU: number): boolean {
    return (this.#uplinkMTU.measureAfter(events, this.#read) ?? uplinkMTU) !== uplinkMTU;
  }

  /**
   * If the tunnel's address is missing for a while, as with a new lease, the last known MTU is used. `published`:
   * interfaces that the view names.
   */
  async facts(
    view: MeshView,
    network: NetworkState,
    links: ReadonlySet<string>,
    published: ReadonlySet<string>,
  ): Promise<HostFacts> {
    const { settings, firewalls, mayForward, isOffloading, keepsUnanswered, isForwardingLeft } =
      this.#components;
    const { owners, innerBridges, mayJump, replyPriority } = this.#read;
    const tunnel = network.links.get(LINK);
    const localAddress = await addressBehindNAT(view, (one) => owners.has(one));
    const address = localAddress ?? tunnelAddressOf(view.self);
    const destinations = view.peers.map(tunnelAddressOf);
    const question = { source: address, destinations, port: view.dataPathPort };
    const uplinkMTU =
      this.#uplinkMTU.measure(question, this.#read) ?? (tunnel && outerMTU(tunnel, address));
    if (uplinkMTU === undefined) throw new SystemError(noOwner(view));
    const hasIPv6 = view.subnet6 !== undefined;
    const { isEnabled, ...ipv6 } = await settings.readIPv6(isLink, hasIPv6, innerBridges);
    // The tunnel's own MTU is about to follow the uplink's.
    const others = [...owners.values()].filter(({ link }) => link !== LINK);
    return {
      ...defined({ localAddress }),
      proxyUID: await readProxyUID(),
      uplinkMTU,
      narrowestMTU: Math.min(uplinkMTU, ...others.map(({ mtu }) => mtu)),
      links,
      filtersPaths: readSysctl(SYSCTL_FILTER_ALL) !== "0",
      // Forwarding that is on already needs no permission.
      forwarding: mayForward() || readSysctl(SYSCTL_IP_FORWARD) === "1",
      canCount: readSysctl(SYSCTL_COUNT_FLOWS) !== undefined,
      knowsSCTP: readSysctl(SYSCTL_SCTP_CLOSED) !== undefined,
      isOffloading: isOffloading && readSysctl(SYSCTL_LIBERAL) !== undefined,
      keepsUnanswered,
      ipv6: isEnabled && meshMTU(view, uplinkMTU) >= IPV6_MTU_MIN,
      ...ipv6,
      isOurForwarding4: isForwardingLeft() && (await settings.isOurForwarding4()),
      innerBridges: [...innerBridges].sort(),
      mayJump,
      replyPriority,
      filtersPaths6: firewalls.filtersPaths6,
      dropsInput6: firewalls.dropsInput6,
      interfaces: this.addressesOf(published),
    };
  }

  /** Problems of the mesh and of single tasks on this host, each as a sentence. */
  problems(view: MeshView, facts: HostFacts): string[] {
    const absent = view.localLinks.filter((local) => !facts.links.has(local.link));
    return [
      ...absent.map((local) => `link ${local.link} of task address ${local.address} is not there`),
      ...this.reportHostProblems(view, facts),
    ];
  }

  /** Problems of the whole mesh on this host. Logs each when it begins and when it ends. */
  reportHostProblems(view: MeshView, facts: HostFacts): readonly string[] {
    const { firewalls, log, mayForward } = this.#components;
    const address = facts.localAddress ?? tunnelAddressOf(view.self);
    const hostProblems = [
      ...(this.#read.owners.has(address) ? [] : [noOwner(view)]),
      ...(facts.forwarding ? [] : [FORWARDING_WAITS]),
      ...(facts.ipv6 || view.subnet6 === undefined ? [] : [NO_IPV6]),
      // An Engine that is starting first sets the policy to DROP, and makes its chain a moment later.
      ...(mayForward() ? firewalls.problems() : []),
    ];
    for (const problem of hostProblems) {
      if (!this.#hostProblems.includes(problem)) {
        log.warn("a problem of this host affects the mesh", { problem });
      }
    }
    for (const problem of this.#hostProblems) {
      if (!hostProblems.includes(problem))
        log.info("a problem of this host is solved", { problem });
    }
    this.#hostProblems = hostProblems;
    return hostProblems;
  }
}

/** The uplink's MTU for which the tunnel was made. */
function outerMTU({ mtu, encrypted }: VxlanLink, address: string): number {
  return mtu + vxlanOverhead(address) + (encrypted === true ? encryptionOverhead(address) : 0);
}

function noOwner(view: MeshView): string {
  const route = view.nat === undefined ? "" : ", and the host has no route to it";
  return `no link of this host has ${tunnelAddressOf(view.self)}, which is this node's address for its peers${route}`;
}
