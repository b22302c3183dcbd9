/**
 * Unix sockets in the file system. The file of a dead process is replaced, that of a living one never.
 *
 * The socket is bound under a temporary name and then renamed. So the path always exists, and closing a copy of
 * the socket does not delete the file.
 */
import { chmod, mkdir, rename, unlink } from "node:fs/promises";
import { connect, type Server } from "node:net";
import { dirname } from "node:path";
import { ConflictError } from "../../base/errors.ts";

export interface UnixListenInit {
  readonly path: string;
  /** The listener's name, for the error message if the path is in use. */
  readonly what: string;
  /** Mode of the directory if it has to be created. */
  readonly directoryMode: number;
  /** Replaces the socket of a living process. Only for a handover. */
  readonly replace?: boolean;
}

export async function listenUnix(server: Server, init: UnixListenInit): Promise<void> {
  const { path } = init;
  await mkdir(dirname(path), { recursive: true, mode: init.directoryMode });
  if (init.replace !== true && (await answers(path))) {
    throw new ConflictError(`${path} is served by another process: ${init.what} runs only once`);
  }
  const beside = `${path}.${process.pid}`;
  await unlink(beside).catch(() => {});
  await new Promise<void>((resolve, reject) => {
    server.once("error", reject);
    server.listen(beside, () => {
      server.off("error", reject);
      // Accepting can fail when file descriptors run out. Clients try again.
      server.on("error", () => {});
      resolve();
    });
  });
  await chmod(beside, 0o600);
  await rename(beside, path);
}

/** Whether a process accepts connections at the path. */
export function answers(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(path);
    socket.once("connect", () => {
      socket.destroy();
      resolve(true);
    });
    socket.once("error", () => resolve(false));
  });
}

export function closeServer(server: Server): Promise<void> {
  return new Promise((resolve) => {
    if (!server.listening) return resolve();
    server.close(() => resolve());
  });
}
