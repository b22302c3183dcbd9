/**
 * Checks whether the tunnel carries small and full-size packets to each peer, with right checksums and without loss. It tests one peer after
 * the other at a slow pace, since it looks for faults of networks and firewalls. A peer has a problem after two failures in
 * a row.
 */

import { type Clock, type Timer } from "../../../base/clock.ts";
import type { Startable } from "../../../base/lifecycle.ts";
import { listLinks } from "../../../kernel/routes/list-network.ts";
import { LOSSY_PERCENT, pingLoss } from "../../../kernel/system/ping-loss.ts";
import { type RunTool, runTool } from "../../../kernel/system/run.ts";
import type { TunnelProblem } from "../../../shared/mesh/gossip-report.ts";
import { LINK } from "../../../shared/mesh/kernel-names.ts";
import type { MeshNode } from "../../../shared/mesh/mesh.ts";
import { checksumsArrive, datagramArrives } from "./datagram-probe.ts";
import { inboundPingByConntrack, type LastInboundPing } from "./last-inbound-ping.ts";

/** The pause between two peers. */
const PEER_INTERVAL_MS = 10_000;
/** The pause before a repeated test, and before the first test of a new peer. */
const AGAIN_MS = 2_000;

/**
 * After a ping of a peer, its packets count as arriving for this long, because the peer may have many others to test.
 */
const INBOUND_MS = 300_000;
/** A ping that arrives within this time after the first loss may have been sent before the fault. */
const FAULT_MS = 1_000;

export interface TunnelWatchComponents {
  readonly clock: Clock;
  /** Members that are not declared dead. */
  readonly peers: () => readonly MeshNode[];
  readonly onChange: () => void;
  readonly run?: RunTool;
  /** The tunnel's MTU. Undefined if there is no tunnel. */
  readonly readMTU?: () => Promise<number | undefined>;
  /** Whether a packet of this length arrives with a right checksum. */
  readonly longest?: (address: string, mtu: number, signal: AbortSignal) => Promise<boolean>;
  /** Whether datagrams to this address arrive with their checksums. Undefined if this cannot be found out. */
  readonly checksums?: (address: string, signal: AbortSignal) => Promise<boolean | undefined>;
  readonly lastInboundPing?: LastInboundPing;
}

interface Seen {
  readonly found: TunnelProblem | undefined;
  /** Equal results in a row, also good ones. */
  readonly times: number;
  /** The time of the first of them. */
  readonly since: number;
  /** The last ping from the peer since then. */
  readonly inboundAt?: number;
}

export class TunnelWatch implements Startable {
  readonly #components: TunnelWatchComponents;
  readonly #seen = new Map<string, Seen>();
  /** A lossy link makes its node seem dead. So these peers are tested even then, until a test finds no loss. */
  readonly #suspects = new Map<string, MeshNode>();
  #last = "";
  #mtu: number | undefined;
  #mustReadMTU = true;
  /** Undefined during a test. */
  #timer: Timer | undefined;
  #testing: Promise<void> = Promise.resolve();
  readonly #stopping = new AbortController();

  constructor(components: TunnelWatchComponents) {
    this.#components = components;
  }

  start(): void {
    this.#arm(AGAIN_MS);
  }

  /** Does not wait for answers, since missing ones would delay the daemon's restart by seconds. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    this.#timer?.cancel();
    await this.#testing;
  }

  /** The gossip suspects the peer. It is tested at once, so that a loss is named together with the node's absence. */
  suspect(peer: MeshNode): void {
    if (this.#suspects.has(peer.nodeID)) return;
    this.#suspects.set(peer.nodeID, peer);
    if (this.#timer === undefined || this.#stopping.signal.aborted) return;
    this.#timer.cancel();
    this.#arm(0);
  }

  /** By node. */
  peerProblems(): ReadonlyMap<string, TunnelProblem> {
    const found = [...this.#seen].flatMap(([nodeID, seen]) =>
      seen.found !== undefined && seen.times > 1 ? [[nodeID, seen.found] as const] : [],
    );
    return new Map(found);
  }

  #arm(delayMs: number): void {
    this.#timer = this.#components.clock.timer("tunnel-watch", delayMs, () => {
      this.#timer = undefined;
      this.#testing = this.#testNextPeer()
        // Without ping there is no result. `weft doctor` reports the missing program.
        .catch(() => PEER_INTERVAL_MS)
        .then((nextMs) => {
          if (!this.#stopping.signal.aborted) this.#arm(nextMs);
        });
    });
  }

  /** Tests one peer and resolves with the pause before the next test. */
  async #testNextPeer(): Promise<number> {
    const { peers, onChange, readMTU = tunnelMTU } = this.#components;
    const present = new Map(peers().map((peer) => [peer.nodeID, peer]));
    const tested = new Map([...this.#suspects, ...present]);
    for (const nodeID of this.#seen.keys()) {
      if (!tested.has(nodeID)) this.#seen.delete(nodeID);
    }
    const all = [...tested.values()];
    const peer = this.#next(all);
    // The MTU follows the uplink's, so it is read again after a failure.
    if (this.#mustReadMTU) this.#mtu = await readMTU();
    const mtu = this.#mtu;
    if (peer === undefined || mtu === undefined) return PEER_INTERVAL_MS;
    const before = this.#seen.get(peer.nodeID);
    const seen = present.has(peer.nodeID)
      ? await this.#judge(peer, mtu, before)
      : await this.#judgeAbsent(peer, before);
    this.#stopping.signal.throwIfAborted();
    const { found } = seen;
    this.#seen.set(peer.nodeID, seen);
    if (found === "loss") this.#suspects.set(peer.nodeID, peer);
    else this.#suspects.delete(peer.nodeID);
    this.#last = peer.nodeID;
    this.#mustReadMTU = found !== undefined;
    if (seen.times <= 2 || before?.found !== found) onChange();
    const isWell = found === undefined && all.every(({ nodeID }) => this.#seen.has(nodeID));
    return isWell && this.peerProblems().size + this.#suspects.size === 0
      ? PEER_INTERVAL_MS
      : AGAIN_MS;
  }

  /** First a peer that is newly suspected or whose last answer is missing, then a new one, then the next in turn. */
  #next(all: readonly MeshNode[]): MeshNode | undefined {
    const isDoubtful = ({ nodeID }: MeshNode) => {
      const seen = this.#seen.get(nodeID);
      return seen?.found === undefined ? this.#suspects.has(nodeID) : seen.times === 1;
    };
    const at = all.findIndex(({ nodeID }) => nodeID === this.#last);
    return (
      all.find(isDoubtful) ??
      all.find(({ nodeID }) => !this.#seen.has(nodeID)) ??
      all[(at + 1) % all.length]
    );
  }

  /**
   * Counts equal results in a row, and keeps the time of the first one. A repeated `tunnel` becomes `oneway` if the
   * peer's own pings still arrive.
   */
  async #judge(peer: MeshNode, mtu: number, before: Seen | undefined): Promise<Seen> {
    const { clock, lastInboundPing = inboundPingByConntrack } = this.#components;
    const askedAt = clock.monotonic();
    const found = await this.#ask(peer, mtu, before?.found);
    const isSame = (one: TunnelProblem | undefined) =>
      (one === "oneway" ? "tunnel" : one) === found;
    if (before === undefined || !isSame(before.found)) return { found, times: 1, since: askedAt };
    const { since } = before;
    const times = before.times + 1;
    if (found !== "tunnel") return { found, times, since };
    const now = clock.monotonic();
    const agoMs = await lastInboundPing(peer.overlayAddress).catch(() => undefined);
    const isInbound = agoMs !== undefined && now - agoMs >= since + FAULT_MS;
    const inboundAt = isInbound ? now - agoMs : before.inboundAt;
    if (inboundAt === undefined || now - inboundAt > INBOUND_MS) return { found, times, since };
    return { found: "oneway", times, since, inboundAt };
  }

  /** A peer that answers no ping may be dead, so only a loss is a finding. */
  async #judgeAbsent({ overlayAddress }: MeshNode, before: Seen | undefined): Promise<Seen> {
    const { clock, run = runTool } = this.#components;
    const lostPercent = await pingLoss(run, overlayAddress, { signal: this.#stopping.signal });
    const found = lostPercent >= LOSSY_PERCENT && lostPercent < 100 ? "loss" : undefined;
    if (before === undefined || before.found !== found)
      return { found, times: 1, since: clock.monotonic() };
    return { ...before, times: before.times + 1 };
  }

  async #ask(
    { overlayAddress }: MeshNode,
    mtu: number,
    before: TunnelProblem | undefined,
  ): Promise<TunnelProblem | undefined> {
    const { clock, run = runTool } = this.#components;
    const {
      longest = (address, bytes, signal) => datagramArrives(address, bytes, clock, signal),
      checksums = (address, signal) => checksumsArrive(address, clock, signal),
    } = this.#components;
    const { signal } = this.#stopping;
    // One packet is mostly enough, but it cannot show that a loss has ended.
    if (before !== "loss" && (await longest(overlayAddress, mtu, signal).catch(() => false)))
      return undefined;
    signal.throwIfAborted();
    const lostPercent = await pingLoss(run, overlayAddress, { size: mtu, signal });
    if (lostPercent === 100)
      return (await pingLoss(run, overlayAddress, { signal })) === 100 ? "tunnel" : "mtu";
    if (lostPercent >= LOSSY_PERCENT) return "loss";
    // Undefined if this host cannot run the test.
    const arrive = await checksums(overlayAddress, signal).catch(() => undefined);
    return arrive === false ? "checksum" : undefined;
  }
}

async function tunnelMTU(): Promise<number | undefined> {
  return (await listLinks()).find(({ name }) => name === LINK)?.mtu;
}
