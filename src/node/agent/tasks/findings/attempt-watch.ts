/**
 * Follows a task's attempts to reach others. Its packets show them whichever resolver it asks: a task without an overlay
 * network never asks the keeper. The socket is open only while the kernel's counters suggest failed attempts.
 */

import { isOnHostNetwork } from "../../../../shared/cluster/networks/predefined-networks.ts";
import type { Task } from "../../../../shared/cluster/objects.ts";
import { samplesIn } from "./attempts.ts";
import type { NetworkCounts, TaskProbes } from "./task-probes.ts";
import { QUIET_MS, type Sample } from "./task-problems.ts";

/** A busier task is not followed, because each of its packets would pass the socket's filter. */
const PACKETS_PER_SECOND_MAX = 1_000;

export class AttemptWatch {
  readonly #probes: TaskProbes;
  #counts: NetworkCounts = { packets: 0, possibleFailures: 0 };
  #quietMs = 0;
  #socket: ReturnType<TaskProbes["openAttempts"]>;
  /** The last look has opened the socket. */
  hasBegun = false;

  constructor(probes: TaskProbes) {
    this.#probes = probes;
  }

  /** `elapsedMs`: the time since the last look. */
  look(task: Task, pid: number, elapsedMs: number): readonly Sample[] {
    if (isOnHostNetwork(task.spec)) return [];
    const packets = this.#socket?.read() ?? [];
    const before = this.#counts;
    this.#counts = this.#probes.networkCounts(pid) ?? before;
    const isBusy =
      this.#counts.packets - before.packets > (PACKETS_PER_SECOND_MAX * elapsedMs) / 1_000;
    const mayHaveFailed = this.#counts.possibleFailures > before.possibleFailures;
    this.#quietMs = mayHaveFailed ? 0 : this.#quietMs + elapsedMs;
    this.hasBegun = mayHaveFailed && !isBusy && this.#socket === undefined;
    if (this.hasBegun) this.#socket = this.#probes.openAttempts(pid);
    if (isBusy || this.#quietMs > QUIET_MS) this.close();
    return packets.flatMap((packet) => samplesIn(packet, task));
  }

  close(): void {
    this.#socket?.close();
    this.#socket = undefined;
  }
}
