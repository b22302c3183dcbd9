/**
 * Keeps a stopped task's links until its clients have its last bytes. A program may exit as soon as its kernel has taken
 * an answer. The Engine then removes the links at once, and a distant client would lose the answer's end.
 *
 * This applies only to announced stops. Other nodes learn of a crash by the removed link, so that must not wait.
 */
import { closeSync, openSync, readFile } from "node:fs";
import { promisify } from "node:util";
import { type Clock, delay } from "../../../base/clock.ts";
import { inNetworkNamespace } from "../../../kernel/system/netns.ts";

/** After this time the links are removed, and the clients are reset. The task's successor may be waiting. */
export const LAST_BYTES_MS_MAX = 3_000;
/** The same if no client has acknowledged anything for this time. */
export const STALLED_MS = 1_000;
const POLL_MS = 50;

export interface LastBytesComponents {
  readonly clock: Clock;
  /** The TCP tables of a sandbox, in the format of proc(5). */
  readonly readTables: (sandboxKey: string) => Promise<string>;
}

export class LastBytes {
  readonly #components: LastBytesComponents;
  readonly #stopping = new Set<string>();

  constructor(components: LastBytesComponents) {
    this.#components = components;
  }

  expectStop(sandboxKey: string): void {
    this.#stopping.add(sandboxKey);
  }

  /** Resolves when the sandbox's links may be removed. Only the first call after `expectStop` waits. */
  async untilDelivered(sandboxKey: string): Promise<void> {
    if (!this.#stopping.delete(sandboxKey)) return;
    const { clock, readTables } = this.#components;
    const startedAt = clock.monotonic();
    let least = { bytes: Number.POSITIVE_INFINITY, at: startedAt };
    for (;;) {
      // A sandbox that cannot be read is gone.
      const bytes = undeliveredIn(await readTables(sandboxKey).catch(() => ""));
      const now = clock.monotonic();
      if (bytes < least.bytes) least = { bytes, at: now };
      const isOver = now - least.at >= STALLED_MS || now - startedAt >= LAST_BYTES_MS_MAX;
      if (bytes === 0 || isOver) return;
      await delay(clock, "keeper.last-bytes", POLL_MS);
    }
  }
}

/** FIN_WAIT1, LAST_ACK and CLOSING of include/net/tcp_states.h: the socket is closed, and its FIN is not acknowledged. */
const CLOSED_STATES: ReadonlySet<string> = new Set(["04", "09", "0B"]);

/** The unacknowledged bytes of closed sockets. The kernel's number includes one for the FIN. */
function undeliveredIn(tables: string): number {
  let bytes = 0;
  for (const line of tables.split("\n")) {
    const [, , , state = "", queues = ""] = line.trim().split(/\s+/);
    if (CLOSED_STATES.has(state)) bytes += Math.max(0, Number.parseInt(queues, 16) - 1);
  }
  return bytes;
}

/** A table stays that of the namespace in which it was opened. A host without IPv6 has only the first. */
export async function readTCPTables(sandboxKey: string): Promise<string> {
  const read = async (table: string) => {
    const fd = inNetworkNamespace(sandboxKey, () =>
      openSync(`/proc/thread-self/net/${table}`, "r"),
    );
    try {
      return await promisify(readFile)(fd, "latin1");
    } finally {
      closeSync(fd);
    }
  };
  return (await read("tcp")) + (await read("tcp6").catch(() => ""));
}
