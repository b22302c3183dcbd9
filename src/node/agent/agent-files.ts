/**
 * The agent's tasks and mesh in files: a daemon that starts while no manager answers continues with them.
 *
 *     assigned.json   this node's tasks, on the disk with a journal, written soon
 *     memory.json     the mesh, on the disk with a journal, written seldom, because it changes with each task of the cluster
 *     mesh.json       the mesh with its hidden and ready tasks, written soon, but in /run, so a boot removes it
 *
 * Registry credentials are in none of them. The environment of tasks is, so the files are readable by root alone.
 */

import { readFile, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { defined, present } from "../../base/data/defined.ts";
import { type JsonParts, objectParts, partsOf } from "../../base/data/json-parts.ts";
import { type FileFormat, formatFields, readFormatted } from "../../base/disk/file-format.ts";
import { replaceFile } from "../../base/disk/files.ts";
import { JournaledFile } from "../../base/disk/journaled-file.ts";
import { Reconciler } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import type { Task, TaskStatus } from "../../shared/cluster/objects.ts";
import type { Mesh } from "../../shared/mesh/mesh.ts";
import type { EngineDescription } from "../engine/engine.ts";
import type { FactReader, NodeFacts } from "./facts.ts";
import { migratedMesh, migrateTasks } from "./file-migrations.ts";
import type { EndpointOverride } from "./mesh/corrected-mesh.ts";
import { meshOfStored, type StoredMesh, storedMeshParts } from "./stored-mesh.ts";

const FORMAT: FileFormat = { current: 1, since: "0.1.0", migrations: [] };
/** The time that a write waits for further changes. A task's start makes several. */
const GATHER_MS = 250;
/** The pause after a write of memory.json. After a power loss, its content may be this old. */
const SELDOM_MS = 10_000;

interface OwnTasks {
  readonly tasks: readonly Task[];
  /** The tasks' statuses, by task ID. */
  readonly statuses: Readonly<Record<string, TaskStatus>>;
  /** When tasks began to drain, by task ID, in milliseconds since 1970. */
  readonly drainingSince?: Readonly<Record<string, number>>;
  /** The Engine's description of this node. */
  readonly runtime?: EngineDescription;
}

export interface AgentState extends OwnTasks {
  readonly mesh?: Mesh;
  /** Tasks of the mesh that this node knows or suspects to be gone. Without a manager, the mesh keeps them. */
  readonly hidden?: readonly string[];
  /** Tasks that serve, although the mesh knows them as starting. */
  readonly ready?: readonly (readonly [taskID: string, override: EndpointOverride])[];
}

/** One file as it was read. */
interface Kept extends Partial<Omit<AgentState, "mesh">> {
  readonly mesh?: StoredMesh;
}

export interface AgentFilesInit {
  /** The node to which the file belongs. Another membership of this host has another ID, and its files are ignored. */
  readonly nodeID: string;
  /** The path of memory.json. */
  readonly path: string;
  /** A directory in memory, for mesh.json. */
  readonly runDir: string;
  readonly log: Logger;
  readonly facts: FactReader;
}

export class AgentFiles {
  readonly #init: AgentFilesInit;
  readonly #tasksFile: JournaledFile;
  readonly #meshFile: JournaledFile;
  readonly #tasks: KeptFile;
  readonly #meshOnDisk: KeptFile;
  readonly #mesh: KeptFile;

  constructor(init: AgentFilesInit) {
    this.#init = init;
    const { path, runDir, log, facts } = init;
    const kept = (filePath: string, pauseMs: number, write: () => Promise<void>) =>
      new KeptFile({ path: filePath, pauseMs, log, write });
    this.#tasksFile = new JournaledFile(join(dirname(path), "assigned.json"));
    this.#meshFile = new JournaledFile(path);
    this.#tasks = kept(this.#tasksFile.path, 0, () =>
      this.#tasksFile.write(partsOf({ ...this.#head(), ...ownTasksOf(facts.now) })),
    );
    this.#meshOnDisk = kept(path, SELDOM_MS, () =>
      this.#meshFile.write(withMesh(this.#head(), facts.now.mesh)),
    );
    this.#mesh = kept(join(runDir, "mesh.json"), 0, () => {
      const { mesh } = facts.now;
      const ready = [...facts.now.announced].filter(([, { state }]) => state === "ready");
      const hidden = hiddenIn(facts.now);
      const text = this.#textOf(mesh === undefined ? {} : { mesh, ...present({ hidden, ready }) });
      return replaceFile(this.#mesh.path, text);
    });
    facts.watch(["assigned", "tasks", "engineDescription"], () => this.#tasks.markDirty());
    facts.watch(["mesh"], () => this.#markMesh());
    facts.watch(["announced"], () => this.#mesh.markDirty());
  }

  /** Reads the agent's state. Undefined if no file of this membership is readable. */
  async read(): Promise<AgentState | undefined> {
    await migrateTasks(this.#tasksFile, this.#meshFile).catch((error: unknown) =>
      this.#init.log.warn("the tasks of an earlier version cannot be stored", { error }),
    );
    const [own, onDisk, recent] = await Promise.all([
      this.#read(this.#tasksFile),
      this.#read(this.#meshFile),
      this.#read(plainFile(this.#mesh.path)),
    ]);
    if (own === undefined && onDisk === undefined) return undefined;
    const mesh = recent?.mesh ?? onDisk?.mesh;
    return {
      tasks: own?.tasks ?? [],
      statuses: own?.statuses ?? {},
      ...defined({
        runtime: own?.runtime,
        drainingSince: own?.drainingSince,
        hidden: recent?.hidden,
        ready: recent?.ready,
        mesh: mesh && meshOfStored(migratedMesh(mesh)),
      }),
    };
  }

  #markMesh(): void {
    this.#mesh.markDirty();
    this.#meshOnDisk.markDirty();
  }

  /** Resolves when everything is written. */
  async idle(): Promise<void> {
    await this.#tasks.idle();
    await Promise.all([this.#meshOnDisk.idle(), this.#mesh.idle()]);
  }

  async stop(): Promise<void> {
    await this.#tasks.stop();
    await Promise.all([this.#meshOnDisk.stop(), this.#mesh.stop()]);
  }

  /** Removes the files, when the node has left the cluster. */
  async forget(): Promise<void> {
    await this.idle();
    await Promise.all([
      ...[this.#tasksFile, this.#meshFile].map((file) => file.remove()),
      rm(this.#mesh.path, { force: true }),
    ]);
  }

  async #read(file: ReadableFile): Promise<Kept | undefined> {
    const { path } = file;
    const { log, nodeID } = this.#init;
    try {
      const kept = decode(readFormatted(path, await file.read(), FORMAT), nodeID);
      if (kept === undefined) log.warn("a file of another node is ignored", { path });
      return kept;
    } catch (error) {
      const isAbsent = (error as NodeJS.ErrnoException).code === "ENOENT";
      if (!isAbsent) log.warn("a file of the agent's cannot be read", { path, error });
      return undefined;
    }
  }

  #textOf({ mesh, ...rest }: Partial<AgentState>): string {
    return withMesh({ ...this.#head(), ...rest }, mesh).join();
  }

  #head(): object {
    return { ...formatFields(FORMAT), nodeID: this.#init.nodeID };
  }
}

/** A file that is written soon after it was marked dirty. A pause may follow each write. */
class KeptFile {
  readonly path: string;
  readonly #loop: Reconciler;
  /** Callers of `idle()`. While there are any, no pause is made. */
  #waiting = 0;
  /** Whether the last write lacks a change. */
  #isDirty = false;
  #endPause = () => {};

  constructor(init: { path: string; pauseMs: number; write: () => Promise<void>; log: Logger }) {
    const { path, pauseMs, write, log } = init;
    this.path = path;
    this.#loop = new Reconciler({
      pass: async () => {
        if (!this.#isDirty) return;
        await this.#pause(GATHER_MS);
        this.#isDirty = false;
        await write().catch((error: unknown) => {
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

function ownTasksOf({ assigned, tasks, last, engineDescription }: NodeFacts): OwnTasks {
  const known = assigned.tasks.map(({ task }) => task);
  const statuses = known.flatMap(({ id }) => {
    const status = tasks.get(id)?.status ?? last.statuses[id];
    return status === undefined ? [] : [[id, status] as const];
  });
  const drains = known.flatMap(({ id }) => {
    const since = tasks.get(id)?.drainingSince ?? last.drainingSince[id];
    return since === undefined ? [] : [[id, since] as const];
  });
  return {
    tasks: known,
    statuses: Object.fromEntries(statuses),
    drainingSince: Object.fromEntries(drains),
    ...defined({ runtime: engineDescription }),
  };
}

function hiddenIn({ announced }: NodeFacts): readonly string[] {
  return [...announced].flatMap(([taskID, { state }]) =>
    state === "gone" || state === "suspect" ? [taskID] : [],
  );
}

type ReadableFile = Pick<JournaledFile, "path" | "read">;

function plainFile(path: string): ReadableFile {
  return { path, read: () => readFile(path, "utf8") };
}

function decode(value: object, nodeID: string): Kept | undefined {
  const kept = value as Kept & { nodeID?: string };
  if (kept.nodeID !== nodeID) return undefined;
  return kept.tasks === undefined || Array.isArray(kept.tasks) ? kept : undefined;
}

function withMesh(fields: object, mesh: Mesh | undefined): JsonParts {
  return objectParts(fields, mesh === undefined ? {} : { mesh: storedMeshParts(mesh) });
}
