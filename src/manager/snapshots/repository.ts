/** Runs restic. It gets the repository's address and credentials only through its environment. */
import { spawn } from "node:child_process";
import { homedir } from "node:os";
import type { Writable } from "node:stream";
import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { SystemError } from "../../base/errors.ts";
import { type StreamingProgram, startProgram } from "../../base/process/streaming-program.ts";
import { MASK, masked } from "../../base/text/masked.ts";
import { plainLine } from "../../base/text/plain-text.ts";
import type { RepositoryAccess, RestoredCopy } from "../store/records/snapshot-records.ts";
import {
  type Archive,
  kindTag,
  readCatalog,
  type SavedSnapshot,
  type SnapshotHead,
  tagsOf,
} from "./catalog.ts";

/** restic's cache in a manager's directory. Its files are encrypted. */
export const RESTIC_CACHE = "restic-cache";
/** The snapshots that stay. Recent snapshots all stay. Otherwise a second one would displace the first one of its day at once. */
const KEPT = ["--keep-within=2d", "--keep-daily=7", "--keep-weekly=4", "--keep-monthly=6"];
const KEPT_REPLACED = ["--keep-within=30d"];
/** The share of the data that one check reads. */
const CHECKED_SHARE = "5%";
const LOCKED = "repository is already locked";
/** The line of restic 0.18 for a dead server, wrong keys or a missing bucket. It then retries for a quarter of an hour. */
const OPENING_RETRIED = /^Stat\(<config\/>\) returned error, retrying after [^:]*: (.*)/m;
/** The number of such lines at which restic is ended. */
const OPENINGS_MAX = 2;
/** The length at which a message of restic is cut. */
const MESSAGE_LENGTH_MAX = 500;

/** A failure of restic or of its storage, and not of a volume. */
export class RepositoryError extends SystemError {}
/** Another restic uses the repository, or has died within the last 30 minutes. */
export class RepositoryLockedError extends RepositoryError {}

type Content = AsyncIterable<Uint8Array>;

/** One archive on its way into the repository. Disposal ends an upload that has got no content. */
export interface Upload extends AsyncDisposable {
  /** Stores an archive. If `content` throws, it stores nothing, and rejects with that error. */
  save(content: Content): Promise<void>;
}

export interface Repository {
  /** Creates the repository unless it exists. Resolves with whether it is new. */
  prepare(): Promise<boolean>;
  /** Removes the locks of dead processes. */
  unlock(): Promise<void>;
  list(): Promise<readonly SavedSnapshot[]>;
  /** Starts restic, which takes most of a second to derive its key and to take its lock. */
  upload(head: SnapshotHead, archive: Archive): Upload;
  /** Writes an archive into the stream, and ends that only after the whole archive. */
  read(source: RestoredCopy["source"], into: Writable): Promise<void>;
  /** Removes this cluster's old archives, and no other's. */
  expire(cluster: string): Promise<void>;
  check(): Promise<void>;
}

export type OpenRepository = (access: RepositoryAccess, signal: AbortSignal) => Repository;

/** The repository's address without the password in a URL. */
export function shownRepository(repository: string): string {
  return repository.replace(/(:\/\/[^:/@]*:).*@/s, `$1${MASK}@`);
}

export class ResticRepository implements Repository {
  readonly #access: RepositoryAccess;
  readonly #cacheDir: string;
  readonly #signal: AbortSignal;

  constructor(access: RepositoryAccess, cacheDir: string, signal: AbortSignal) {
    this.#access = access;
    this.#cacheDir = cacheDir;
    this.#signal = signal;
  }

  async prepare(): Promise<boolean> {
    // This takes a lock, so it also shows that the credentials allow writes.
    const opening = this.#start(["cat", "config"]);
    opening.child.stdout?.resume();
    const { stderr } = await opening.ended;
    const isAbsent = stderr.includes("Is there a repository at the following location?");
    if (isAbsent) await this.#run("init");
    // The lock of an expiry shows that the password is right.
    else if (!stderr.includes(LOCKED)) await this.#succeeded(opening);
    return isAbsent;
  }

  async unlock(): Promise<void> {
    await this.#run("unlock");
  }

  async list(): Promise<readonly SavedSnapshot[]> {
    return readCatalog(JSON.parse(await this.#run("snapshots", "--no-lock", "--json")));
  }

  upload(head: SnapshotHead, archive: Archive): Upload {
    const cancel = new AbortController();
    // All archives of a snapshot have its time, so that they expire together.
    const time = new Date(head.timeMs).toISOString().slice(0, 19).replace("T", " ");
    const words = [
      ...["backup", "--quiet", "--stdin", `--stdin-filename=${archive.file}`],
      ...[`--host=${head.cluster}`, `--time=${time}`],
      ...tagsOf(head, archive).map((tag) => `--tag=${tag}`),
    ];
    const start = () => holdingInput(this.#start(words, cancel.signal));
    let restic = start();
    return {
      save: (content) => {
        // The reason of an early failure may have passed, such as a lock.
        if (restic.child.exitCode !== null) restic = start();
        return this.#feed(restic, content, cancel);
      },
      async [Symbol.asyncDispose]() {
        cancel.abort();
        await restic.ended;
      },
    };
  }

  async #feed(restic: StreamingProgram, content: Content, cancel: AbortController): Promise<void> {
    const input = restic.child.stdin as Writable;
    let failure: { readonly error: unknown } | undefined;
    async function* watched() {
      try {
        yield* content;
      } catch (error) {
        failure = { error };
        cancel.abort();
      }
    }
    const isWritten = await pipeline(watched(), input, { end: false }).then(
      () => failure === undefined,
      () => false,
    );
    if (isWritten) input.end();
    if (failure === undefined) return await this.#succeeded(restic);
    await restic.ended;
    throw failure.error;
  }

  async read({ resticID, file }: RestoredCopy["source"], into: Writable): Promise<void> {
    const cancel = new AbortController();
    const restic = this.#start(["dump", "--no-lock", resticID, `/${file}`], cancel.signal);
    try {
      await pipeline(restic.child.stdout ?? [], into, { end: false });
      await this.#succeeded(restic);
      into.end();
    } finally {
      cancel.abort();
      await restic.ended;
    }
  }

  async expire(cluster: string): Promise<void> {
    const forget = ["forget", "--quiet", "--prune", `--host=${cluster}`, "--group-by=host,paths"];
    await this.#run(...forget, `--tag=${kindTag("regular")}`, ...KEPT);
    await this.#run(...forget, `--tag=${kindTag("replaced")}`, ...KEPT_REPLACED);
  }

  async check(): Promise<void> {
    await this.#run("check", "--quiet", `--read-data-subset=${CHECKED_SHARE}`);
  }

  #start(words: readonly string[], cancel?: AbortSignal): StreamingProgram {
    const { repository, password, variables } = this.#access;
    const proxies = Object.entries(process.env).filter(([key]) => /^(https?|no)_proxy$/i.test(key));
    const environment = {
      ...Object.fromEntries(proxies),
      // For sftp and rclone, which find their keys there.
      HOME: homedir(),
      RESTIC_CACHE_DIR: this.#cacheDir,
      ...variables,
      TZ: "UTC",
      RESTIC_REPOSITORY: repository,
      RESTIC_PASSWORD: password,
    };
    const signal = AbortSignal.any(cancel ? [this.#signal, cancel] : [this.#signal]);
    const restic = startProgram(["restic", ...words], { environment, signal });
    let openings = 0;
    restic.child.stderr?.on("data", (output: string) => {
      openings += output.split("\n").filter((line) => OPENING_RETRIED.test(line)).length;
      if (openings >= OPENINGS_MAX && !restic.child.killed) restic.child.kill("SIGINT");
    });
    return restic;
  }

  async #run(...words: readonly string[]): Promise<string> {
    const restic = this.#start(words);
    restic.child.stdin?.end();
    const output = text(restic.child.stdout ?? ReadableStream.from([])).catch(() => "");
    await this.#succeeded(restic);
    return await output;
  }

  async #succeeded({ ended }: StreamingProgram): Promise<void> {
    const { status, stderr } = await ended;
    this.#signal.throwIfAborted();
    if (status === 0) return;
    if (status === 127)
      throw new RepositoryError("the leader cannot run restic: install it on all managers");
    throw resticFailure(stderr, this.#access);
  }
}

/**
 * Returns restic's input, which stays open until `end()`. restic stores whatever it has read when its input ends, and the
 * input of a killed daemon ends. So a second process keeps it open while restic lives. Only `end()` then ends it, which
 * shuts the socket down.
 */
function holdingInput(restic: StreamingProgram): StreamingProgram {
  const { child, ended } = restic;
  child.stdout?.resume();
  if (child.pid === undefined) return restic;
  const holder = spawn("tail", [`--pid=${child.pid}`, "-f", "/dev/null"], {
    stdio: ["ignore", "ignore", "ignore", child.stdin],
  });
  holder.on("error", () => child.kill("SIGKILL"));
  void ended.then(() => holder.kill());
  return restic;
}

/** restic's own reason, without credentials. */
export function resticFailure(stderr: string, access: RepositoryAccess): RepositoryError {
  const { repository, password, variables } = access;
  const lines = stderr.split("\n").filter((line) => line.trim() !== "");
  const locked = lines.find((line) => line.includes(LOCKED));
  const last = lines.findLast((it) => it.startsWith("Fatal:")) ?? lines.at(-1) ?? "";
  const retried = last.includes("context canceled") ? OPENING_RETRIED.exec(stderr)?.[1] : undefined;
  const line = locked ?? retried ?? last;
  const inURL = /:\/\/[^:/@]*:(.*)@/s.exec(repository)?.[1] ?? "";
  const reason = masked(line.replace(/^Fatal: /, ""), [
    password,
    inURL,
    ...Object.values(variables),
  ]).replaceAll(/(:\/\/[^\s:/@]*:)\S*@/g, `$1${MASK}@`);
  const message = `restic: ${plainLine(reason, MESSAGE_LENGTH_MAX) || "it was ended by a signal"}`;
  return locked === undefined ? new RepositoryError(message) : new RepositoryLockedError(message);
}
