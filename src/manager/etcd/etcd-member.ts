/**
 * Runs this manager's etcd as a child process. etcd opens no TCP port. It listens on unix sockets in its working
 * directory, and reaches its peers through sockets of the relay. It is killed when the daemon ends, and restarted when
 * it exits by itself.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { chmodSync, rmSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { type Clock, delay, type Timer } from "../../base/clock.ts";
import { present } from "../../base/data/defined.ts";
import { makePrivateDirectory } from "../../base/disk/files.ts";
import { messageOf, SystemError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { killChild } from "../../base/process/kill-child.ts";
import { timingOptions } from "./elections.ts";
import { EtcdClient } from "./etcd-client.ts";
import { hasEtcdData } from "./store-backend-file.ts";

/** The delay before etcd is restarted. It doubles after each exit, up to RETRY_MS_MAX. */
const RETRY_MS = 100;
const RETRY_MS_MAX = 10_000;
/** After a run of this length, the next restart has the shortest delay again. */
const WELL_MS = 10_000;
const READY_POLL_MS = 25;
const STATUS_MS = 500;
/** The limits of one transaction, which may write a service with thousands of tasks. */
const OPERATIONS_MAX = 65_536;
const REQUEST_BYTES_MAX = 64 * 1024 * 1024;
/**
 * The time for which etcd keeps earlier values, up to twice as long. Managers that lose their connection to etcd for a
 * moment need them. A limit in revisions would not bound their size: one revision may change thousands of tasks.
 */
const HISTORY = "5m";
/** etcd takes a snapshot after this many entries in its log. It then removes the log's earlier segments. */
export const SNAPSHOT_ENTRIES = 1_000;
/** The number of entries that etcd keeps in memory at a snapshot. A member that has missed more gets the whole database. */
export const CATCH_UP_ENTRIES = 1_000;
/** A new member that has not found the others after this time is not one of their members any more. */
const JOIN_MS_MAX = 20_000;
/** The error of a new member whose list of members is outdated. */
const OUTDATED = "error validating peerURLs";
/** The panic of a member that gets a request just after its removal. A stack trace follows it. */
const REMOVED = "failed to find local ID in cluster members";
/** The panic of a member whose data is older than what it has confirmed to the leader, as after a return to a snapshot. */
const LOST_ENTRIES = "Was the raft log corrupted, truncated, or lost?";
/** The advice in the log once the delay has reached RETRY_MS_MAX. */
const REPAIR = "if the disk has room, stop weft on this host, run 'weft repair' and start it again";
/** etcd's environment. It leaves out HTTP_PROXY, which etcd would use even for unix sockets. */
const ENVIRONMENT = {
  PATH: "/usr/sbin:/usr/bin:/sbin:/bin",
  // Writes wait while a compaction reads one batch of values, and the default of 1,000 configs has 2 GB. It is a
  // variable, because versions without this option ignore it then.
  ETCD_EXPERIMENTAL_COMPACTION_BATCH_LIMIT: "100",
  // etcd makes several copies of each write. With Go's default of 100, they took over 200 MB after a deploy of 10 MB.
  GOGC: "25",
  // etcd has this option from 3.5.14 on, although its help omits it.
  ETCD_EXPERIMENTAL_SNAPSHOT_CATCHUP_ENTRIES: String(CATCH_UP_ENTRIES),
};

/** How a member starts. */
export type EtcdBeginning =
  | { readonly kind: "new" }
  /** The node IDs of all members, this one among them. */
  | { readonly kind: "join"; readonly members: readonly string[] }
  /** With the data on the disk, and without the other members. */
  | { readonly kind: "alone" };

export interface EtcdMemberInit {
  readonly program: string;
  readonly nodeID: string;
  readonly dataDir: string;
  /** The directory of its sockets, which only root can use. */
  readonly runDir: string;
  readonly electionMs?: number | undefined;
  /** Called when the others have removed this member, or did not let it join. Its data is then useless. */
  readonly onExpelled?: () => void;
  /** Called each time that etcd ends with `hasLostEntries`. */
  readonly onLostEntries?: () => void;
  readonly clock: Clock;
  readonly log: Logger;
}

/** The URL at which other members reach a node's member. It names a socket in the working directory of each member. */
export function peerURL(nodeID: string): string {
  return `unix://${peerSocket(nodeID)}`;
}

/** The node ID in a peer URL. */
export function nodeOfPeerURL(url: string): string {
  return /^unix:\/\/n(.+):1$/.exec(url)?.[1] ?? "";
}

/** The name of the socket for a node's member. etcd requires a port, which becomes part of the file's name. */
export function peerSocket(nodeID: string): string {
  return `n${nodeID}:1`;
}

export class EtcdMember {
  readonly client: EtcdClient;
  readonly #init: EtcdMemberInit;
  #beginning: EtcdBeginning = { kind: "new" };
  #child: ChildProcess | undefined;
  #retry: Timer | undefined;
  #retryMs = RETRY_MS;
  #lastLine = "";
  #isRemoved = false;
  #hasLostEntries = false;
  #isGivenUp = false;
  #startedAt = 0;
  readonly #stopped = new AbortController();

  constructor(init: EtcdMemberInit) {
    this.#init = init;
    this.client = new EtcdClient(this.socketPath);
  }

  /** The socket for clients. */
  get socketPath(): string {
    return join(this.#init.runDir, "client:1");
  }

  get pid(): number | undefined {
    return this.#child?.pid;
  }

  /** Whether the last process has ended with LOST_ENTRIES. The next one may succeed under another leader. */
  get hasLostEntries(): boolean {
    return this.#hasLostEntries;
  }

  start(beginning: EtcdBeginning): void {
    this.#beginning = beginning;
    this.#startedAt = this.#init.clock.monotonic();
    const { dataDir, runDir } = this.#init;
    for (const directory of [dataDir, runDir]) {
      makePrivateDirectory(directory);
      chmodSync(directory, 0o700);
    }
    this.#run();
  }

  /** Resolves when etcd answers. A member answers when it has found the others, or has a vote. */
  async ready(signal?: AbortSignal): Promise<void> {
    for (;;) {
      signal?.throwIfAborted();
      if (this.#stopped.signal.aborted) throw new SystemError(`etcd was stopped ${this.#lastLine}`);
      try {
        await this.client.status(STATUS_MS);
        // A restart uses the members in the data on the disk.
        this.#beginning = { kind: "new" };
        return;
      } catch {
        await delay(this.#init.clock, "etcd ready", READY_POLL_MS);
      }
    }
  }

  async stop(): Promise<void> {
    this.#stopped.abort();
    this.#retry?.cancel();
    this.client.close();
    await killChild(this.#child);
  }

  #run(): void {
    const { program, runDir, clock, log } = this.#init;
    // etcd cannot listen if a killed process has left its socket.
    for (const socket of ["client:1", peerSocket(this.#init.nodeID)]) {
      rmSync(join(runDir, socket), { force: true });
    }
    const startedAt = clock.monotonic();
    this.#lastLine = "";
    this.#isRemoved = false;
    this.#hasLostEntries = false;
    const child = spawn("setpriv", ["--pdeathsig", "KILL", "--", program, ...this.#options()], {
      cwd: runDir,
      env: ENVIRONMENT,
      stdio: ["ignore", "ignore", "pipe"],
    });
    this.#child = child;
    const lines = createInterface({ input: child.stderr });
    lines.on("line", (line) => {
      this.#lastLine = line;
      this.#isRemoved ||= line.includes(REMOVED);
      this.#hasLostEntries ||= line.includes(LOST_ENTRIES);
      log.debug("etcd", { line });
    });
    child.once("error", (error) => {
      this.#lastLine = messageOf(error);
    });
    // Comes after the last line, unlike "exit".
    child.once("close", (code, signal) => {
      if (clock.monotonic() - startedAt >= WELL_MS) this.#retryMs = RETRY_MS;
      if (this.#isExpelled(code) && !this.#stopped.signal.aborted) this.#init.onExpelled?.();
      if (this.#hasLostEntries && !this.#stopped.signal.aborted) this.#init.onLostEntries?.();
      this.#again(`exit ${code ?? signal}`);
    });
  }

  #isExpelled(exitCode: number | null): boolean {
    // etcd has this exit code only when it learns that it was removed.
    if (exitCode === 0 || this.#isRemoved || this.#lastLine.includes(OUTDATED)) return true;
    const { clock, dataDir } = this.#init;
    const isJoining = this.#beginning.kind === "join" && !hasEtcdData(dataDir);
    return isJoining && clock.monotonic() - this.#startedAt > JOIN_MS_MAX;
  }

  /** Does not start etcd again. `stop` is still necessary. */
  giveUp(): void {
    this.#isGivenUp = true;
    this.#retry?.cancel();
  }

  #again(why: string): void {
    if (this.#stopped.signal.aborted || this.#isGivenUp) return;
    const { clock, log } = this.#init;
    const advice = present({ fix: this.#retryMs === RETRY_MS_MAX && REPAIR });
    log.warn("etcd has ended and is started again", { why, lastLine: this.#lastLine, ...advice });
    this.#retry?.cancel();
    this.#retry = clock.timer("etcd", this.#retryMs, () => this.#run());
    this.#retryMs = Math.min(2 * this.#retryMs, RETRY_MS_MAX);
  }

  #options(): string[] {
    const { nodeID, dataDir, electionMs } = this.#init;
    const isNew = !hasEtcdData(dataDir);
    const beginning = this.#beginning;
    const members = isNew && beginning.kind === "join" ? beginning.members : [nodeID];
    const state = beginning.kind === "new" ? "new" : "existing";
    return [
      `--name=${nodeID}`,
      `--data-dir=${dataDir}`,
      `--listen-peer-urls=${peerURL(nodeID)}`,
      `--initial-advertise-peer-urls=${peerURL(nodeID)}`,
      "--listen-client-urls=unix://client:1",
      "--advertise-client-urls=unix://client:1",
      `--initial-cluster=${members.map((each) => `${each}=${peerURL(each)}`).join()}`,
      `--initial-cluster-state=${state}`,
      ...(beginning.kind === "alone" ? ["--force-new-cluster"] : []),
      ...timingOptions(electionMs),
      "--pre-vote",
      // etcd may consider a reachable member unreachable for a long time, and would then refuse new members. Weft
      // checks the quorum itself.
      "--strict-reconfig-check=false",
      `--max-txn-ops=${OPERATIONS_MAX}`,
      `--max-request-bytes=${REQUEST_BYTES_MAX}`,
      // `Quota` limits the size instead.
      "--quota-backend-bytes=-1",
      "--auto-compaction-mode=periodic",
      `--auto-compaction-retention=${HISTORY}`,
      `--snapshot-count=${SNAPSHOT_ENTRIES}`,
      // etcd keeps the segments that it needs in any case. Earlier ones have removed secrets.
      "--max-wals=1",
      "--logger=zap",
      "--log-level=error",
    ];
  }
}
