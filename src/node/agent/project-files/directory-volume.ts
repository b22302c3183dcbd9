/** The volume that replaces a writable directory of a project. It gets the files of each release. */
import { hash } from "node:crypto";
import { stat } from "node:fs/promises";
import { posix } from "node:path";
import { defined } from "../../../base/data/defined.ts";
import { type PackEntry, privateEntriesOf } from "../../../shared/cluster/tasks/packs.ts";
import type { Layout } from "../../../shared/cluster/volumes/project-mounts.ts";
import type { FileOwner } from "../../engine/engine.ts";
import { type Content, type Copied, type CopyPlan, copiedOf, planCopy } from "./copy-plan.ts";
import { type CopyRecord, EMPTY_RECORD, readRecord, writeRecord } from "./copy-record.ts";
import { OpenTree } from "./open-tree.ts";

/** The mode of a volume that the Engine has just made. */
const ENGINES_MODE = 0o755;
/** The number of names after which a search ends. The directory then counts as having files of the program. */
const SEARCHED_MAX = 5_000;
/** The number of earlier contents in the record. After a restore, an older one counts as the program's. */
const EARLIER_MAX = 5_000;
/** The part of its name that a file keeps when it is set aside. A whole name has 255 bytes at most. */
const NAME_BYTES_MAX = 210;

/** Files of a project. `owner` gets those that other users cannot read. */
export interface Pack {
  readonly entries: readonly PackEntry[];
  readonly owner?: FileOwner;
}

/** The files that one service's task brings. All owners are the host's. */
export interface Delivery {
  readonly service: string;
  readonly tracked: Pack;
  /** The files and directories that only a new volume gets. */
  readonly untracked: Pack;
  readonly layout: Layout;
  /** The owner of a volume that the Engine has just made. */
  readonly root: FileOwner;
  /** The task is among the first after a move to this node. `hasRun`: its predecessor has run with the same files. */
  readonly move?: { readonly id: string; readonly hasRun: boolean };
  /** The ID of an undo, which sets a conflicting file aside. Its new name has this ID, so no web client can guess it. */
  readonly undoID?: string;
}

export class DirectoryVolume {
  readonly #path: string;
  readonly #tree: OpenTree;

  constructor(path: string) {
    this.#path = path;
    this.#tree = new OpenTree(path);
  }

  get hasRecord(): boolean {
    return readRecord(this.#path) !== undefined;
  }

  /** Makes the record of a volume whose running task has these files mounted over it, as 0.9.0 does. Each has left an empty file. */
  async migrate(mounted: readonly PackEntry[]): Promise<void> {
    const left = mounted.map((it) => (it.kind === "file" ? { ...it, data: Buffer.of() } : it));
    await writeRecord(this.#path, { ...EMPTY_RECORD, files: copiedOf(left) });
  }

  /** Resolves with the paths at which `copy` would lose the program's files. It changes no file of the volume. */
  async prepare(delivery: Delivery): Promise<readonly string[]> {
    const record = this.#recordFor(delivery);
    if (record === undefined || hasStartedWith(record, delivery)) return [];
    const { conflicts } = await this.#plan(record.files, delivery.tracked);
    if (conflicts.length > 0 && delivery.undoID !== undefined) return [];
    // Another service may copy this release, which may then be undone before this task starts.
    const { [delivery.service]: _, ...services } = record.services;
    if (conflicts.length === 0) await writeRecord(this.#path, { ...record, services });
    return conflicts;
  }

  /**
   * Copies the files into the volume. It copies nothing if it resolves with conflicts. A volume that has files and no
   * record has moved here, or was restored here. It keeps them all. It gets the missing ones, unless the program
   * has deleted them before the move.
   */
  async copy(delivery: Delivery): Promise<readonly string[]> {
    const { tracked, untracked, move, undoID } = delivery;
    const known = this.#recordFor(delivery);
    if (known !== undefined && hasStartedWith(known, delivery)) return [];
    if (known === undefined && move?.hasRun) {
      await this.#noteCopy(EMPTY_RECORD, delivery);
      return [];
    }
    const mayBeNew = known === undefined || untracked.entries.length > 0;
    const record = mayBeNew && (await this.#hasNoFiles()) ? await this.#firstRecord() : known;
    if (record?.isNew) {
      await this.#lay(delivery);
      await this.#apply(await this.#plan(new Map(), untracked), untracked);
    }
    const isKnown = record?.isNew === false;
    if (isKnown && undoID !== undefined) await this.#setAside(record.files, tracked, undoID);
    const plan = await this.#plan(record?.files ?? new Map(), tracked);
    if (isKnown && undoID === undefined && plan.conflicts.length > 0) return plan.conflicts;
    await this.#apply(plan, tracked);
    await this.#noteCopy(record ?? EMPTY_RECORD, delivery);
    return [];
  }

  /**
   * Notes that a restore has replaced the volume's files. A snapshot has the tracked files of its time. The record takes
   * them for the last copy, so the next task brings its own.
   */
  async noteRestore(): Promise<void> {
    const record = readRecord(this.#path);
    if (record === undefined) return;
    const files = new Map(record.files);
    for (const path of record.files.keys())
      if ((await this.#tree.contentAt(path)) === undefined) files.delete(path);
    for (const [path, contents] of Map.groupBy(record.earlier, ([each]) => each)) {
      const found = await this.#tree.contentAt(path);
      const [, content] = contents.find(([, each]) => each === found) ?? [];
      if (content !== undefined) files.set(path, { content, mode: files.get(path)?.mode ?? 0 });
    }
    await writeRecord(this.#path, { ...record, files, services: {} });
  }

  /** The record that describes the volume's files. After a move back to this node, that of the earlier stay does not. */
  #recordFor({ move }: Delivery): CopyRecord | undefined {
    const record = readRecord(this.#path);
    return move === undefined || record?.move === move.id ? record : undefined;
  }

  async #noteCopy(record: CopyRecord, delivery: Delivery): Promise<void> {
    const files = copiedOf(delivery.tracked.entries);
    await writeRecord(this.#path, {
      files,
      earlier: earlierAfter(record, files),
      services: { ...record.services, [delivery.service]: digestOf(delivery) },
      isNew: false,
      ...defined({ move: delivery.move?.id ?? record.move }),
    });
  }

  /** Makes room for the earlier release's files. A file at a path that this release lacks stays. */
  async #setAside(last: Copied, tracked: Pack, undoID: string): Promise<void> {
    const needed = copiedOf(tracked.entries);
    for (const path of (await this.#plan(last, tracked)).conflicts.filter((it) => needed.has(it))) {
      // With the dot, a pattern such as conf.d/* does not match it.
      const name = `.${Buffer.from(posix.basename(path)).toString("utf8", 0, NAME_BYTES_MAX)}`;
      await this.#tree.rename(path, `${name}.undone-${undoID}`);
    }
  }

  /** Whether the volume has no files. Empty directories do not count. */
  async #hasNoFiles(): Promise<boolean> {
    const paths = ["."];
    for (const path of paths) {
      if (paths.length > SEARCHED_MAX || (await this.#tree.contentAt(path)) !== "directory")
        return false;
      for (const name of await this.#tree.namesIn(path)) paths.push(posix.join(path, name));
    }
    return true;
  }

  /** The record of a volume that has none. It is written first, so that an interrupted copy continues. */
  async #firstRecord(): Promise<CopyRecord> {
    const record = { ...EMPTY_RECORD, isNew: true };
    await writeRecord(this.#path, record);
    return record;
  }

  /** Gives a new volume its directories, owner and mode. A user may have prepared the empty volume with an owner or a mode. */
  async #lay({ layout, root }: Delivery): Promise<void> {
    const { uid, mode: present } = await stat(this.#path);
    const isPrepared = uid !== root.uid || (present & 0o777) !== ENGINES_MODE;
    for (const { path, mode, ...owner } of layout) {
      if ((await this.#tree.contentAt(path)) === undefined)
        await this.#tree.write({ kind: "directory", path, mode }, owner);
      else if (path === "." && !isPrepared) await this.#tree.setAccess(path, mode, owner);
    }
  }

  async #plan(last: Copied, { entries }: Pack): Promise<CopyPlan> {
    const next = copiedOf(entries);
    const found = new Map<string, Content>();
    const paths = new Set([...last.keys(), ...next.keys()]);
    const displaced = new Set<string>();
    for (const path of paths) {
      const content = await this.#tree.contentAt(path);
      if (content !== undefined) found.set(path, content);
      const isInTheWay = next.has(path) && next.get(path)?.content !== "directory";
      if (content !== "directory" || !(isInTheWay || displaced.has(posix.dirname(path)))) continue;
      displaced.add(path);
      for (const name of await this.#tree.namesIn(path)) {
        if (paths.size < SEARCHED_MAX) paths.add(`${path}/${name}`);
        else found.set(`${path}/${name}`, "other");
      }
    }
    return planCopy(last, entries, found);
  }

  async #apply({ removals, writes, modes }: CopyPlan, { entries, owner }: Pack): Promise<void> {
    const privates = new Set(privateEntriesOf(entries));
    for (const path of removals) await this.#tree.remove(path);
    for (const entry of writes)
      await this.#tree.write(entry, privates.has(entry) ? owner : undefined);
    for (const { path, mode } of modes) await this.#tree.setAccess(path, mode);
  }
}

function earlierAfter({ files, earlier }: CopyRecord, next: Copied): CopyRecord["earlier"] {
  const replaced = [...files]
    .filter(([path, { content }]) => next.get(path)?.content !== content)
    .map(([path, { content }]) => [path, content] as const);
  return [...earlier, ...replaced].slice(-EARLIER_MAX);
}

/**
 * Whether the service's last task has started with these files. A restart changes no file. So a service of an earlier
 * release, as in an inactive profile, does not bring its old files back.
 */
function hasStartedWith({ services }: CopyRecord, delivery: Delivery): boolean {
  return services[delivery.service] === digestOf(delivery);
}

function digestOf({ tracked, untracked }: Delivery): string {
  const files = [tracked, untracked].map(({ entries }) => [...copiedOf(entries)]);
  return hash("sha256", JSON.stringify(files), "base64url");
}
