/** Things that must end with this process, also if it is killed. */
import { spawn, spawnSync } from "node:child_process";
import { mkdtempSync } from "node:fs";
import type { Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** A socket's path has 104 bytes on macOS, and ssh gives a meaning to characters such as ":". */
const SUITABLE_PARENT = /^\/[\w/.+-]{0,60}$/;
/** The input ends with the process that has its other end. */
const AFTER_INPUT = 'read -r _; exec "$@"';

/** A new directory for sockets that only this user can enter. `leave` runs before its removal, with the path as $1. */
export function privateDirectory(leave = ":"): string {
  const directory = mkdtempSync(join(SUITABLE_PARENT.test(tmpdir()) ? tmpdir() : "/tmp", "weft-"));
  atProcessEnd("/bin/sh", "-c", `${leave}; command -p rm -rf -- "$1"`, "sh", directory);
  return directory;
}

/**
 * Runs a program when this process ends. After a signal, a waiting shell does that. The shell has its own session, so
 * Ctrl-C does not reach it. Returns a function that withdraws the program.
 */
export function atProcessEnd(program: string, ...words: readonly string[]): () => void {
  const waiter = spawn("/bin/sh", ["-c", AFTER_INPUT, "sh", program, ...words], {
    detached: true,
    stdio: ["pipe", "ignore", "ignore"],
  });
  waiter.unref();
  (waiter.stdin as Socket).unref();
  const withdraw = () => {
    process.off("exit", run);
    waiter.kill("SIGKILL");
  };
  const run = () => {
    spawnSync(program, words, { stdio: "ignore" });
    withdraw();
  };
  process.once("exit", run);
  return withdraw;
}
