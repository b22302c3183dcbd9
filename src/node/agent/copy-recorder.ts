/** Records who writes each local volume of this host. Like the volumes, the file outlives the node's membership. */
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { type FileFormat, formatFields, readFormatted } from "../../base/disk/file-format.ts";
import { readIfPresent, replaceFile } from "../../base/disk/files.ts";
import { Reconciler } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { type Random, randomBelow } from "../../base/random.ts";
import type { CopyRecord, Task } from "../../shared/cluster/objects.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import { asMissing, withWriter } from "../../shared/cluster/volumes/copy-records.ts";
import { recordedVolumesOf } from "../../shared/cluster/volumes/local-volumes.ts";
import { decodeCopyRecords } from "../../shared/protocol/wire/objects.ts";
import type { Engine, VolumeNames } from "../engine/engine.ts";
import type { FactsOf } from "./facts.ts";

export const COPY_RECORDS_FILE = "volumes.json";
const FORMAT: FileFormat = { current: 1, since: "0.7.0", migrations: [] };
/** Beyond this number the oldest records go, first those of missing copies. */
const RECORDS_MAX = 128;
const RETRY_MS = 30_000;

export interface CopyRecorderComponents {
  readonly facts: FactsOf<"CopyRecorder">;
  readonly engine: Pick<Engine, "inspectVolume" | "localVolumes" | "volumeDisk">;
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
  /** The last daemon's running tasks. One of 0.6.0 has not recorded them. */
  #inherited: readonly Task[] = [];

  constructor(components: CopyRecorderComponents, dataDir: string) {
    const { clock, log } = components;
    this.#components = components;
    this.#path = join(dataDir, COPY_RECORDS_FILE);
    this.#file = new Reconciler({
      clock,
      retryMs: RETRY_MS,
      pass: () =>
        replaceFile(this.#path, JSON.stringify({ ...formatFields(FORMAT), copies: this.#records })),
      onError: (error) => log.warn("the writers of volumes cannot be stored", { error }),
    });
  }

  /** The copies in a damaged file count as unknown. */
  start(running: readonly Task[]): void {
    const { facts, log } = this.#components;
    try {
      const text = readIfPresent(this.#path);
      if (text !== undefined)
        facts.set(
          "copyRecords",
          decodeCopyRecords(readFormatted(this.#path, text, FORMAT)["copies"]),
        );
    } catch (error) {
      log.warn("the writers of volumes cannot be read", { path: this.#path, error });
    }
    const recorded = this.#records.flatMap(({ writers }) => writers.map(({ taskID }) => taskID));
    this.#inherited = running.filter(({ id }) => !recorded.includes(id));
  }

  stop(): Promise<void> {
    return this.#file.stop();
  }

  /** Call it before the task's container starts. Resolves when the disk has taken or refused the records. */
  async record(task: Task): Promise<void> {
    const { facts, engine, nodeID, hostname, random } = this.#components;
    const { platform = { architecture: "", os: "" } } = facts.now.engineDescription ?? {};
    for (const volume of recordedVolumesOf(task, { nodeID, hostname, platform })) {
      const { identity } = (await engine.inspectVolume(volume)) ?? {};
      if (identity === undefined) continue;
      const disk = await engine.volumeDisk();
      const generation = randomBelow(random, Number.MAX_SAFE_INTEGER).toString(36);
      this.#set(withWriter(this.#records, task, { volume, identity, disk, generation }));
      await this.#file.idle();
    }
    for (const volume of task.sentVolumes ?? []) {
      this.#set(this.#records.map((it) => (it.volume === volume ? { ...it, isSent: true } : it)));
      await this.#file.idle();
    }
  }

  /** Lists the Engine's volumes, and notes which recorded copies are missing. */
  async localVolumes(): Promise<VolumeNames> {
    const { engine } = this.#components;
    for (const task of this.#inherited) await this.record(task);
    this.#inherited = [];
    // A record that changes during the Engine's answers is newer than they are.
    const before = this.#records;
    const names = await engine.localVolumes();
    const checked = new Map<CopyRecord, CopyRecord>();
    for (const record of before) {
      const { isMissing: _wasMissing, isDeleted: _wasDeleted, ...rest } = record;
      const isMissing =
        names.localVolumes?.includes(rest.volume) !== true ||
        (await engine.inspectVolume(rest.volume))?.identity !== rest.identity;
      const next = isMissing ? asMissing(record, await engine.volumeDisk()) : rest;
      if (!sameValue(next, record)) checked.set(record, next);
    }
    if (checked.size > 0) this.#set(this.#records.map((each) => checked.get(each) ?? each));
    return names;
  }

  get #records(): readonly CopyRecord[] {
    return this.#components.facts.now.copyRecords;
  }

  #set(records: readonly CopyRecord[]): void {
    const missingFirst = records.toSorted((a, b) => Number(!a.isMissing) - Number(!b.isMissing));
    this.#components.facts.set("copyRecords", missingFirst.slice(-RECORDS_MAX));
    this.#file.markDirty();
  }
}
