/** Copies directories from one moment: it pauses their writers, and writes archives to the node's own disk. */
import { type FileHandle, open, rm } from "node:fs/promises";
import { join } from "node:path";
import type { Clock } from "../../base/clock.ts";
import { diskSpaceOf } from "../../base/disk/disk-space.ts";
import { UnavailableError } from "../../base/errors.ts";
import { newID } from "../../base/ids.ts";
import { type FilesAnswer, PAUSE_MS_MAX } from "../../shared/protocol/volume-files.ts";
import type { EngineClient } from "../engine/docker/engine-client.ts";
import { pauseContainers } from "./container-pause.ts";
import { archiveSize, archiveToFile } from "./volume-archive.ts";
import { type VolumeDirectory, type Writer, writersOf } from "./volume-directories.ts";

/** The part of a limited pause in which the Engine lets the containers continue. */
const UNPAUSE_MS = 500;
/** The most that a copy leaves free on the disk. Otherwise it leaves a tenth. */
const RESERVE_BYTES_MAX = 2 * 1024 ** 3;

export interface FilesComponents {
  readonly engine: EngineClient;
  readonly socketPath: string;
  readonly dataDir: string;
  readonly clock: Clock;
}

export interface CopyOrder {
  readonly directories: readonly VolumeDirectory[];
  readonly isLimited: boolean;
  readonly signal: AbortSignal;
  /** Gets the archives' files, which end with it. */
  readonly owner: AsyncDisposableStack;
}

export interface PausedCopy {
  readonly answer: FilesAnswer;
  /** The archives of the directories with files, in their order. */
  readonly archives: readonly FileHandle[];
}

export async function pausedCopy(
  components: FilesComponents,
  { directories, isLimited, signal, owner }: CopyOrder,
): Promise<PausedCopy> {
  const { engine, socketPath, dataDir, clock } = components;
  // This also fills the kernel's cache of directories, which shortens the pause.
  const expected = await sizesOf(directories, signal);
  let room = await roomIn(dataDir);
  if (expected.reduce((sum, size) => sum + size, 0) > room)
    return { answer: { tooLarge: "for the disk" }, archives: [] };
  const ids = (await writersOf(engine, directories)).filter(isRunning).map(({ id }) => id);
  const limitMs = isLimited ? PAUSE_MS_MAX - UNPAUSE_MS : undefined;
  const [sizes, archives]: [number[], FileHandle[]] = [[], []];
  let startMs = 0;
  {
    await using pause =
      ids.length === 0 ? undefined : await pauseContainers(ids, { socketPath, limitMs });
    startMs = clock.monotonic();
    const copying = AbortSignal.any(pause ? [signal, pause.signal] : [signal]);
    try {
      const before = await writersOf(engine, directories);
      requireAtRest(before, before);
      for (const [index, { path }] of directories.entries()) {
        if (path === undefined || expected[index] === 0) sizes.push(0);
        else {
          const file = owner.use(await namelessFile(dataDir));
          const size = await archiveToFile(path, { fd: file.fd, bytesMax: room }, copying);
          if (size === undefined) return { answer: { tooLarge: "for the disk" }, archives: [] };
          room -= size;
          sizes.push(size);
          archives.push(file);
        }
      }
      requireAtRest(before, await writersOf(engine, directories));
    } catch (error) {
      const isLate = pause && clock.monotonic() - startMs > PAUSE_MS_MAX - 2 * UNPAUSE_MS;
      if (isLimited && (isLate || pause?.signal.aborted))
        return { answer: { tooLarge: "for the pause" }, archives: [] };
      throw error;
    }
  }
  const pauseMs = ids.length === 0 ? 0 : Math.ceil(clock.monotonic() - startMs);
  return { answer: { sizes, pauseMs }, archives };
}

export async function sizesOf(
  directories: readonly VolumeDirectory[],
  signal: AbortSignal,
): Promise<readonly number[]> {
  const sizes: number[] = [];
  for (const { path } of directories)
    sizes.push(path === undefined ? 0 : await archiveSize(path, signal));
  return sizes;
}

function isRunning({ state }: Writer): boolean {
  return state === "running" || state === "restarting";
}

/**
 * Throws if a writer has not stayed paused. A deploy or a drain starts and stops containers meanwhile, and the Engine ends
 * a pause for a stop signal.
 */
export function requireAtRest(before: readonly Writer[], after: readonly Writer[]): void {
  const stateIn = (writers: readonly Writer[], { id }: Writer) =>
    writers.find((each) => each.id === id)?.state;
  const hasRun = (writer: Writer) =>
    isRunning(writer) ||
    (!["created", "removing"].includes(writer.state) && writer.state !== stateIn(before, writer));
  const hasContinued = (writer: Writer) =>
    writer.state === "paused" && stateIn(after, writer) !== "paused";
  const writer = after.find(hasRun) ?? before.find(hasContinued);
  if (writer !== undefined)
    throw new UnavailableError(`the container ${writer.name} has run during the copy`);
}

async function roomIn(directory: string): Promise<number> {
  const { freeBytes = 0, totalBytes = 0 } = (await diskSpaceOf(directory)) ?? {};
  return Math.max(0, Math.floor(freeBytes - Math.min(totalBytes / 10, RESERVE_BYTES_MAX)));
}

/** Opens a file without a name. The kernel frees its space when it is closed, also after a crash. */
async function namelessFile(directory: string): Promise<FileHandle> {
  const path = join(directory, `snapshot.${newID()}`);
  const file = await open(path, "wx+", 0o600);
  await rm(path);
  return file;
}
