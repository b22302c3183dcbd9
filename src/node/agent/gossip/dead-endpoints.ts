/**
 * Probes the endpoints of nodes that the gossip declares dead, because only the node's daemon may be gone. An endpoint
 * that is silent twice in a row gets no new connections from this node, and neither do those of a hung node. Probes begin
 * when a node becomes suspect, so that their result is known when it is declared dead.
 */

import type { Clock, Timer } from "../../../base/clock.ts";
import { Reconciler } from "../../../base/lifecycle.ts";
import type { Logger } from "../../../base/logger.ts";
import {
  type EndpointProbe,
  hasResumed,
  PROBES_PER_ROUND_MAX,
  tcpEndpointProbe,
} from "../../../base/net/endpoint-probe.ts";
import { lostAfterMs } from "../../../shared/cluster/nodes/failure-times.ts";
import { KeeperWatch } from "../../../shared/mesh/keeper-watch.ts";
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
  /** They cannot be probed, and count as silent when their host does not answer. */
  readonly overlayOnlyTasks: readonly string[];
  /** True if the node is declared dead, or only others reach it. Otherwise its endpoints are only probed. */
  readonly hidesSilent: boolean;
  /** The node's daemon then runs, so the node is not checked for a hang or a boot. */
  readonly isReachedOnlyByOthers?: boolean;
}

interface Silence {
  /** Missing answers in a row. */
  readonly rounds: number;
  /** The end of the suspicion, in monotonic milliseconds. */
  readonly lostAt: number;
}

export interface DeadEndpointsComponents {
  readonly clock: Clock;
  readonly log: Logger;
  readonly probe?: EndpointProbe | undefined;
  /** The nodes to probe: those that only others reach, and suspect or dead ones while no manager may be there to judge them. */
  readonly suspects: () => readonly Suspect[];
  /** A round is over. */
  readonly onRound: () => void;
}

export class DeadEndpoints {
  readonly #components: DeadEndpointsComponents;
  readonly #loop: Reconciler;
  /** By task. */
  #silent: ReadonlyMap<string, Silence> = new Map();
  /** Both by the node's address. */
  readonly #keepers = new Map<string, KeeperWatch>();
  readonly #hung = new Set<string>();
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
    this.#askKeepers([]);
  }

  /** Counts these tasks as silent until a probe gets an answer. */
  assumeSilent(taskIDs: readonly string[]): void {
    this.#silent = new Map(taskIDs.map((taskID) => [taskID, { rounds: SILENT_ROUNDS, lostAt: 0 }]));
  }

  /** The set of dead nodes may have changed. */
  markDirty(): void {
    this.#intervalMs = PROBE_INTERVAL_MS;
    this.#loop.markDirty();
  }

  /** The tasks to hide, because they do not answer. */
  silent(): readonly string[] {
    return this.#components
      .suspects()
      .filter(({ hidesSilent }) => hidesSilent)
      .flatMap(tasksOf)
      .filter(this.#isSilent);
  }

  /** Whether a silent task has been so for longer than a suspicion lasts. */
  isLost(taskID: string): boolean {
    return this.#components.clock.monotonic() >= (this.#silent.get(taskID)?.lostAt ?? Infinity);
  }

  readonly #isSilent = (taskID: string): boolean =>
    (this.#silent.get(taskID)?.rounds ?? 0) >= SILENT_ROUNDS;

  async #round(): Promise<void> {
    const { clock, suspects, onRound } = this.#components;
    const asked = suspects();
    this.#askKeepers(asked.filter(({ isReachedOnlyByOthers }) => isReachedOnlyByOthers !== true));
    const silences = await Promise.all(asked.map((suspect) => this.#silencesOf(suspect)));
    this.#silent = new Map(silences.flat());
    onRound();
    this.#timer?.cancel();
    if (this.#stopped || asked.length === 0) return;
    if (this.#silent.size > 0) this.#intervalMs = PROBE_INTERVAL_MS;
    this.#timer = clock.timer("gossip probe", this.#intervalMs, () => this.#loop.markDirty());
    this.#intervalMs = Math.min(this.#intervalMs * 2, PROBE_INTERVAL_MS_MAX);
  }

  /** Forgets the answers of all other nodes. */
  #askKeepers(suspects: readonly Suspect[]): void {
    const { probe = tcpEndpointProbe } = this.#components;
    const addresses = new Set(suspects.map(({ overlayAddress }) => overlayAddress));
    for (const [address, keeper] of this.#keepers) {
      if (addresses.has(address)) continue;
      keeper.stop();
      this.#keepers.delete(address);
      this.#hung.delete(address);
    }
    for (const address of addresses) {
      const keeper =
        this.#keepers.get(address) ??
        new KeeperWatch(probe, (isKeeperHung) => this.#setHung(address, isKeeperHung));
      this.#keepers.set(address, keeper);
      keeper.ask(address);
    }
  }

  #setHung(address: string, isKeeperHung: boolean): void {
    if (isKeeperHung === this.#hung.has(address)) return;
    if (isKeeperHung) this.#hung.add(address);
    else this.#hung.delete(address);
    this.markDirty();
  }

  async #silencesOf(suspect: Suspect): Promise<readonly (readonly [string, Silence])[]> {
    const isKeeperHung = this.#hung.has(suspect.overlayAddress);
    const silent = isKeeperHung ? tasksOf(suspect) : await this.#silentOf(suspect);
    const lostAt =
      this.#components.clock.monotonic() + lostAfterMs(isKeeperHung ? "hung" : "unreachable");
    return silent.map((taskID) => {
      const known = this.#silent.get(taskID) ?? { rounds: 0, lostAt };
      return [taskID, { ...known, rounds: known.rounds + 1 }];
    });
  }

  async #silentOf(suspect: Suspect): Promise<readonly string[]> {
    const { endpoints, overlayOnlyTasks, overlayAddress, isReachedOnlyByOthers } = suspect;
    const { probe = tcpEndpointProbe } = this.#components;
    const asked = endpoints.slice(0, PROBES_PER_ROUND_MAX);
    const mayHaveBooted = isReachedOnlyByOthers !== true && tasksOf(suspect).every(this.#isSilent);
    const host =
      overlayOnlyTasks.length > 0 &&
      (mayHaveBooted ? hasResumed(probe, overlayAddress) : probe.answers(overlayAddress));
    const answers = await Promise.all(asked.map(({ address }) => probe.answers(address)));
    const rest = answers.includes(true) ? [] : endpoints.slice(PROBES_PER_ROUND_MAX);
    const silent = [...asked.filter((_, at) => answers[at] !== true), ...rest];
    return [...silent.map(({ taskID }) => taskID), ...((await host) ? [] : overlayOnlyTasks)];
  }
}

function tasksOf({ endpoints, overlayOnlyTasks }: Suspect): readonly string[] {
  return [...endpoints.map(({ taskID }) => taskID), ...overlayOnlyTasks];
}
