/** Builds the parts of a datapath. Each handles one side of this host's kernel. */

import type { Clock } from "../../../base/clock.ts";
import { systemClock } from "../../../base/clock.ts";
import type { Logger } from "../../../base/logger.ts";
import { Meters } from "../../../base/metrics/meters.ts";
import type { Conntrack } from "../../../kernel/conntrack/conntrack.ts";
import { hostAddresses } from "../../../kernel/conntrack/own-addresses.ts";
import type { HostNft } from "../../../kernel/nft/nft.ts";
import { linkIndexes } from "../../../kernel/routes/links.ts";
import { runTool } from "../../../kernel/system/run.ts";
import type { FlowMeter } from "../conntrack/flow-meter.ts";
import { markLayout } from "../desired/rules/mark.ts";
import { EncryptedTunnels } from "../encryption/encrypted-tunnels.ts";
import { openKeyKernel } from "../encryption/key-kernel.ts";
import { HostFirewalls } from "../firewalls/host-firewalls.ts";
import { Host } from "../host/host.ts";
import { hostNetwork } from "../host/host-network.ts";
import { HostSettings } from "../host/settings.ts";
import { MeshOffload } from "../offload/mesh-offload.ts";
import type { Offload } from "../offload/offload.ts";
import { FastPath } from "../overlay/fast-path.ts";
import { OverlayDatapath } from "../overlay/overlay-datapath.ts";
import { sandboxAccess } from "../overlay/sandbox-access.ts";
import { Sandboxes } from "../overlay/sandboxes.ts";
import type { Unanswered } from "../unanswered/unanswered.ts";
import { KernelExecutor } from "./kernel-executor.ts";
import { KnownState } from "./known-state.ts";
import { OwnTransactions } from "./own-transactions.ts";
import { Turns } from "./turns.ts";
import { UDPFlows } from "./udp-flows.ts";

export interface DatapathComponents {
  readonly log: Logger;
  readonly nft: HostNft;
  readonly conntrack: Conntrack;
  /** Counts the traffic of published ports. Without it there are no counts. */
  readonly flows?: FlowMeter | undefined;
  /** Forwards established connections past the rules. Without it every packet passes the rules. */
  readonly offload?: Offload | undefined;
  /** Keeps packets that clients send while no task serves. Without it clients retransmit on their own. */
  readonly unanswered?: Unanswered | undefined;
  /** The system clock when absent. */
  readonly clock?: Clock;
  readonly meters?: Meters | undefined;
}

export interface DatapathInit {
  /** The lowest of the fifteen mark bits that Weft uses. */
  readonly markShift?: number;
  /** A file that is lost at a reboot. It holds the host's earlier settings, which a reset restores. */
  readonly memoPath?: string;
  /**
   * Whether IPv4 forwarding may be turned on. An Engine that finds forwarding on at its start leaves the FORWARD policy
   * at ACCEPT, and the host would route between all its networks. So the Engine has to start first.
   */
  readonly mayForward?: () => boolean;
  /**
   * Whether the Engine does not control forwarding, as with nftables. If Weft then turns forwarding on, the host
   * forwards only packets of the mesh and of containers.
   */
  readonly isForwardingLeft?: () => boolean;
}

export interface DatapathParts {
  readonly log: Logger;
  readonly clock: Clock;
  readonly meters: Meters;
  readonly nft: HostNft;
  readonly transactions: OwnTransactions;
  readonly flows: FlowMeter | undefined;
  readonly turns: Turns;
  readonly known: KnownState;
  /** The host's settings from before Weft changed them. */
  readonly settings: HostSettings;
  readonly firewalls: HostFirewalls;
  readonly host: Host;
  readonly executor: KernelExecutor;
  readonly udp: UDPFlows;
  readonly offload: MeshOffload;
  readonly overlays: OverlayDatapath;
  readonly sandboxes: Sandboxes;
  /** The tunnels of encrypted networks. */
  readonly encryption: EncryptedTunnels;
}

const DEFAULT_MEMO_PATH = "/run/weft/datapath.json";

export function datapathParts(components: DatapathComponents, init: DatapathInit): DatapathParts {
  const { conntrack, flows, unanswered } = components;
  const transactions = new OwnTransactions(components.nft);
  const { nft } = transactions;
  const log = components.log.child("datapath");
  const clock = components.clock ?? systemClock;
  const meters = components.meters ?? new Meters();
  const keepsUnanswered = unanswered !== undefined;
  const turns = new Turns();
  const mark = markLayout(init.markShift);
  const settings = new HostSettings(init.memoPath ?? DEFAULT_MEMO_PATH);
  const firewalls = new HostFirewalls({ nft, run: runTool, relayedFlag: mark.flag });
  const host = new Host({
    settings,
    firewalls,
    log,
    keepsUnanswered,
    mayForward: init.mayForward ?? (() => true),
    isForwardingLeft: init.isForwardingLeft ?? (() => false),
    isOffloading: components.offload !== undefined,
  });
  const executor = new KernelExecutor({
    log,
    nft,
    network: hostNetwork,
    conntrack,
    flows,
    unanswered,
    settings,
    clock,
    meters,
  });
  const access = sandboxAccess(clock);
  const sandboxes = new Sandboxes({ access, clock, log, keepsUnanswered });
  const fastPath = new FastPath({ log, offload: components.offload, indexesOf: linkIndexes });
  meters.offloadReasons = () => [...(components.offload?.reasons() ?? []), ...fastPath.reasons()];
  const overlays = new OverlayDatapath({
    nft,
    sandboxes,
    fastPath,
    noteChange: () => turns.noteChange(),
  });
  const keys = openKeyKernel(nft, () => parts.known.appliedFacts?.uplinkMTU);
  const parts: DatapathParts = {
    log,
    clock,
    meters,
    nft,
    transactions,
    flows,
    turns,
    settings,
    firewalls,
    host,
    executor,
    overlays,
    sandboxes,
    udp: new UDPFlows({ conntrack, addresses: hostAddresses, clock, turns, log }),
    known: new KnownState(mark),
    offload: new MeshOffload({ offload: components.offload, host, meters }),
    encryption: new EncryptedTunnels({ kernel: keys, clock, log }),
  };
  return parts;
}
