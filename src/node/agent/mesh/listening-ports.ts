/** Reads the ports that processes of this host listen on from the kernel's tables. */
import { open } from "node:fs/promises";
import { decodeSocketLine, LISTEN } from "../tasks/task-sockets.ts";

const TABLES = ["/proc/net/tcp", "/proc/net/tcp6"];
/** The kernel returns whole lines of one page at a time, with listening sockets first. */
const READ_BYTES = 4_096;

/** TCP ports. Undefined if the tables cannot be read. The number of connections does not matter. */
export async function listeningPorts(): Promise<ReadonlySet<number> | undefined> {
  try {
    const found = await Promise.all(TABLES.map(listeningIn));
    return new Set(found.flat());
  } catch {
    return undefined;
  }
}

async function listeningIn(path: string): Promise<readonly number[]> {
  // A host without IPv6 lacks the IPv6 table.
  const file = await open(path).catch((error: unknown) => {
    if (path.endsWith("6")) return undefined;
    throw error;
  });
  if (file === undefined) return [];
  const ports: number[] = [];
  try {
    const buffer = Buffer.alloc(READ_BYTES);
    for (let rest = ""; ; ) {
      const { bytesRead } = await file.read(buffer);
      const lines = (rest + buffer.toString("latin1", 0, bytesRead)).split("\n");
      rest = lines.pop() ?? "";
      const sockets = lines
        .flatMap((line) => decodeSocketLine(line) ?? [])
        // The heading.
        .filter(({ state }) => !Number.isNaN(state));
      ports.push(...sockets.filter(({ state }) => state === LISTEN).map((each) => each.localPort));
      if (bytesRead === 0 || sockets.some(({ state }) => state !== LISTEN)) return ports;
    }
  } finally {
    await file.close();
  }
}
