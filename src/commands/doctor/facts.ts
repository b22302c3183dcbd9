/** The facts about a host. probe.ts collects them, checks.ts judges them. */

import type { DiskSpace } from "../../base/disk/disk-space.ts";
import type { Crash } from "../../kernel/system/crash-report.ts";
import type { OverlaySubnet } from "../../shared/cluster/networks/hidden-routes.ts";
import type { ManagerWarning } from "../../shared/cluster/nodes/manager-warning.ts";
import type { HostProblem } from "../../shared/cluster/objects/host-problem.ts";
import type { LimitFacts } from "./probe-limits.ts";
import type { ProxyFacts } from "./probe-proxy.ts";

/** The result of applying a small mesh on this host. */
export interface KernelFacts {
  /** Why the mesh does not work, or only in part. */
  readonly problems: readonly string[];
  /** The effects of refused rules that the mesh hardly misses. */
  readonly minorEffects: readonly string[];
  /** Why the eBPF programs cannot be loaded. */
  readonly offloadProblem: string | undefined;
}

export interface EngineFacts {
  readonly version: string;
  /** The state of the Engine's own swarm mode, which must be off. */
  readonly swarm: string;
  /** Whether that swarm has no other node, and no service, secret or config. */
  readonly isSwarmEmpty?: boolean;
  /** Whether its rules are in nftables' own tables. Absent for iptables. */
  readonly usesNftables?: boolean;
  /** Its answer to `GET /info`, which has its settings. */
  readonly info?: unknown;
  /** The file system of its data. */
  readonly disks?: readonly DiskSpace[];
}

export interface MemberFacts {
  /** The node's state as `docker info` has it: active, inactive, pending, error, locked. */
  readonly state: string;
  readonly isManager: boolean;
  readonly error: string;
  readonly warnings?: readonly ManagerWarning[];
  /** The address at which other nodes reach this one. */
  readonly address?: string;
  /** The managers' addresses, as "192.168.99.100:2377". */
  readonly managers: readonly string[];
}

export interface PortFacts {
  /** As "port 22/tcp". */
  readonly ports: string;
  readonly reason: string;
}

export interface ManagerFacts {
  readonly addr: string;
  /** Why it could not be reached; absent when it answered. */
  readonly error?: string;
  /** The manager's clock minus this host's, in milliseconds. */
  readonly skewMs?: number;
}

/** The gossip of this node, as its daemon reports it. */
export interface GossipFacts {
  /** Why the node does not take part in gossip; empty when it does. */
  readonly problem: string;
  /** The daemon's kinds, and "dead" for a host on which no member answers. */
  readonly peerProblems: readonly { readonly kind: string; readonly host: string }[];
}

/** A node as its managers report it. */
export interface NodeFacts {
  readonly hostname: string;
  readonly state: string;
  /** The node's problem; empty without one. */
  readonly message: string;
  readonly isManager: boolean;
}

export interface PeerFacts {
  readonly underlay: string;
  readonly overlay: string;
  /** Which pings were answered: small and full-size ones, on the underlay and through the tunnel. */
  readonly underlayFull: boolean;
  readonly underlaySmall: boolean;
  readonly small: boolean;
  readonly full: boolean;
  /** The percentage of small pings through the tunnel without an answer. */
  readonly lostPercent: number;
}

/** The results of TCP connections to a peer. */
export interface WayFacts {
  readonly underlay: string;
  /** How far the connections get. `host`: the probes get an answer, and the question does not reach the keeper. */
  readonly reached: "nothing" | "host" | "keeper";
  /** The ports at which this host's proxy accepts connections, and the other's does not. */
  readonly closedPorts: readonly number[];
}

/** The mesh in the kernel of this host. */
export interface MeshFacts {
  /** The subnets, one for each address family. The kernel has them only on hosts with tasks. */
  readonly subnets: readonly string[];
  /** The source address of the tunnel's packets. */
  readonly local: string;
  /** The addresses on the host's links. */
  readonly addresses: readonly string[];
  readonly tunnelMTU: number;
  /** The tunnel's UDP port, which `docker swarm init --data-path-port` sets. */
  readonly tunnelPort: number;
  /** The smallest MTU of the routes to the peers. Undefined when no link of the host has that source address. */
  readonly uplinkMTU: number | undefined;
  readonly tunnelUp: boolean;
  /** Whether the ingress network is encrypted. */
  readonly isEncrypted: boolean;
  /** Addresses whose WireGuard messages arrive from another source port than the one that they were sent from. */
  readonly changedPortSenders: readonly string[];
  readonly hasTable: boolean;
  /** Published ports, as "8080/tcp", that are limited to addresses which this host does not have. */
  readonly placeless: readonly string[];
  readonly peers: readonly PeerFacts[];
}

/** The state of `weft snapshot`, as a manager reports it. */
export interface SnapshotFacts {
  readonly isEnabled: boolean;
  /** The number of volumes that a snapshot would take. */
  readonly volumes: number;
  /** The result of the last snapshot. Undefined before the first snapshot. */
  readonly last: { readonly problems: readonly string[] } | undefined;
  readonly hasRestic: boolean;
}

export interface EncryptionFacts {
  /** Why this node cannot encrypt; empty if it can. */
  readonly problem: string;
  /** Addresses of reachable nodes that have a key and do not answer with it. */
  readonly silent: readonly string[];
  /** Addresses of reachable nodes that have no key in common with this one. */
  readonly keyless: readonly string[];
}

export interface HostFacts {
  readonly isRoot: boolean;
  readonly release: string;
  /** The result of the kernel's test. Undefined without root. */
  readonly kernel: KernelFacts | undefined;
  /** The Engine's usual socket, and the API that answers there. */
  readonly socket: { readonly path: string; readonly api: "cluster" | "engine" };
  readonly missingTools: readonly string[];
  /** Whether packages come from dnf, and not from apt. */
  readonly usesDnf: boolean;
  readonly canPing: boolean;
  /** Whether the clock is synchronized; undefined without systemd. */
  readonly isClockKept: boolean | undefined;
  /** Entries of conntrack's table and its size; undefined without conntrack. */
  readonly connections: { readonly count: number; readonly max: number } | undefined;
  readonly limits?: readonly LimitFacts[];
  readonly crashes?: readonly Crash[];
  readonly forwarding: boolean;
  readonly hasDefaultRoute: boolean;
  readonly hostRoutes: readonly string[];
  /** The host's addresses, without loopback and Weft's own. */
  readonly hostAddresses: readonly string[];
  /** The subnets of the overlay networks. A worker knows only the networks of its own containers. */
  readonly overlaySubnets?: readonly OverlaySubnet[];
  /** Weft's own ports that a process uses, as "2377/tcp". */
  readonly takenPorts: readonly string[];
  /** The facts about the Docker Engine. Undefined when the Engine does not answer. */
  readonly engine: EngineFacts | undefined;
  /** The facts about this node. Undefined when no daemon answers. */
  readonly member: MemberFacts | undefined;
  /** The published ports that the keeper could not reserve; undefined when no keeper answers. */
  readonly conflictingPorts: readonly PortFacts[] | undefined;
  /** The keeper belongs to a release that this one does not take over. */
  readonly hasOldKeeper?: true;
  /** Published SCTP ports, as "3868/sctp", if this host's kernel has no SCTP. */
  readonly unservedPorts: readonly string[];
  readonly managers: readonly ManagerFacts[];
  /** Why this host has no suitable etcd program, with the fix; empty when it has one. */
  readonly etcdProblem: string;
  /** Whether --etcd names a program. */
  readonly isEtcdNamed: boolean;
  /** The cluster's nodes, on a manager. */
  readonly nodes: readonly NodeFacts[];
  /** On a manager: the networks that are unencrypted between public addresses, and the steps that encrypt them. */
  readonly exposure?: { readonly problem: string; readonly fix: string } | undefined;
  /** The state of the snapshots, on a manager. */
  readonly snapshots?: SnapshotFacts | undefined;
  readonly mesh: MeshFacts | undefined;
  /** The results of TCP connections to each of the mesh's peers. */
  readonly ways?: readonly WayFacts[];
  /** The state of the gossip. Undefined on a host that is in no cluster. */
  readonly gossip: GossipFacts | undefined;
  /** The state of the encrypted tunnels. Undefined without encrypted networks. */
  readonly encryption: EncryptionFacts | undefined;
  readonly proxy: ProxyFacts;
  /** Rules of Weft that are missing in firewalls, in plain words. */
  readonly firewallLacks: readonly string[];
  readonly firewallProblems: readonly HostProblem[];
}
