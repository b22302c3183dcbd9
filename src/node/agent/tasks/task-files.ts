/**
 * Secrets and configs as files for tasks. Each task has a directory in memory, mounted read-only into its container. The data
 * comes from managers and is stored nowhere else. The files outlive the daemon and are removed when the task ends, so the
 * Engine refuses to start its container again.
 */

import { mkdir, open, readdir, readFile, rename, rm, stat, writeFile } from "node:fs/promises";
import { join, posix } from "node:path";
import { ensureInMemory } from "../../../base/disk/memory-directory.ts";
import { InvalidParameterError, UnavailableError } from "../../../base/errors.ts";
import type { Logger } from "../../../base/logger.ts";
import { Serial } from "../../../base/serial.ts";
import type { FileTarget, Task } from "../../../shared/cluster/objects.ts";
import {
  decodePack,
  encodePack,
  isCopied,
  packKeyOf,
  packPartOf,
  privateEntriesOf,
} from "../../../shared/cluster/tasks/packs.ts";
import { expandPayload, type ReadPayload } from "../../../shared/cluster/tasks/payload-template.ts";
import type { TemplateNode } from "../../../shared/cluster/tasks/template.ts";
import type { Payloads } from "../../../shared/protocol/assignment.ts";
import type { ContainerMount, Engine, FileOwner } from "../../engine/engine.ts";
import type { Pack } from "../project-files/directory-volume.ts";
import { makeMountPoints } from "../project-files/mount-points.ts";
import { ownMount, unpack } from "./task-packs.ts";

const DIRECTORY_MODE = 0o700;
const PERMISSIONS = 0o777;
/** Suffix of a directory that is being written. It is renamed when it is complete. */
const UNFINISHED = ".next";

export interface TaskFilesInit {
  readonly directory: string;
  readonly log: Logger;
  readonly engine: Pick<Engine, "containerRoot">;
  /** Makes sure that the directory is in memory; mounts a tmpfs if necessary when absent. */
  readonly ensureInMemory?: ((directory: string) => Promise<void>) | undefined;
}

interface TaskFile {
  readonly kind: "secret" | "config";
  readonly id: string;
  readonly name: string;
  /** The file's name in the task's directory on the host. */
  readonly entry: string;
  readonly target: FileTarget;
}

/** The task that reads the files, on its node. Templates refer to both. */
interface Reader {
  readonly task: Task;
  readonly node: TemplateNode;
}

export class TaskFiles {
  readonly #directory: string;
  readonly #ensureInMemory: (directory: string) => Promise<void>;
  readonly #log: Logger;
  readonly #engine: TaskFilesInit["engine"];
  readonly #removals = new Serial();
  #payloads: Payloads | undefined;

  constructor(init: TaskFilesInit) {
    this.#directory = init.directory;
    this.#log = init.log;
    this.#engine = init.engine;
    this.#ensureInMemory = init.ensureInMemory ?? ensureInMemory;
  }

  /** All secrets and configs of this node's tasks, from a manager. */
  setPayloads(payloads: Payloads): void {
    this.#payloads = payloads;
  }

  /** Writes the task's files unless they are there. Resolves with the mounts for its container. */
  async provide(task: Task, node: TemplateNode): Promise<readonly ContainerMount[]> {
    const files = filesOf(task);
    if (files.length === 0) return [];
    const directory = join(this.#directory, task.id);
    if (!(await exists(directory))) await this.#write(directory, files, { task, node });
    return files
      .filter((file) => !isPart(file))
      .map(({ kind, entry, target }) =>
        ownMount(
          join(directory, entry),
          posix.resolve(kind === "secret" ? "/run/secrets" : "/", target.name),
        ),
      );
  }

  /** Replaces the mounts that name a pack by those of its files. Call it after `provide`. */
  async withPacks(
    task: Task,
    mounts: readonly ContainerMount[],
  ): Promise<readonly ContainerMount[]> {
    const packs = packsAmong(filesOf(task));
    const result = mounts
      .filter((mount) => !isCopied(mount))
      .map((mount) => {
        const parts = packs.get(packKeyOf(mount) ?? "");
        if (parts === undefined) return mount;
        const source = unpackedIn(join(this.#directory, task.id), parts);
        return ownMount(source, posix.resolve("/", mount.target));
      });
    for (const mount of result.filter((each) => !mounts.includes(each)))
      await makeMountPoints(mount.source ?? "", mount, result);
    return result;
  }

  /** A pack that the task's volume gets. Call it after `provide`. */
  async packOf(task: Task, key: string): Promise<Pack> {
    const parts = packsAmong(filesOf(task)).get(key) ?? [];
    const entries = await readPack(join(this.#directory, task.id), parts);
    const root = await this.#engine.containerRoot();
    return { entries, owner: ownerOnHost((parts[0] as TaskFile).target, root) };
  }

  /** The task's secrets as it reads them. Undefined if they are gone. A later `release` waits for this. */
  async secretsOf(task: Task): Promise<readonly string[] | undefined> {
    const secrets = filesOf(task).filter(({ kind }) => kind === "secret");
    if (secrets.length === 0) return [];
    const directory = join(this.#directory, task.id);
    const read = ({ entry }: TaskFile) => readFile(join(directory, entry), "utf8");
    const readPrivate = async (parts: readonly TaskFile[]) =>
      privateEntriesOf(await readPack(directory, parts)).flatMap((entry) =>
        entry.kind === "file" ? Buffer.from(entry.data).toString("utf8") : [],
      );
    const readAll = async () => {
      const plain = secrets.filter((file) => !isPart(file)).map(read);
      return (
        await Promise.all([...plain, ...Array.from(packsAmong(secrets).values(), readPrivate)])
      ).flat();
    };
    return await this.#removals.run(readAll).catch(() => undefined);
  }

  /** Removes the files of a task that has ended. Never rejects: a failed removal is logged, and repeated by the next sweep. */
  release(taskID: string): Promise<void> {
    return this.#run(() => this.#remove(taskID));
  }

  /**
   * Removes the files of all tasks that are not wanted, such as those that an earlier daemon has left. `isWanted` is called
   * right before each removal. Never rejects.
   */
  sweep(isWanted: (taskID: string) => boolean): Promise<void> {
    return this.#run(async () => {
      for (const entry of await entriesOf(this.#directory)) {
        const taskID = entry.endsWith(UNFINISHED) ? entry.slice(0, -UNFINISHED.length) : entry;
        if (!isWanted(taskID)) await this.#remove(taskID);
      }
    });
  }

  /** Resolves when no removal is under way. */
  idle(): Promise<void> {
    return this.#removals.idle();
  }

  #run(removal: () => Promise<void>): Promise<void> {
    return this.#removals.run(removal).catch((error: unknown) => {
      this.#log.error("cannot clean up the secrets of a task that has ended", { error });
    });
  }

  async #remove(taskID: string): Promise<void> {
    const directory = join(this.#directory, taskID);
    for (const path of [directory, `${directory}${UNFINISHED}`]) {
      await rm(path, { recursive: true, force: true });
    }
  }

  /** Writes a task's directory, which appears with all its files, or not at all. */
  async #write(directory: string, files: readonly TaskFile[], reader: Reader): Promise<void> {
    const contents = files.map((file) => this.#expandedContentOf(file, files, reader));
    const root = await this.#engine.containerRoot();
    await mkdir(this.#directory, { recursive: true, mode: DIRECTORY_MODE });
    await this.#ensureInMemory(this.#directory);
    const unfinished = `${directory}${UNFINISHED}`;
    await rm(unfinished, { recursive: true, force: true });
    await mkdir(unfinished, { mode: DIRECTORY_MODE });
    for (const [index, file] of files.entries()) {
      const content = contents[index] as Uint8Array;
      await writeOne(join(unfinished, file.entry), file.target, content, root);
    }
    const { mounts = [] } = reader.task.spec.containerSpec;
    const mounted = mounts.filter((mount) => !isCopied(mount)).map(packKeyOf);
    for (const [key, parts] of packsAmong(files))
      if (mounted.includes(key)) await unpackIn(unfinished, parts, root);
    await rename(unfinished, directory);
  }

  /** The file's content. A template may contain the task's other files. */
  #expandedContentOf(file: TaskFile, files: readonly TaskFile[], reader: Reader): Uint8Array {
    const data = this.#contentOf(file);
    if (this.#payloads?.templates.has(file.id) !== true) return data;
    const read: ReadPayload = (kind, target) => {
      const asked = files.find((each) => each.kind === kind && each.target.name === target);
      return asked && Buffer.from(this.#contentOf(asked)).toString("utf8");
    };
    return expandPayload({ kind: file.kind, name: file.name, data }, { ...reader, read });
  }

  #contentOf({ kind, id, name }: TaskFile): Uint8Array {
    const known = kind === "secret" ? this.#payloads?.secrets : this.#payloads?.configs;
    const data = known?.get(id);
    if (data === undefined) throw new UnavailableError(`${kind} ${name} is not known here yet`);
    return data;
  }
}

function filesOf(task: Task): readonly TaskFile[] {
  const { secrets = [], configs = [] } = task.spec.containerSpec;
  return [
    ...secrets.map(({ secretID: id, secretName: name, file }) => ({
      kind: "secret" as const,
      id,
      name,
      target: file,
    })),
    ...configs.map(({ configID: id, configName: name, file }) => ({
      kind: "config" as const,
      id,
      name,
      target: file,
    })),
  ].flatMap(({ target, ...file }, index) =>
    target === undefined ? [] : [{ ...file, target, entry: `${file.kind}-${index}` }],
  );
}

function isPart({ target }: TaskFile): boolean {
  return packPartOf(target.name) !== undefined;
}

/** The parts of each pack, in their order. */
function packsAmong(files: readonly TaskFile[]): ReadonlyMap<string, readonly TaskFile[]> {
  const numberOf = ({ target }: TaskFile) => packPartOf(target.name)?.number ?? 0;
  const parts = files.filter(isPart).toSorted((a, b) => numberOf(a) - numberOf(b));
  return Map.groupBy(parts, ({ target }) => packPartOf(target.name)?.key ?? "");
}

async function readPack(directory: string, parts: readonly TaskFile[]) {
  const contents = await Promise.all(parts.map(({ entry }) => readFile(join(directory, entry))));
  return decodePack(Buffer.concat(contents));
}

/**
 * Unpacks the parts of a pack. The parts then keep only the list of the entries and the private files, so that the task
 * needs its memory once.
 */
async function unpackIn(directory: string, parts: readonly TaskFile[], root: FileOwner) {
  const entries = await readPack(directory, parts);
  const owner = ownerOnHost((parts[0] as TaskFile).target, root);
  await unpack(entries, unpackedIn(directory, parts), { owner, root });
  const kept = new Set(privateEntriesOf(entries));
  const listed = entries.map((it) =>
    it.kind !== "file" || kept.has(it) ? it : { ...it, data: Buffer.of() },
  );
  for (const [at, { entry }] of parts.entries()) {
    await rm(join(directory, entry));
    await writeFile(join(directory, entry), at === 0 ? encodePack(listed) : "", { mode: 0o600 });
  }
}

function unpackedIn(directory: string, [first]: readonly TaskFile[]): string {
  return join(directory, `${first?.entry}.unpacked`);
}

function ownerOnHost({ uid, gid }: FileTarget, root: FileOwner): FileOwner {
  return { uid: root.uid + ownerOf(uid), gid: root.gid + ownerOf(gid) };
}

async function writeOne(
  path: string,
  target: FileTarget,
  content: Uint8Array,
  root: FileOwner,
): Promise<void> {
  const { uid, gid } = ownerOnHost(target, root);
  const file = await open(path, "wx", 0o600);
  try {
    await file.writeFile(content);
    await file.chown(uid, gid);
    await file.chmod(target.mode & PERMISSIONS);
  } finally {
    await file.close();
  }
}

/** Parses an owner as Docker does, with Go's strconv.Atoi. An empty text is root. */
function ownerOf(text: string): number {
  if (text === "") return 0;
  if (/^\d{1,10}$/.test(text) && Number(text) < 2 ** 32 - 1) return Number(text);
  throw new InvalidParameterError(`strconv.Atoi: parsing ${JSON.stringify(text)}: invalid syntax`);
}

async function exists(path: string): Promise<boolean> {
  try {
    await stat(path);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return false;
    throw error;
  }
}

async function entriesOf(directory: string): Promise<readonly string[]> {
  return (await exists(directory)) ? readdir(directory) : [];
}
