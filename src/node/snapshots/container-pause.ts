/** Pauses containers from a process of its own, so that the pause ends even if the daemon dies or hangs. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { SystemError } from "../../base/errors.ts";
import { engineSocketOf, movedSocketOf } from "../../base/net/engine-socket.ts";

/**
 * The program that pauses the containers, prints a line, and lets them continue at the end of its input or of its time.
 * The Engine's socket moves when a daemon ends, so the program tries both paths in turn.
 */
const PROGRAM = `
const { limitMs, sockets, ids } = JSON.parse(process.argv[1]);
const send = (socketPath, path) => new Promise((resolve, reject) => {
  const options = { socketPath, path, method: "POST", agent: false };
  require("node:http").request(options, (answer) => resolve(answer.resume())).on("error", reject).end();
});
const order = (action, attempts) => Promise.all(ids.map(async (id) => {
  for (let attempt = 0; attempt < attempts; attempt++) {
    try { return await send(sockets[attempt % sockets.length], "/containers/" + id + "/" + action); }
    catch { await new Promise((resolve) => setTimeout(resolve, 100)); }
  }
}));
const over = new Promise((resolve) => {
  process.stdin.on("close", resolve).on("error", resolve).resume();
  process.stdout.on("error", resolve);
  for (const name of ["SIGTERM", "SIGINT", "SIGHUP"]) process.on(name, resolve);
  if (limitMs) setTimeout(resolve, limitMs);
});
order("pause", 1)
  .then(() => { process.stdout.write("paused\\n"); return over; })
  .then(() => order("unpause", 600))
  .then(() => process.exit());
`;

export interface Pause extends AsyncDisposable {
  /** Aborted when the containers continue. */
  readonly signal: AbortSignal;
}

/** Resolves when the Engine has answered for all containers. The caller checks their states. */
export async function pauseContainers(
  ids: readonly string[],
  { socketPath, limitMs }: { readonly socketPath: string; readonly limitMs: number | undefined },
): Promise<Pause> {
  const sockets = [engineSocketOf(socketPath), socketPath, movedSocketOf(socketPath)];
  const child = spawn(
    process.execPath,
    ["-e", PROGRAM, JSON.stringify({ limitMs, sockets, ids })],
    {
      env: {},
      detached: true,
      stdio: ["pipe", "pipe", "ignore"],
    },
  );
  child.stdin.on("error", () => {});
  const over = new AbortController();
  const ended = once(child, "exit").finally(() => over.abort());
  await Promise.race([once(child.stdout, "data"), ended]);
  if (over.signal.aborted) throw new SystemError("the process that pauses the writers has ended");
  return {
    signal: over.signal,
    async [Symbol.asyncDispose]() {
      child.stdin.end();
      await ended;
    },
  };
}
