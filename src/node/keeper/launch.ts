/**
 * Ensures that this host's keeper runs, has the same build as the daemon, and serves this daemon. It runs in a
 * session of its own, so it survives the daemon and its terminal.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync, readFileSync, readlinkSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { makePrivateDirectory } from "../../base/disk/files.ts";
import { ConflictError, messageOf, SystemError, UnavailableError } from "../../base/errors.ts";
import type { Logger, LogLevel } from "../../base/logger.ts";
import { refuseOldHost } from "../../shared/protocol/old-releases.ts";
import { HTTPKeeperClient } from "./client.ts";
import { KEEPER_SOCKET, type KeeperClient, type KeeperStatus } from "./protocol.ts";

export interface EnsureKeeperOptions {
  readonly dataDir: string;
  /** The keeper version of this program. A running keeper of another version hands over to a new one. */
  readonly version: string;
  /** The command that runs `weft`. `keeper` and its flags are added. */
  readonly executable: readonly string[];
  /** The Docker Engine's socket. */
  readonly engineSocket?: string;
  readonly log: Logger;
  readonly logLevel?: LogLevel;
}

/** A keeper starts in a quarter of a second. After this time the start has failed. */
const START_TIMEOUT_MS = 20_000;
const POLL_MS = 20;
/** How often a keeper that exits at once is started again. A previous one may just have been stopping. */
const STARTS_MAX = 3;
const START_AGAIN_MS = 500;

export async function ensureKeeper(options: EnsureKeeperOptions): Promise<KeeperClient> {
  const { log, version, dataDir, engineSocket } = options;
  const client = new HTTPKeeperClient({ engineSocket });
  const running = await statusOf(client);
  const status = running ?? (await start(options, client));
  assertOurs(status, dataDir);
  refuseOldHost(status.version);
  if (running === undefined) log.info("the keeper is up", { pid: status.pid });
  if (status.version === version) return client;
  log.info("the keeper has another version and hands over", { of: status.version });
  try {
    await client.handOver(commandOf(options));
  } catch (error) {
    // The old keeper still reserves the ports and answers the Engine, so the daemon can start.
    log.error("the keeper did not hand over and continues", { of: status.version, error });
  }
  return client;
}

/** Undefined if no keeper answers. */
async function statusOf(client: KeeperClient): Promise<KeeperStatus | undefined> {
  try {
    return await client.status();
  } catch (error) {
    if (error instanceof UnavailableError) return undefined;
    throw error;
  }
}

function assertOurs(status: KeeperStatus, dataDir: string): void {
  const keeper = `the keeper at ${KEEPER_SOCKET} (process ${status.pid})`;
  if (status.networkNamespace !== readlinkSync("/proc/self/ns/net")) {
    throw new ConflictError(
      `${keeper} serves another network namespace: give this host a /run of its own, or stop that keeper`,
    );
  }
  if (status.dataDir !== dataDir) {
    throw new ConflictError(
      `${keeper} serves another daemon, with data directory ${status.dataDir}, not ${dataDir}. A host has one keeper: stop that process if its daemon is no longer used`,
    );
  }
}

/** Resolves with the status of the first keeper that answers. A second one refuses to start. */
async function start(options: EnsureKeeperOptions, client: KeeperClient): Promise<KeeperStatus> {
  const { dataDir } = options;
  const deadline = performance.now() + START_TIMEOUT_MS;
  for (let starts = 1; ; starts++) {
    const child = await launch(options);
    while (child.exitCode === null && child.signalCode === null) {
      const status = await statusOf(client);
      if (status !== undefined) return status;
      if (performance.now() > deadline) {
        child.kill("SIGKILL");
        throw new SystemError(`the keeper does not start; its log is ${logPath(dataDir)}`);
      }
      await pause(POLL_MS);
    }
    if (starts === STARTS_MAX) throw new SystemError(whyEnded(child, dataDir));
    await pause(START_AGAIN_MS);
  }
}

async function launch(options: EnsureKeeperOptions): Promise<ChildProcess> {
  const [program = "", ...args] = commandOf(options);
  makePrivateDirectory(join(options.dataDir, "keeper"));
  const file = openSync(logPath(options.dataDir), "a", 0o600);
  try {
    const stdio = ["ignore", file, file] as const;
    const child = spawn(program, args, { cwd: "/", detached: true, stdio: [...stdio] });
    await once(child, "spawn");
    child.unref();
    return child;
  } catch (cause) {
    throw new SystemError(`the keeper cannot be started: ${messageOf(cause)}`, { cause });
  } finally {
    closeSync(file);
  }
}

function commandOf({ executable, dataDir, logLevel = "info" }: EnsureKeeperOptions) {
  return [...executable, "keeper", "--data-dir", dataDir, "--log-level", logLevel];
}

function logPath(dataDir: string): string {
  return join(dataDir, "keeper", "keeper.log");
}

function whyEnded(child: ChildProcess, dataDir: string): string {
  const end = child.exitCode ?? child.signalCode;
  const last = readFileSync(logPath(dataDir), "utf8").trimEnd().split("\n").at(-1) ?? "";
  return `the keeper ended at once (${end}): ${last} (its log is ${logPath(dataDir)})`;
}
