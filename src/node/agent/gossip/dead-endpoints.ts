/**
 * Probes the endpoints of nodes that the gossip declares dead, because only the node's daemon may be gone. An endpoint
 * that is silent twice in a row gets no new connections from this node. Probes begin when a node becomes suspect, so
 * that their result is known when it is declared dead.
 */

import type { Clock, Timer } from "../../../base/clock.ts";
import { Reconciler } from "../../../base/lifecycle.ts";
import type { Logger } from "../../../base/logger.ts";
import {
  type EndpointProbe,
  PROBES_PER_ROUND_MAX,
  tcpEndpointProbe,
} from "../../../base/net/endpoint-probe.ts";
import type { MeshEndpoint } from "../../../shared/mesh/mesh.ts";

/**
 * The pause between two rounds. It doubles while all endpoints answer, because only the gossip of their node may be
 * broken, and that may last.
 */
const PROBE_INTERVAL_MS = 300;
const PROBE_INTERVAL_MS_MAX = 2_400;
/** An endpoint counts as silent after this many missing answers in a row. */
const SILENT_ROUNDS = 2;

/** A node with endpoints to probe. */
export interface Suspect {
  /** The node's address in the ingress network. Its kernel answers there. */
  readonly overlayAddress: string;
  readonly endpoints: readonly MeshEndpoint[];
  /** Tasks in overlay networks only. They cannot be probed, and count as silent when their host does not answer. */
  readonly inner: readonly string[];
  /** Whether this node has declared it dead. Endpoints of a node that is only suspect are probed and not hidden. */
  readonly isDead: boolean;
}

export interface DeadEndpointsComponents {
  readonly clock: Clock;
  readonly log: Logger;
  readonly probe?: EndpointProbe | undefined;
  /** The nodes to probe. None while managers decide which nodes are dead. */
  readonly suspects: () => readonly Suspect[];
  /** A round is over. */
  readonly onRound: () => void;
}

export class DeadEndpoints {
  readonly #components: DeadEndpointsComponents;
  readonly #loop: Reconciler;
  /** By task: missing answers in a row. */
  #silent: ReadonlyMap<string, number> = new Map();
  #intervalMs = PROBE_INTERVAL_MS;
  #timer: Timer | undefined;
  #stopped = false;

  constructor(components: DeadEndpointsComponents) {
    this.#components = components;
    this.#loop = new Reconciler({
      pass: () => this.#round(),
      onError: (error) => components.log.error("endpoints of dead nodes are not probed", { error }),
    });
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#timer?.cancel();
    await this.#loop.stop();
  }

  /** Counts these tasks as silent until a probe gets an answer. */
  assumeSilent(taskIDs: readonly string[]): void {
    this.#silent = new Map(taskIDs.map((taskID) => [taskID, SILENT_ROUNDS]));
  }

  /** The set of dead nodes may have changed. */
  markDirty(): void {
    this.#intervalMs = PROBE_INTERVAL_MS;
    this.#loop.markDirty();
  }

  /** Tasks of dead nodes that do not answer. */
  silent(): readonly string[] {
    return this.#components
      .suspects()
      .filter(({ isDead }) => isDead)
      .flatMap(({ endpoints, inner }) => [...endpoints.map(({ taskID }) => taskID), ...inner])
      .filter((taskID) => (this.#silent.get(taskID) ?? 0) >= SILENT_ROUNDS);
  }

  async #round(): Promise<void> {
    const { clock, suspects, onRound } = this.#components;
    const asked = suspects();
    const rounds = await Promise.all(asked.map((suspect) => this.#silentOf(suspect)));
    this.#silent = new Map(
      rounds.flat().map((taskID) => [taskID, (this.#silent.get(taskID) ?? 0) + 1]),
    );
    onRound();
    this.#timer?.cancel();
    if (this.#stopped || asked.length === 0) return;
    if (this.#silent.size > 0) this.#intervalMs = PROBE_INTERVAL_MS;
    this.#timer = clock.timer("gossip probe", this.#intervalMs, () => this.#loop.markDirty());
    this.#intervalMs = Math.min(this.#intervalMs * 2, PROBE_INTERVAL_MS_MAX);
  }

  async #silentOf({ endpoints, inner, overlayAddress }: Suspect): Promise<readonly string[]> {
    const { probe = tcpEndpointProbe } = this.#components;
    const asked = endpoints.slice(0, PROBES_PER_ROUND_MAX);
    const host = inner.length > 0 && probe.answers(overlayAddress);
    const answers = await Promise.all(asked.map(({ address }) => probe.answers(address)));
    const rest = answers.includes(true) ? [] : endpoints.slice(PROBES_PER_ROUND_MAX);
    const silent = [...asked.filter((_, at) => answers[at] !== true), ...rest];
    return [...silent.map(({ taskID }) => taskID), ...((await host) ? [] : inner)];
  }
}
