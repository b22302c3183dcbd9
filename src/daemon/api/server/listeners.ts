/**
 * The API's sockets. The unix socket belongs to root and the group `docker`. TCP requires TLS with client
 * certificates, because access to the API is root access to the host.
 */
import { once } from "node:events";
import { chmodSync, chownSync, lstatSync, mkdirSync, readFileSync, unlinkSync } from "node:fs";
import type { Server } from "node:http";
import { connect, type ListenOptions } from "node:net";
import { dirname } from "node:path";
import { ConflictError, messageOf, SystemError } from "../../../base/errors.ts";
import type { Logger } from "../../../base/logger.ts";
import type { HostAddress } from "./address.ts";

const SOCKET_MODE = 0o660;
const SOCKET_GROUP = "docker";

/** The first file descriptor that systemd passes on (sd_listen_fds(3)). */
const LISTEN_FDS_START = 3;

/** Listens on a unix socket. If systemd has passed one for this path, that one is used. */
export async function listenUnix(server: Server, path: string, log: Logger): Promise<void> {
  const inherited = systemdSocket(path);
  await (inherited === undefined ? bindUnix(server, path) : listen(server, { fd: inherited }));
  const gid = groupID(SOCKET_GROUP);
  if (gid === undefined) {
    log.info("the host has no group docker, so only root can use the API socket", { path });
  } else {
    chownSync(path, 0, gid);
  }
  chmodSync(path, SOCKET_MODE);
}

/**
 * A socket that outlives the daemon (packaging/systemd/weft.socket names its descriptor after the path). Containers
 * that have mounted it stay connected when the daemon restarts.
 */
function systemdSocket(path: string): number | undefined {
  const { LISTEN_FDNAMES = "" } = process.env;
  const index = LISTEN_FDNAMES.split(":").indexOf(path);
  return hasSystemdSocket() && index >= 0 ? LISTEN_FDS_START + index : undefined;
}

/** Whether systemd has passed a socket to this process, which outlives it. */
export function hasSystemdSocket(): boolean {
  return Number(process.env["LISTEN_PID"]) === process.pid;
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
  address: Extract<HostAddress, { kind: "tcp" }>,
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
    throw new ConflictError(`another weft daemon is running: unix://${path} is answered already`);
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
