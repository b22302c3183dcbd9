/**
 * A node's tasks on the disk. The first line of the file has all of them, and each further line has the changes of one
 * write. So a write costs as much as its changes, however many tasks the node has.
 */

import { open } from "node:fs/promises";
import { dirname } from "node:path";
import { defined } from "../../base/data/defined.ts";
import { type FileFormat, formatFields, readFormatted } from "../../base/disk/file-format.ts";
import { replaceFile, syncEntries, writeFailure } from "../../base/disk/files.ts";
import type { Task, TaskStatus } from "../../shared/cluster/objects.ts";
import type { EngineDescription } from "../engine/engine.ts";

const FORMAT: FileFormat = { current: 1, since: "0.6.0", migrations: [] };
/** The file is written anew when its changes exceed its first line by this many characters. */
const SLACK = 64 * 1_024;

export interface OwnTasks {
  readonly tasks: readonly Task[];
  /** By task ID. */
  readonly statuses: Readonly<Record<string, TaskStatus>>;
  /** When tasks began to drain, by task ID, in milliseconds since 1970. Absent in files of earlier versions. */
  readonly drainingSince?: Readonly<Record<string, number>>;
  /** The Engine's description of this node. The files of all versions have it under this name. */
  readonly runtime?: EngineDescription;
}

interface Entry {
  readonly task: Task;
  readonly status?: TaskStatus;
  readonly drainingSince?: number;
}

interface Line {
  readonly entries: readonly Entry[];
  /** IDs of tasks. */
  readonly removed?: readonly string[];
  readonly runtime?: EngineDescription;
}

/** The content of the file as JSON, for comparisons. */
interface Written {
  readonly entries: ReadonlyMap<string, string>;
  readonly runtime: string;
  /** The characters that may still be appended. */
  readonly room: number;
}

export class TaskJournal {
  readonly path: string;
  readonly #nodeID: string;
  /** Undefined while the file may end with half a line: before the first write, and after a failed one. */
  #written: Written | undefined;

  constructor(path: string, nodeID: string) {
    this.path = path;
    this.#nodeID = nodeID;
  }

  /** The changes are on the disk when it resolves. Calls must not overlap. */
  async write({ tasks, statuses, drainingSince = {}, runtime }: OwnTasks): Promise<void> {
    const all = tasks.map((task) => ({
      task,
      ...defined({ status: statuses[task.id], drainingSince: drainingSince[task.id] }),
    }));
    const next = {
      entries: new Map<string, string>(all.map((entry) => [entry.task.id, JSON.stringify(entry)])),
      runtime: JSON.stringify(runtime ?? null),
    };
    const before = this.#written;
    if (before !== undefined) {
      const entries = all.filter(
        ({ task: { id } }) => next.entries.get(id) !== before.entries.get(id),
      );
      const removed = [...before.entries.keys()].filter((id) => !next.entries.has(id));
      const described = next.runtime === before.runtime ? undefined : runtime;
      if (entries.length === 0 && removed.length === 0 && described === undefined) return;
      const line = `${JSON.stringify({ entries, removed, runtime: described })}\n`;
      this.#written = undefined;
      if (line.length <= before.room) {
        await append(this.path, line);
        this.#written = { ...next, room: before.room - line.length };
        return;
      }
    }
    const first = { ...formatFields(FORMAT), nodeID: this.#nodeID, entries: all, runtime };
    const text = `${JSON.stringify(first)}\n`;
    await replaceFile(this.path, text);
    await syncEntries(dirname(this.path));
    this.#written = { ...next, room: text.length + SLACK };
  }

  /** Makes the next write a whole one, for a file that is removed. */
  reset(): void {
    this.#written = undefined;
  }
}

/** The tasks in a journal's text, with the ID of their node. Throws like `readFormatted`. */
export function decodeJournal(path: string, text: string): OwnTasks & { readonly nodeID: unknown } {
  const [head = "", ...rest] = text.split("\n");
  const first: object = readFormatted(path, head, FORMAT);
  const byID = new Map<string, Entry>();
  let runtime: EngineDescription | undefined;
  for (const line of [first as Line, ...wholeLines(rest)]) {
    for (const id of line.removed ?? []) byID.delete(id);
    for (const entry of line.entries) byID.set(entry.task.id, entry);
    runtime = line.runtime ?? runtime;
  }
  const entries = [...byID.values()];
  const byTask = <Value>(pick: (entry: Entry) => Value | undefined): Record<string, Value> =>
    Object.fromEntries(
      entries.flatMap((entry) => {
        const value = pick(entry);
        return value === undefined ? [] : [[entry.task.id, value] as const];
      }),
    );
  return {
    nodeID: Reflect.get(first, "nodeID"),
    tasks: entries.map(({ task }) => task),
    statuses: byTask(({ status }) => status),
    drainingSince: byTask(({ drainingSince }) => drainingSince),
    ...defined({ runtime }),
  };
}

/** A power failure can leave a part of the last line. */
function* wholeLines(texts: readonly string[]): Iterable<Line> {
  for (const text of texts) {
    try {
      yield JSON.parse(text) as Line;
    } catch {
      return;
    }
  }
}

async function append(path: string, text: string): Promise<void> {
  try {
    const file = await open(path, "a", 0o600);
    try {
      await file.writeFile(text);
      await file.datasync();
    } finally {
      await file.close();
    }
  } catch (error) {
    throw writeFailure(path, error);
  }
}
