/** Records who writes each local volume and bound path of this host, and whether it has files. */

import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { defined } from "../../base/data/defined.ts";
import { ConflictError, UnavailableError } from "../../base/errors.ts";
import { Reconciler } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { type Random, randomBelow } from "../../base/random.ts";
import {
  type CopyRecord,
  type Directory,
  isTerminal,
  type Mount,
  type Task,
} from "../../shared/cluster/objects.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import type { TemplateNode } from "../../shared/cluster/tasks/template.ts";
import {
  checkedRecord,
  emptyText,
  isBoundPath,
  isMissing,
  nounOf,
  type Sighting,
  withWriter,
} from "../../shared/cluster/volumes/copy-records.ts";
import {
  boundDeviceOf,
  directoryNameOf,
  isLocalVolume,
  mountedVolumesOf,
  type RecordedMount,
  recordedMountsOf,
} from "../../shared/cluster/volumes/local-volumes.ts";
import type { Engine, VolumePath } from "../engine/engine.ts";
import { readCopyFile, writeCopyFile } from "./copy-file.ts";
import { CopySightings, LateLookError } from "./copy-sightings.ts";
import { DirectoryWatch, isEmpty } from "./directory-watch.ts";
import type { FactsOf } from "./facts.ts";
import { type VolumeListing, volumeNamesOf } from "./volume-report.ts";

export const COPY_RECORDS_FILE = "volumes.json";
/** The number of recorded volumes, and that of bound paths. Beyond it the oldest records go, first those of missing copies. */
const RECORDS_MAX = 128;
const RETRY_MS = 30_000;

export interface CopyRecorderComponents {
  readonly facts: FactsOf<"CopyRecorder">;
  readonly engine: Pick<Engine, "inspectVolume" | "localVolumes" | "lookInto" | "volumeDisk">;
  readonly nodeID: string;
  readonly hostname: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
}

export class CopyRecorder {
  readonly #components: CopyRecorderComponents;
  readonly #path: string;
  readonly #file: Reconciler;
  readonly #directories: DirectoryWatch;
  readonly #sightings: CopySightings;
  /** The last daemon's running tasks, each until the worker has published its state. */
  #inherited: readonly Task[] = [];
  /** The same tasks, until each has its records. */
  #unrecorded: readonly Task[] = [];
  /** The volumes and bound paths for which a task waits, on any node. */
  #awaited: readonly string[] = [];
  /** The generations that had a writer at their last look. */
  readonly #written = new Set<string>();

  constructor(components: CopyRecorderComponents, dataDir: string) {
    const { facts, clock, log } = components;
    this.#components = components;
    this.#path = join(dataDir, COPY_RECORDS_FILE);
    this.#file = new Reconciler({
      clock,
      retryMs: RETRY_MS,
      pass: () =>
        writeCopyFile(this.#path, {
          records: this.#records,
          fromImages: this.#sightings.fromImages,
        }),
      onError: (error) => log.warn("the writers of volumes cannot be stored", { error }),
    });
    this.#sightings = new CopySightings(components.engine);
    this.#directories = new DirectoryWatch(components, () => this.#lookAgain());
    facts.watch(["tasks"], () => {
      this.#inherited = this.#inherited.filter(({ id }) => !facts.now.tasks.has(id));
      const hasLostWriter = (record: CopyRecord) =>
        this.#written.has(record.generation) && !this.#isWritten(record);
      if (this.#records.some(hasLostWriter)) this.#lookAgain();
    });
    // Tasks may end unseen while the Engine is away. Files that vanish meanwhile are then not their doing.
    facts.watch(["engineContact", "isEngineStopping"], () => {
      if (!this.#seesTasks) this.#written.clear();
    });
  }

  /** Reads the records. The copies in a damaged file count as unknown. */
  start(running: readonly Task[]): void {
    const { facts, log } = this.#components;
    this.#inherited = running;
    this.#unrecorded = running;
    try {
      const saved = readCopyFile(this.#path);
      if (saved === undefined) return;
      for (const [name, state] of saved.fromImages) this.#sightings.fromImages.set(name, state);
      facts.set("copyRecords", saved.records);
    } catch (error) {
      log.warn("the writers of volumes cannot be read", { path: this.#path, error });
    }
  }

  async stop(): Promise<void> {
    this.#directories.stop();
    await this.#file.idle();
    await this.#file.stop();
  }

  lookFor(names: readonly string[]): void {
    if (sameValue(names, this.#awaited)) return;
    this.#awaited = names;
    this.#lookAgain();
  }

  /** Throws if the task would start on an empty directory in place of its files. */
  async requireFiles(task: Task): Promise<void> {
    for (const name of task.requiredFiles ?? []) {
      // The error is temporary, so the task waits and uses no restart attempt.
      if (await this.#lacksFiles(task, name)) throw new UnavailableError(emptyText(name));
    }
    for (const path of task.requiredBinds ?? []) {
      const directory = await this.#directoryFor(task, path);
      // The Engine rejects a missing source, unless it is told to create that.
      const isRejected =
        directory?.storage === "absent" &&
        this.#mountOf(task, path)?.bindOptions?.createMountpoint !== true;
      if (isEmpty(directory) && !isRejected) throw new UnavailableError(emptyText(path));
    }
    for (const name of task.requiredShares ?? []) {
      if (await this.#lacksFiles(task, name)) {
        throw new ConflictError(
          `${nounOf(name)} is empty on this node, and its files are on a shared file system: mount that here. A cache needs the label weft.failover.after=0`,
        );
      }
    }
  }

  /** Runs the creation of the task's container. The image's files in a new volume do not count as the volume's own. */
  async creating<T>(task: Task, create: () => Promise<T>): Promise<T> {
    const empty: string[] = [];
    // A running writer may put its own files there meanwhile.
    for (const name of this.#volumesOf(task).filter((each) => !this.#hasWriter(each)))
      if (isEmpty(await this.#directoryFor(task, name))) empty.push(name);
    if (empty.length === 0) return await create();
    const { fromImages } = this.#sightings;
    try {
      return await this.#sightings.filling(empty, create);
    } finally {
      for (const name of empty.filter((each) => this.#hasWriter(each))) fromImages.delete(name);
      if (empty.some((name) => fromImages.has(name))) this.#file.markDirty();
      await this.#file.idle();
    }
  }

  /**
   * Records the task as the writer of its copies. Call it before the task's container starts. Resolves when the disk has
   * taken or refused the records.
   */
  async record(task: Task): Promise<void> {
    await this.#recordWriter(task, recordedMountsOf(task, this.#node));
    for (const volume of this.#volumesOf(task, { isWritten: true }))
      if (this.#sightings.fromImages.delete(volume)) this.#file.markDirty();
    for (const volume of task.sentVolumes ?? [])
      this.#set(this.#records.map((it) => (it.volume === volume ? { ...it, isSent: true } : it)));
    await this.#file.idle();
  }

  /** Lists the Engine's volumes with their facts, and compares each record with its copy. */
  async localVolumes(): Promise<VolumeListing> {
    const awaited = this.#awaited;
    await this.#recordInherited().catch(unlessLate);
    const { paths: ofVolumes = [], ...listed } = await this.#components.engine.localVolumes();
    const recorded = new Set(this.#records.map(({ volume }) => volume));
    const tasks = Array.from(this.#components.facts.now.tasks.values())
      .filter(({ status }) => !isTerminal(status.state))
      .map(({ task }) => task);
    const needed = new Set([...recorded, ...awaited, ...tasks.flatMap(mountedVolumesOf)]);
    const paths = new Map<string, VolumePath>(ofVolumes);
    for (const path of [...needed].filter(isBoundPath)) paths.set(path, { path, isBound: true });
    const pathOf = (name: string) => paths.get(name)?.path ?? [];
    // The watch begins before the records' own looks, so it misses no change after those.
    const found = await this.#directories.watch(
      Array.from(paths.values(), ({ path }) => path),
      {
        awaited: awaited.flatMap(pathOf),
        written: [...recorded].filter((name) => this.#hasWriter(name)).flatMap(pathOf),
      },
    );
    for (const name of recorded) await this.#check(name).catch(unlessLate);
    for (const name of this.#sightings.fromImages.keys())
      if (!paths.has(name)) this.#sightings.fromImages.delete(name);
    const directories = new Map(
      Array.from(paths, ([name, files]) => [
        name,
        this.#sightings.judged(name, files, found.get(files.path)),
      ]),
    );
    return { names: volumeNamesOf(listed, directories, awaited), needed };
  }

  /** Migrates the files of versions up to 0.8.0. There a running task may lack its record, or the record its path in the task. */
  async #recordInherited(): Promise<void> {
    for (const task of this.#unrecorded) {
      const isRecorded = ({ name }: RecordedMount) =>
        this.#records.some((it) => it.volume === name);
      const mounts = recordedMountsOf(task, this.#node);
      const records = this.#records.map((record) => withTarget(record, task, mounts));
      if (!sameValue(records, this.#records)) this.#set(records);
      await this.#recordWriter(
        task,
        mounts.filter((mount) => !isRecorded(mount)),
        { isRunning: true },
      );
    }
    this.#unrecorded = [];
  }

  async #recordWriter(task: Task, mounts: readonly RecordedMount[], { isRunning = false } = {}) {
    for (const { name: volume, target } of mounts) {
      const { identity, disk, directory } = await this.#check(volume);
      const isKept = directory?.storage === "disk" || directory?.storage === "shared";
      if (identity === undefined || (isBoundPath(volume) && !isKept)) continue;
      const generation = randomBelow(this.#components.random, Number.MAX_SAFE_INTEGER).toString(36);
      // The files of a running task are its own, and not a user's.
      const before = isRunning && directory ? withoutFiles(directory) : directory;
      const copy = {
        volume,
        identity,
        disk,
        generation,
        target,
        directory: before,
        foundAtMs: this.#nowMs,
      };
      if (!isRunning) this.#written.add(generation);
      this.#set(withWriter(this.#records, task, copy));
      if (!isRunning && (isEmpty(directory) || isBoundPath(volume))) this.#lookAgain();
    }
  }

  async #lacksFiles(task: Task, name: string): Promise<boolean> {
    await this.#check(name);
    if (this.#records.some((it) => it.volume === name && !isMissing(it))) return false;
    if (!isEmpty(await this.#directoryFor(task, name))) return false;
    this.#lookAgain();
    return true;
  }

  /** Compares the name's records with its copy. A record that changes during the look is newer than the look. */
  async #check(name: string): Promise<Sighting> {
    const uses = new Map(
      this.#records
        .filter(({ volume }) => volume === name)
        .map((record) => [
          record,
          { isWritten: this.#isWritten(record), wasWritten: this.#wasWritten(record) },
        ]),
    );
    const sighting = await this.#sightings.of(name);
    const records = this.#records.flatMap((record) => {
      const use = uses.get(record);
      if (use === undefined) return record;
      if (use.isWritten && this.#seesTasks) this.#written.add(record.generation);
      else this.#written.delete(record.generation);
      const checked = checkedRecord(record, sighting, use, this.#nowMs);
      return sameValue(checked, record) ? record : (checked ?? []);
    });
    if (!sameValue(records, this.#records)) this.#set(records);
    return sighting;
  }

  #directoryFor(task: Task, name: string): Promise<Directory | undefined> {
    const device = boundDeviceOf(this.#mountOf(task, name)?.volumeOptions?.driverConfig?.options);
    return this.#sightings.forContainer(name, device);
  }

  #mountOf(task: Task, name: string): Mount | undefined {
    return task.spec.containerSpec.mounts?.find(
      (each) => directoryNameOf(task, this.#node, each) === name,
    );
  }

  #volumesOf(task: Task, { isWritten = false } = {}): readonly string[] {
    return (task.spec.containerSpec.mounts ?? [])
      .filter((mount) => isLocalVolume(mount) && !(isWritten && mount.readOnly === true))
      .flatMap((mount) => directoryNameOf(task, this.#node, mount) ?? []);
  }

  #hasWriter(name: string): boolean {
    return this.#records.some((record) => record.volume === name && this.#isWritten(record));
  }

  #isWritten({ writers }: CopyRecord): boolean {
    return writers.some(({ taskID }) => {
      const local = this.#components.facts.now.tasks.get(taskID);
      return local
        ? !isTerminal(local.status.state)
        : this.#inherited.some(({ id }) => id === taskID);
    });
  }

  /**
   * Whether a task has been writing the copy. A task that has failed may have done so because its files vanished, so it
   * has not removed them itself.
   */
  #wasWritten({ generation, writers }: CopyRecord): boolean {
    const last = this.#components.facts.now.tasks.get(writers.at(-1)?.taskID ?? "");
    return this.#written.has(generation) && last?.status.state !== "failed";
  }

  get #nowMs(): number {
    return Math.floor(this.#components.clock.now());
  }

  get #seesTasks(): boolean {
    const { engineContact, isEngineStopping } = this.#components.facts.now;
    return engineContact.state === "answers" && !isEngineStopping;
  }

  get #node(): TemplateNode {
    const { facts, nodeID, hostname } = this.#components;
    const { platform = { architecture: "", os: "" } } = facts.now.engineDescription ?? {};
    return { nodeID, hostname, platform };
  }

  get #records(): readonly CopyRecord[] {
    return this.#components.facts.now.copyRecords;
  }

  #lookAgain(): void {
    const { facts } = this.#components;
    facts.set("directoryEvents", facts.now.directoryEvents + 1);
  }

  #set(records: readonly CopyRecord[]): void {
    const missingFirst = records.toSorted((a, b) => Number(!isMissing(a)) - Number(!isMissing(b)));
    const kept = [true, false].flatMap((isBound) =>
      missingFirst.filter(({ volume }) => isBoundPath(volume) === isBound).slice(-RECORDS_MAX),
    );
    this.#components.facts.set("copyRecords", kept);
    for (const generation of this.#written)
      if (!kept.some((record) => record.generation === generation))
        this.#written.delete(generation);
    this.#file.markDirty();
  }
}

function withoutFiles(directory: Directory): Directory {
  const { hasFiles: _hasFiles, ...rest } = directory;
  return rest;
}

function withTarget(record: CopyRecord, task: Task, mounts: readonly RecordedMount[]): CopyRecord {
  const target = mounts.find(({ name }) => name === record.volume)?.target;
  const writers = record.writers.map((writer) =>
    writer.taskID === task.id ? { ...writer, ...defined({ target }) } : writer,
  );
  return { ...record, writers };
}

function unlessLate(error: unknown): void {
  if (!(error instanceof LateLookError)) throw error;
}
