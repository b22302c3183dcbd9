/**
 * Lets Weft answer at the Docker Engine's usual socket, /var/run/docker.sock, so that users need not set DOCKER_HOST.
 *
 * The Engine keeps its listening socket, and only the file gets another name. So the Engine is not restarted, and its
 * configuration does not change. Each change of the path is one rename(2), so there is always an API behind it.
 */

import {
  existsSync,
  type FSWatcher,
  linkSync,
  lstatSync,
  realpathSync,
  renameSync,
  rmSync,
  symlinkSync,
  watch,
} from "node:fs";
import { basename, dirname } from "node:path";
import type { Clock, Timer } from "../../base/clock.ts";
import { makeDirectory, removeFile, writeFileAtomic } from "../../base/disk/files.ts";
import { ConflictError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { API_SOCKET, isClusterSocket, movedSocketOf } from "../../base/net/engine-socket.ts";

/** Exists on hosts where Weft answers at the path. The unit weft.socket reads it too. */
const WANTED_FILE = "/etc/weft/docker-socket";

/** A new socket of the Engine gets its owner and mode by its path, right after it appears. */
const SETTLE_MS = 200;

export interface DockerSocketInit {
  /** The Engine's usual path. */
  readonly path: string;
  readonly apiSocket?: string;
  readonly wantedFile?: string;
}

export class DockerSocket {
  readonly path: string;
  readonly #apiSocket: string;
  readonly #wantedFile: string;

  constructor({ path, apiSocket = API_SOCKET, wantedFile = WANTED_FILE }: DockerSocketInit) {
    this.path = path;
    this.#apiSocket = apiSocket;
    this.#wantedFile = wantedFile;
  }

  /** Whether Weft answers at the path whenever its daemon runs. */
  get isWanted(): boolean {
    return existsSync(this.#wantedFile);
  }

  get isTaken(): boolean {
    return isClusterSocket(this.path);
  }

  /** Remembers the choice for later starts. */
  choose(api: "cluster" | "engine"): void {
    if (api === "engine") return removeFile(this.#wantedFile);
    makeDirectory(dirname(this.#wantedFile));
    writeFileAtomic(this.#wantedFile, "", 0o644);
  }

  /** Moves the Engine's socket aside, and links the path to Weft's. */
  take(): void {
    const { path } = this;
    if (this.isTaken) return;
    const found = lstatSync(path, { throwIfNoEntry: false });
    if (found !== undefined && !found.isSocket()) {
      throw new ConflictError(`${path} is not the Docker Engine's socket itself, so it stays`);
    }
    const next = `${path}.next`;
    rmSync(next, { force: true });
    // A stopped Engine may have removed its socket.
    if (found !== undefined) {
      linkSync(path, next);
      renameSync(next, movedSocketOf(path));
      // Two names of one file, as after an interrupted attempt, are not renamed.
      rmSync(next, { force: true });
    }
    symlinkSync(this.#linkTarget(), next);
    renameSync(next, path);
  }

  /** Gives the path back to the Engine. */
  release(): void {
    if (!this.isTaken) return;
    const moved = movedSocketOf(this.path);
    if (existsSync(moved)) renameSync(moved, this.path);
    else rmSync(this.path);
  }

  /** Relative if possible, for containers that mount the whole directory. */
  #linkTarget(): string {
    const isBeside = realpathSync(dirname(this.path)) === realpathSync(dirname(this.#apiSocket));
    return isBeside ? basename(this.#apiSocket) : this.#apiSocket;
  }
}

export interface DockerSocketGuardComponents {
  readonly socket: DockerSocket;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Takes the path when the API is up, and again after an Engine has created its socket anew. */
export class DockerSocketGuard {
  readonly #components: DockerSocketGuardComponents;
  #watcher: FSWatcher | undefined;
  #timer: Timer | undefined;

  constructor(components: DockerSocketGuardComponents) {
    this.#components = components;
  }

  start(): void {
    const { socket, log } = this.#components;
    this.#settle();
    try {
      this.#watcher = watch(dirname(socket.path), (_event, name) => {
        if (name === basename(socket.path)) this.#settleSoon();
      });
      this.#watcher.on("error", (error) =>
        log.warn("the Engine's socket is not watched", { error }),
      );
    } catch (error) {
      log.warn("the Engine's socket is not watched", { error });
    }
  }

  stop(): void {
    this.#watcher?.close();
    this.#timer?.cancel();
  }

  #settleSoon(): void {
    this.#timer?.cancel();
    this.#timer = this.#components.clock.timer("docker-socket", SETTLE_MS, () => this.#settle());
  }

  #settle(): void {
    const { socket, log } = this.#components;
    if (!socket.isWanted || socket.isTaken) return;
    try {
      socket.take();
      log.info("Weft answers at the Docker Engine's usual socket", { path: socket.path });
    } catch (error) {
      log.warn("Weft does not answer at the Docker Engine's usual socket", { error });
    }
  }
}
