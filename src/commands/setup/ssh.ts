/** Runs commands as root on another host. Only this file knows of ssh, sudo and quoting. */

import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import type { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { messageOf, UnavailableError } from "../../base/errors.ts";
import { command } from "../../base/text/shell-command.ts";

/** A banner and a login shell's greetings come before this line. */
const MARK = "weft-setup-begins";
/** The login shell may be fish or csh, so it gets one line without a backslash or "!". */
const AS_ROOT = `echo ${MARK}; echo ${MARK} >&2; [ "$(id -u)" = 0 ] || set -- sudo -n "$@"; exec "$@"`;
const OPTIONS = [
  // All commands share one login. A key may need a touch, and a firewall may limit new connections.
  ...["ControlMaster=auto", "ControlPersist=10m", "ConnectTimeout=30", "ServerAliveInterval=30"],
  // The user's settings for an interactive session would disturb.
  ...["RequestTTY=no", "RemoteCommand=none", "ClearAllForwardings=yes"],
].flatMap((option) => ["-o", option]);

/** ssh may pass a host's name to the shell of a ProxyCommand. */
export function isDestination(word: string): boolean {
  return /^(ssh:\/\/)?(\w[\w.@-]*@)?(\w[\w.:-]*|\[[\da-f:]+\](:\d+)?)$/i.test(word);
}

/** One word for the shell. */
export function quoted(word: string): string {
  return `'${word.replaceAll("'", "'\\''")}'`;
}

export class Ssh {
  readonly destination: string;
  readonly #options: readonly string[];

  /** `socket` is a free path in a private directory. */
  constructor(destination: string, socket: string) {
    this.destination = destination;
    this.#options = [...OPTIONS, "-S", socket];
  }

  /** Runs a script up to its first failure. It is in no argument list, and does not begin unless all of it has arrived. */
  script(lines: string): Promise<string> {
    // Root's Docker context on that host may name another cluster.
    const environment =
      'unset DOCKER_HOST; export DOCKER_CONTEXT=default LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"';
    return this.run(["sh", "-e"], `{\n${environment}\n${lines}\n} </dev/null; exit\n`);
  }

  /** Resolves with the output. The input stays open after a text, because an HTTP server would take its end for an abort. */
  async run(argv: readonly string[], input: string | Readable): Promise<string> {
    const command = `sh -c ${[AS_ROOT, "sh", ...argv].map(quoted).join(" ")}`;
    const child = spawn("ssh", [...this.#options, "--", this.destination, command]);
    const ended = Promise.all([text(child.stdout), text(child.stderr), once(child, "close")]);
    // The command may end before it has read its input.
    child.stdin.on("error", () => {});
    if (typeof input === "string") child.stdin.write(input);
    else input.once("error", () => child.kill()).pipe(child.stdin);
    const [stdout, stderr] = await ended.catch((cause: unknown) => {
      throw new UnavailableError(`install OpenSSH's client: ${messageOf(cause)}`, { cause });
    });
    if (typeof input !== "string" && input.errored) throw input.errored;
    if (child.exitCode === 0 && stdout.includes(MARK)) return afterMark(stdout);
    throw new UnavailableError(this.#failure(stdout, stderr, child.exitCode));
  }

  /** Ends the shared login. Synchronous, so that it works while the process exits. */
  close(): void {
    spawnSync("ssh", [...this.#options, "-O", "exit", "--", this.destination], { stdio: "ignore" });
  }

  #failure(stdout: string, stderr: string, status: number | null): string {
    if (!stdout.includes(MARK))
      return `${(stdout + stderr).replaceAll("\r", "").trim()}\nThe login failed. Check that ${command("ssh", this.destination)} works, and knows the host's key`;
    // The standard output may have a token.
    const errors = afterMark(stderr) || `the command ended with status ${status}`;
    if (!/sudo.*(required|not found)|sudoers/.test(errors)) return errors;
    return `${errors}\nLog in as root, or allow sudo without a password: 'USER ALL=(ALL) NOPASSWD: ALL' in /etc/sudoers.d/weft`;
  }
}

function afterMark(output: string): string {
  return (output.split(`${MARK}\n`).at(-1) ?? "").trim();
}
