/** Changes the cluster at a steady rate, whether or not the earlier changes have ended. */
import { randomUUID } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";
import { messageOf } from "../../src/base/errors.ts";
import { unixHttp } from "../../src/lab/unix-http.ts";

const INTERVAL_MS = 2_000;
const TIMEOUT_MS = 120_000;

export interface Write {
  readonly tookMs: number;
  /** Absent after a success. */
  readonly error?: string;
}

/** Creates configs through these sockets in turn, until the signal. Resolves when all have an answer. */
export async function writeUntil(
  sockets: readonly string[],
  signal: AbortSignal,
): Promise<Write[]> {
  const writes: Promise<Write>[] = [];
  while (!signal.aborted) {
    const socket = sockets[writes.length % sockets.length] ?? "";
    writes.push(timed(() => createConfig(socket)));
    await pause(INTERVAL_MS);
  }
  return await Promise.all(writes);
}

export async function timed(write: () => Promise<unknown>): Promise<Write> {
  const start = performance.now();
  const failure = await write().then(
    () => ({}),
    (error: unknown) => ({ error: messageOf(error) }),
  );
  return { tookMs: performance.now() - start, ...failure };
}

async function createConfig(socket: string): Promise<void> {
  const { status, body } = await unixHttp(socket, {
    method: "POST",
    path: "/v1.41/configs/create",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ Name: randomUUID(), Data: btoa("a") }),
    timeoutMs: TIMEOUT_MS,
  });
  if (status !== 201) throw new Error(`${status} ${body.trim()}`);
}
