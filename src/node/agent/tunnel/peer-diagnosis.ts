/** Reports problems between this node and its peers to the managers, as the gossip and the tunnel's watch find them. */

import { type Clock, type Timer } from "../../../base/clock.ts";
import type { Startable } from "../../../base/lifecycle.ts";
import {
  CLOSED_PORTS,
  type ObservedProblem,
  type TunnelProblem,
} from "../../../shared/mesh/gossip-report.ts";
import { tunnelAddressOf } from "../../../shared/mesh/mesh.ts";
import type { PeerProblem } from "../../../shared/protocol/assignment.ts";
import type { NodeGossip } from "../gossip/node-gossip.ts";
import { testersOf } from "./testers.ts";
import { TunnelWatch } from "./watch.ts";

/** The pause between two checks of the gossip's problems. */
const CHECK_INTERVAL_MS = 5_000;
const PASSES_NOTHING: ReadonlySet<TunnelProblem> = new Set(["tunnel", "oneway"]);

export interface PeerDiagnosisComponents {
  readonly nodeID: string;
  readonly clock: Clock;
  readonly gossip: NodeGossip;
  readonly onProblems: (problems: readonly PeerProblem[]) => void;
  /** Whether a peer gets no packets through the tunnel. */
  readonly onTunnel: (isBroken: boolean) => void;
}

export class PeerDiagnosis implements Startable {
  readonly #components: PeerDiagnosisComponents;
  readonly #tunnel: TunnelWatch;
  #reported = "[]";
  #timer: Timer | undefined;

  constructor(components: PeerDiagnosisComponents) {
    const { clock, gossip, onTunnel } = components;
    this.#components = components;
    this.#tunnel = new TunnelWatch({
      clock,
      peers: () => gossip.peers(),
      onChange: () => {
        const tunnelless = this.#tunnelless();
        gossip.endpoints.setTunnelless(tunnelless);
        onTunnel(tunnelless.size > 0);
        this.#check();
      },
    });
  }

  start(): void {
    this.#tunnel.start();
    this.#arm();
  }

  async stop(): Promise<void> {
    this.#timer?.cancel();
    await this.#tunnel.stop();
  }

  /** The gossip suspects a member, or has declared it dead. */
  suspect(nodeID: string): void {
    const { gossip, nodeID: own } = this.#components;
    const nodes = gossip.mesh?.nodes ?? [];
    const peer = nodes.find((node) => node.nodeID === nodeID);
    if (peer !== undefined && testersOf(peer, nodes).some((node) => node.nodeID === own))
      this.#tunnel.suspect(peer);
  }

  problems(): readonly PeerProblem[] {
    const tunnel = [...this.#tunnel.peerProblems()].map(([peer, kind]) => ({ kind, peer }));
    return [...this.#components.gossip.problems(), ...tunnel];
  }

  /** Adds the tunnel's problems to those of the gossip, with the peers' addresses. */
  withTunnelProblems(ofGossip: readonly ObservedProblem[]): readonly ObservedProblem[] {
    const peerProblems = this.#tunnel.peerProblems();
    const ofTunnel = this.#components.gossip.peers().flatMap((peer) => {
      const kind = peerProblems.get(peer.nodeID);
      return kind === undefined ? [] : [{ kind, host: tunnelAddressOf(peer) }];
    });
    const lossy = new Set(ofTunnel.filter(({ kind }) => kind === "loss").map(({ host }) => host));
    const certain = ofGossip.filter(
      ({ kind, host }) => !CLOSED_PORTS.has(kind) || !lossy.has(host),
    );
    return [...certain, ...ofTunnel];
  }

  #tunnelless(): ReadonlySet<string> {
    const found = [...this.#tunnel.peerProblems()].filter(([, kind]) => PASSES_NOTHING.has(kind));
    return new Set(found.map(([nodeID]) => nodeID));
  }

  /** Reports everything again, to a new session. */
  reportAll(): void {
    const problems = this.problems();
    this.#reported = JSON.stringify(problems);
    this.#components.onProblems(problems);
  }

  #arm(): void {
    this.#timer = this.#components.clock.timer("peer-diagnosis", CHECK_INTERVAL_MS, () => {
      this.#check();
      this.#arm();
    });
  }

  #check(): void {
    if (JSON.stringify(this.problems()) !== this.#reported) this.reportAll();
  }
}
