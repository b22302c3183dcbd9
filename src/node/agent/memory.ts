/**
 * The agent's tasks and mesh in files: a daemon that starts while no manager answers continues with it.
 *
 *     memory.json   everything, written seldom: it grows with the cluster, and each write reaches the disk
 *     tasks.json    this node's tasks, written soon
 *     mesh.json     the mesh with its hidden and ready tasks, written soon, but in memory (/run), so a boot removes it
 *
 * Registry credentials are in none of them. The environment of tasks is, so the files are readable by root alone.
 */

import { readFile, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { defined, present } from "../../base/data/defined.ts";
import { type FileFormat, formatFields, readFormatted } from "../../base/disk/file-format.ts";
import { replaceFile } from "../../base/disk/files.ts";
import { Reconciler } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import type { Task, TaskStatus } from "../../shared/cluster/objects.ts";
import { withoutQuotedSecret } from "../../shared/cluster/tasks/payload-template.ts";
import type { Mesh } from "../../shared/mesh/mesh.ts";
import type { RuntimeDescription } from "../runtime/runtime.ts";
import type { FactReader, NodeFacts } from "./facts.ts";
import type { EndpointOverride } from "./mesh/corrected-mesh.ts";
import { meshOfStored, type StoredMesh, storedMeshText } from "./stored-mesh.ts";

const FORMAT: FileFormat = { current: 1, since: "0.1.0", migrations: [] };
/** A write waits this long for further changes. A task's start makes several. */
const GATHER_MS = 250;
/** The pause after a write of memory.json. After a power loss, its content may be this old. */
const SELDOM_MS = 10_000;

export interface AgentMemory {
  readonly tasks: readonly Task[];
  /** By task ID. */
  readonly statuses: Readonly<Record<string, TaskStatus>>;
  /** When tasks began to drain, by task ID, in milliseconds since 1970. Absent in files of earlier versions. */
  readonly drainingSince?: Readonly<Record<string, number>>;
  readonly mesh?: Mesh;
  /** Tasks of the mesh that this node knows or suspects to be gone. Without a manager, the mesh keeps them. */
  readonly hidden?: readonly string[];
  /** Tasks that serve, although the mesh knows them as starting. Absent in files of earlier versions. */
  readonly ready?: readonly (readonly [taskID: string, override: EndpointOverride])[];
  /** The runtime's description of this node. */
  readonly runtime?: RuntimeDescription;
}

/** One file as it was read. */
interface Kept extends Partial<Omit<AgentMemory, "mesh">> {
  readonly mesh?: StoredMesh;
  /** Counts up with each write of any file. Absent in files of 0.1.0. */
  readonly sequence?: number;
}

export interface MemoryInit {
  /** Another membership of this host has another ID, and its files are ignored. */
  readonly nodeID: string;
  /** The path of memory.json. */
  readonly path: string;
  /** A directory in memory, for mesh.json. */
  readonly runDir: string;
  readonly log: Logger;
  readonly facts: FactReader;
}

export class MemoryFiles {
  readonly #init: MemoryInit;
  readonly #all: KeptFile;
  readonly #tasks: KeptFile;
  readonly #mesh: KeptFile;
  #sequence = 0;

  constructor(init: MemoryInit) {
    this.#init = init;
    const { path, runDir, log, facts } = init;
    const snapshot = () => memoryOf(facts.now);
    const file = (filePath: string, pauseMs: number, content: () => Partial<AgentMemory>) =>
      new KeptFile({ path: filePath, pauseMs, log, text: () => this.#textOf(content()) });
    this.#all = file(path, SELDOM_MS, snapshot);
    this.#tasks = file(join(dirname(path), "tasks.json"), 0, () => {
      const { mesh: _mesh, ...own } = snapshot();
      return own;
    });
    this.#mesh = file(join(runDir, "mesh.json"), 0, () => {
      const { mesh } = snapshot();
      const ready = [...facts.now.announced].filter(([, { state }]) => state === "ready");
      return mesh === undefined ? {} : { mesh, ...present({ hidden: hiddenIn(facts.now), ready }) };
    });
    facts.watch(["assigned", "tasks", "engine"], () => this.#markTasks());
    facts.watch(["mesh"], () => this.#markMesh());
    facts.watch(["announced"], () => this.#mesh.markDirty());
  }

  /** The newest tasks and the newest mesh. Undefined if no file of this membership is readable. */
  async read(): Promise<AgentMemory | undefined> {
    const [all, tasks, mesh] = await Promise.all(this.#files.map(({ path }) => this.#read(path)));
    this.#sequence = Math.max(...[all, tasks, mesh].map((kept) => kept?.sequence ?? 0));
    // Weft 0.1.0 has written this file last, and knows no other.
    const isAlone = all !== undefined && all.sequence === undefined;
    const newest = (other: Kept | undefined) =>
      isAlone || (all?.sequence ?? 0) > (other?.sequence ?? 0) ? all : other;
    const own = newest(tasks);
    if (own?.tasks === undefined || own.statuses === undefined) return undefined;
    const found = newest(mesh)?.mesh ?? all?.mesh;
    return {
      tasks: own.tasks,
      statuses: own.statuses,
      ...defined({
        runtime: own.runtime,
        drainingSince: own.drainingSince,
        hidden: mesh?.hidden,
        ready: mesh?.ready,
        mesh: found && meshOfStored(found),
      }),
    };
  }

  #markTasks(): void {
    this.#tasks.markDirty();
    this.#all.markDirty();
  }

  #markMesh(): void {
    this.#mesh.markDirty();
    this.#all.markDirty();
  }

  /** Resolves when everything is written. */
  async idle(): Promise<void> {
    await Promise.all(this.#files.map((file) => file.idle()));
  }

  async stop(): Promise<void> {
    await Promise.all(this.#files.map((file) => file.stop()));
  }

  /** The node has left the cluster. */
  async forget(): Promise<void> {
    await this.idle();
    await Promise.all(this.#files.map(({ path }) => rm(path, { force: true })));
  }

  get #files(): readonly KeptFile[] {
    return [this.#all, this.#tasks, this.#mesh];
  }

  async #read(path: string): Promise<Kept | undefined> {
    const { log, nodeID } = this.#init;
    try {
      const kept = decode(readFormatted(path, await readFile(path, "utf8"), FORMAT), nodeID);
      if (kept === undefined) log.warn("a file of another node is ignored", { path });
      return kept;
    } catch (error) {
      const isAbsent = (error as NodeJS.ErrnoException).code === "ENOENT";
      if (!isAbsent) log.warn("a file of the agent's cannot be read", { path, error });
      return undefined;
    }
  }

  #textOf(content: Partial<AgentMemory>): string {
    this.#sequence += 1;
    const { nodeID } = this.#init;
    return textOf({ ...formatFields(FORMAT), nodeID, sequence: this.#sequence, ...content });
  }
}

/** A file that is written as a whole, soon after it was marked dirty. A pause may follow each write. */
class KeptFile {
  readonly path: string;
  readonly #loop: Reconciler;
  /** Callers of `idle()`. While there are any, no pause is made. */
  #waiting = 0;
  /** Whether the last write lacks a change. */
  #isDirty = false;
  #endPause = () => {};

  constructor(init: { path: string; pauseMs: number; text: () => string; log: Logger }) {
    const { path, pauseMs, text, log } = init;
    this.path = path;
    this.#loop = new Reconciler({
      pass: async () => {
        if (!this.#isDirty) return;
        await this.#pause(GATHER_MS);
        this.#isDirty = false;
        await replaceFile(path, text()).catch((error: unknown) => {
          this.#isDirty = true;
          throw error;
        });
        await this.#pause(pauseMs);
      },
      onError: (error) => log.error("a file of the agent's is not written", { path, error }),
    });
  }

  markDirty(): void {
    this.#isDirty = true;
    this.#loop.markDirty();
  }

  async idle(): Promise<void> {
    this.#waiting += 1;
    this.#endPause();
    await this.#loop.idle();
    this.#waiting -= 1;
  }

  async stop(): Promise<void> {
    await this.idle();
    await this.#loop.stop();
  }

  async #pause(ms: number): Promise<void> {
    if (this.#waiting > 0 || ms === 0) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const timer = setTimeout(resolve, ms);
    this.#endPause = resolve;
    await promise;
    clearTimeout(timer);
  }
}

function memoryOf({ assigned, tasks, last, mesh, engine }: NodeFacts): AgentMemory {
  const known = assigned.tasks.map(({ task }) => withoutQuotedSecret(task));
  const statuses = known.flatMap((task) => {
    const { id } = task;
    const status = tasks.get(id)?.status ?? last.statuses[id];
    return status === undefined
      ? []
      : [[id, withoutQuotedSecret({ ...task, status }).status] as const];
  });
  const drains = known.flatMap(({ id }) => {
    const since = tasks.get(id)?.drainingSince ?? last.drainingSince[id];
    return since === undefined ? [] : [[id, since] as const];
  });
  return {
    tasks: known,
    statuses: Object.fromEntries(statuses),
    drainingSince: Object.fromEntries(drains),
    ...defined({ mesh, runtime: engine }),
  };
}

function hiddenIn({ announced }: NodeFacts): readonly string[] {
  return [...announced].flatMap(([taskID, { state }]) =>
    state === "gone" || state === "suspect" ? [taskID] : [],
  );
}

function decode(value: object, nodeID: string): Kept | undefined {
  const kept = value as Kept & { nodeID?: string };
  if (kept.nodeID !== nodeID) return undefined;
  return kept.tasks === undefined || Array.isArray(kept.tasks) ? kept : undefined;
}

/** The same as JSON.stringify, apart from the mesh. */
function textOf({
  mesh,
  ...rest
}: Partial<AgentMemory> & { readonly nodeID: string; readonly sequence: number }): string {
  const own = JSON.stringify(rest);
  return mesh === undefined ? own : `${own.slice(0, -1)},"mesh":${storedMeshText(mesh)}}`;
}
