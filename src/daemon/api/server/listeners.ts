/**
 * The API's sockets. The unix socket belongs to root and the group `docker`. TCP requires TLS with client
 * certificates, because access to the API is root access to the host.
 */
import { once } from "node:events";
import {
  chmodSync,
  chownSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readFileSync,
  unlinkSync,
} from "node:fs";
import type { Server } from "node:http";
import { connect, type ListenOptions } from "node:net";
import { dirname } from "node:path";
import { ConflictError, messageOf, SystemError } from "../../../base/errors.ts";
import type { Logger } from "../../../base/logger.ts";
import type { ApiAddress } from "./address.ts";

const SOCKET_MODE = 0o660;
/** See chown(2). */
const SAME_OWNER = -1;
const SOCKET_GROUP = "docker";
const STOP_UNITS = "systemctl stop weft weft.socket weft-discovery.socket";

/** The first file descriptor that systemd passes on (sd_listen_fds(3)). */
const LISTEN_FDS_START = 3;

/** Listens for root and the group `docker`. */
export async function listenUnix(server: Server, path: string, log: Logger): Promise<void> {
  await listenAt(server, path);
  const gid = groupID(SOCKET_GROUP);
  if (gid === undefined) {
    log.info("the host has no group docker, so only root can use the API socket", { path });
  } else {
    try {
      chownSync(path, SAME_OWNER, gid);
    } catch (error) {
      // The process is not root, or its user namespace lacks the group.
      log.warn("cannot give the API socket to the group docker", { path, error });
    }
  }
  chmodSync(path, SOCKET_MODE);
}

/** Listens for every user of a container that mounts the socket. Its directory keeps the host's users out. */
export async function listenForMounts(server: Server, path: string): Promise<void> {
  await listenAt(server, path);
  chmodSync(dirname(path), 0o700);
  chmodSync(path, 0o666);
}

async function listenAt(server: Server, path: string): Promise<void> {
  const fd = systemdSocket(path);
  if (fd === undefined) return await bindUnix(server, path);
  if (!existsSync(path)) {
    throw new SystemError(`${path} was deleted: run '${STOP_UNITS}', and start Weft again`);
  }
  await listen(server, { fd });
}

/**
 * A socket that outlives the daemon (packaging/systemd/weft.socket names its descriptor after the path). Containers
 * that have mounted it stay connected when the daemon restarts.
 */
export function systemdSocket(path: string): number | undefined {
  const { LISTEN_FDNAMES = "", LISTEN_PID } = process.env;
  const index = LISTEN_FDNAMES.split(":").indexOf(path);
  return Number(LISTEN_PID) === process.pid && index >= 0 ? LISTEN_FDS_START + index : undefined;
}

/** Replaces the socket of a daemon that has ended. Refuses the socket of a running one. */
async function bindUnix(server: Server, path: string): Promise<void> {
  mkdirSync(dirname(path), { recursive: true });
  await removeStaleSocket(path);
  // The umask protects the socket until its mode is set.
  const umask = process.umask(0o177);
  try {
    const listening = listen(server, { path });
    process.umask(umask);
    await listening;
  } finally {
    process.umask(umask);
  }
}

/** Listens on TCP. */
export function listenTcp(
  server: Server,
  address: Extract<ApiAddress, { kind: "tcp" }>,
): Promise<void> {
  return listen(server, { host: address.host, port: address.port });
}

/** The group's ID in /etc/group; undefined without the group. */
function groupID(name: string): number | undefined {
  let text: string;
  try {
    text = readFileSync("/etc/group", "utf8");
  } catch {
    return undefined;
  }
  const line = text.split("\n").find((entry) => entry.startsWith(`${name}:`));
  const gid = Number(line?.split(":")[2]);
  return line !== undefined && Number.isInteger(gid) ? gid : undefined;
}

async function listen(
  server: Server,
  options: ListenOptions | { readonly fd: number },
): Promise<void> {
  await once(server.listen(options), "listening");
}

async function removeStaleSocket(path: string): Promise<void> {
  const found = lstatSync(path, { throwIfNoEntry: false });
  if (found === undefined) return;
  if (!found.isSocket()) {
    throw new SystemError(
      `${path} is there and is no socket: move it away, or choose another host`,
    );
  }
  if (await isAnswered(path)) {
    throw new ConflictError(
      `another weft daemon is running: unix://${path} is answered already. If systemd keeps the socket, run '${STOP_UNITS}'`,
    );
  }
  unlinkSync(path);
}

function isAnswered(path: string): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const probe = connect({ path });
    probe.once("connect", () => {
      probe.destroy();
      resolve(true);
    });
    probe.once("error", (error: NodeJS.ErrnoException) => {
      if (error.code === "ECONNREFUSED" || error.code === "ENOENT") resolve(false);
      else reject(new SystemError(`cannot tell whether ${path} is in use: ${messageOf(error)}`));
    });
  });
}
