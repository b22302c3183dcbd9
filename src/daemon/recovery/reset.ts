/** Takes every trace of Weft off a host whose daemon does not run. */

import { existsSync, globSync, rmSync } from "node:fs";
import { join } from "node:path";
import { systemClock } from "../../base/clock.ts";
import { removeFile } from "../../base/disk/files.ts";
import { DAEMON_LOCK, lockNetworkNamespace } from "../../base/disk/lock.ts";
import { removeMemoryDirectory } from "../../base/disk/memory-directory.ts";
import { messageOf, UnavailableError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { DISCOVERY_SOCKET, engineSocketOf } from "../../base/net/engine-socket.ts";
import { nftIn } from "../../kernel/nft/open-nft.ts";
import { LEGO_DIRECTORY } from "../../manager/acme/lego.ts";
import { RESTIC_CACHE } from "../../manager/snapshots/repository.ts";
import { readRecordedContainers } from "../../node/agent/tasks/recorded-containers.ts";
import { openDatapath } from "../../node/datapath/index.ts";
import { DockerEngine } from "../../node/engine/docker/docker-engine.ts";
import { HandoverTables } from "../../node/floating/flows/tables.ts";
import { HTTPKeeperClient } from "../../node/keeper/client.ts";
import { keeperVersion } from "../../node/keeper/keeper-version.ts";
import { ensureKeeper } from "../../node/keeper/launch.ts";
import { KEEPER_SOCKET, PLUGIN_SOCKET } from "../../node/keeper/protocol.ts";
import { answers } from "../../node/keeper/unix-listener.ts";
import { removeProxy } from "../../node/proxy/process-files.ts";
import { SECRETS_DIRECTORY } from "../../shared/cluster/tasks/secrets-directory.ts";
import { refuseOldHost } from "../../shared/protocol/old-releases.ts";
import { DockerSocket } from "../host/docker-socket.ts";
import { REPLACED_STORE } from "./repair-replica.ts";

/** The line for the release of Docker's socket. Without this step, the next `docker swarm join` would reach the Engine. */
const SOCKET_RELEASED =
  "'docker' talks to the Engine again. To use Weft once more, start it and run 'weft docker-socket cluster'";

export interface ResetOptions {
  readonly dataDir: string;
  /** Whether the reset keeps the node's state, so that a daemon that starts later is back in its cluster. */
  readonly keepsData: boolean;
  /** Path of the Engine's unix socket. */
  readonly engineSocket: string;
  readonly apiSockets: readonly string[];
  /** The command that runs `weft`, to start a keeper if none runs. */
  readonly executable: readonly string[];
  readonly log: Logger;
  /** Called with one line for each step. */
  readonly say: (text: string) => void;
}

/** Resets the host. Resolves with what could not be removed, in plain words; empty when nothing of Weft is left. */
export async function resetHost(options: ResetOptions): Promise<readonly string[]> {
  const { log, say } = options;
  // This version would not find all that an old release has left. A keeper that hangs does not prevent the reset.
  const keeper = await new HTTPKeeperClient().status().catch(() => undefined);
  if (keeper !== undefined) refuseOldHost(keeper.version);
  const lock = await lockNetworkNamespace(
    DAEMON_LOCK,
    "a weft daemon runs on this host: stop it first",
  );
  const failures: string[] = [];
  const step = async (what: string, work: () => Promise<void>) => {
    say(what);
    try {
      await work();
    } catch (error) {
      failures.push(`${what}: ${messageOf(error)}`);
    }
  };
  // Containers and networks first: the Engine asks the keeper's plugin while it removes them.
  await step("stopping tasks, and removing their containers and Weft's networks", () =>
    removeFromEngine(options),
  );
  await step("stopping the proxy", () => removeProxy());
  await step("stopping the keeper", () => stopKeeper());
  await step("removing links, routes and rules", async () => {
    const kernel = await openDatapath({ log, clock: systemClock }, { isOffloading: false });
    await kernel.datapath.reset();
    await kernel.close();
    await new HandoverTables({ nft: nftIn(undefined), clock: systemClock, log }).reset();
  });
  const stateStep = options.keepsData ? "removing sockets" : `removing state in ${options.dataDir}`;
  await step(stateStep, async () => {
    for (const path of [KEEPER_SOCKET, PLUGIN_SOCKET]) rmSync(path, { force: true });
    const socket = new DockerSocket({ path: options.engineSocket });
    socket.release();
    if (!options.keepsData && socket.isWanted) {
      socket.choose("engine");
      say(SOCKET_RELEASED);
    }
    await removeMemoryDirectory(SECRETS_DIRECTORY);
    await removeMemoryDirectory(LEGO_DIRECTORY);
    await removeRunFiles(options.apiSockets);
    for (const entry of options.keepsData ? [] : STATE) removeFile(join(options.dataDir, entry));
  });
  lock.release();
  return failures;
}

/**
 * Removes Weft's files in /run, except the sockets at which systemd listens. It would not create them again for the next
 * daemon.
 */
async function removeRunFiles(apiSockets: readonly string[]): Promise<void> {
  const paths = (await answers(DISCOVERY_SOCKET)) ? globSync("/run/weft/*") : ["/run/weft"];
  for (const path of [...paths, ...apiSockets]) {
    if (!(await answers(path))) rmSync(path, { recursive: paths.includes(path), force: true });
  }
}

/** Weft's files below its data directory. The directory itself may be the user's, and the volumes' records stay with the volumes. */
const STATE = [
  ...["store", "certificates", "agent", "keeper", "node.json", REPLACED_STORE, "backup.new"],
  ...["daemon.lock", "daemon.lock-journal", RESTIC_CACHE],
];

/**
 * Removes Weft's objects from the Engine. The keeper runs meanwhile, because the Engine asks its plugin at each removal
 * and waits long without an answer.
 */
async function removeFromEngine(options: ResetOptions): Promise<void> {
  const { engineSocket, dataDir, executable, log } = options;
  // The file outlives an Engine that was killed.
  if (!(await answers(engineSocketOf(engineSocket)))) {
    if (!existsSync(join(dataDir, "node.json"))) return;
    throw new UnavailableError(
      "the Docker Engine does not run: start it and run 'weft reset --force' again for the containers and networks that it has of Weft's",
    );
  }
  const engine = new DockerEngine({ clock: systemClock }, { socketPath: engineSocket });
  const recorded = await readRecordedContainers(dataDir);
  const [containers, networks] = await Promise.all([engine.list(recorded), engine.networks()]);
  if (containers.length + networks.length === 0) return;
  await ensureKeeper({ dataDir, version: keeperVersion(), executable, log });
  await Promise.all(containers.map(({ containerID }) => engine.stop(containerID)));
  await Promise.all(containers.map(({ containerID }) => engine.remove(containerID)));
  for (const name of networks) await engine.removeNetwork(name);
}

async function stopKeeper(): Promise<void> {
  // The file outlives a keeper that was killed.
  if (!(await answers(KEEPER_SOCKET))) return;
  await new HTTPKeeperClient({ socketPath: KEEPER_SOCKET }).stop();
}
