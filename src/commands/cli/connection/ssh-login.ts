/** The one SSH login of a command. All connections share it, because a firewall may limit logins and a key may need a touch. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { rmSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import type { Duplex } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { UnavailableError } from "../../../base/errors.ts";
import { commandLine } from "../../../base/text/shell-command.ts";
import { programConnection } from "./greeting.ts";
import { atProcessEnd, privateDirectory } from "./private-directory.ts";
import { destinationOf, type SshTarget } from "./ssh-target.ts";

/** ssh takes the first value of an option, so these override the user's settings for an interactive session. */
const OVERRIDES = ["RemoteCommand=none", "ClearAllForwardings=yes", "PermitLocalCommand=no"];
/**
 * These hold unless the user has set them. A host that is off then fails, and so does a login that has lost it. The first
 * limit is that of Docker's CLI, and includes the time in which a user types a jump host's passphrase.
 */
const DEFAULTS = [
  { name: "connecttimeout", unset: "none", value: "30" },
  { name: "serveraliveinterval", unset: "0", value: "10" },
];
/** A ProxyCommand may keep ssh's output open. Messages that come later than this after ssh's end are lost. */
const LAST_OUTPUT_MS = 200;

interface Outcome {
  readonly isSuccess: boolean;
  readonly stdout: string;
  readonly stderr: string;
}

export class SshLogin {
  readonly #target: SshTarget;
  readonly #directory = privateDirectory('ssh -F /dev/null -S "$1/ssh" -O exit weft 2>/dev/null');
  readonly #forwarded = join(this.#directory, "daemon.sock");
  /** The socket of ssh's master process: ours, or the one of the user's ControlPath. */
  #control: string | undefined;

  constructor(target: SshTarget) {
    this.#target = target;
  }

  async isOpen(): Promise<boolean> {
    return this.#control !== undefined && (await isMasterAt(this.#control));
  }

  /** Resolves with ssh's messages if the login fails. */
  async open(): Promise<string | undefined> {
    const destination = destinationOf(this.#target);
    const { stdout } = await ssh(["-G", ...destination]);
    const setting = (name: string) => new RegExp(`^${name} (.*)`, "m").exec(stdout)?.[1] ?? "none";
    const usersPath = setting("controlpath");
    const isShared = usersPath !== "none" && (await isMasterAt(usersPath));
    // Two commands at once would both start a master at the user's path, and the second would never end.
    const control = isShared ? usersPath : join(this.#directory, "ssh");
    if (!isShared) {
      const options = [
        ...OVERRIDES,
        ...DEFAULTS.flatMap(({ name, unset, value }) =>
          setting(name) === unset ? `${name}=${value}` : [],
        ),
        ...["ControlMaster=auto", "ControlPersist=yes", `ControlPath=${control}`],
      ];
      // With ControlPersist, ssh goes into the background after the login.
      const login = await ssh(["-N", ...options.flatMap((one) => ["-o", one]), ...destination]);
      if (!login.isSuccess) return login.stderr;
    }
    await this.#forwardThrough(control);
    return undefined;
  }

  /** sshd has no limit on these connections, but may forbid them. A refused one closes without a reason. */
  forward(): Duplex {
    return connect({ path: this.#forwarded, allowHalfOpen: true }).unref();
  }

  /** Runs the command of Docker's own SSH connections. It takes one of sshd's MaxSessions. */
  session(): Duplex {
    const command = commandLine(
      "docker",
      "-H",
      `unix://${this.#target.socketPath}`,
      "system",
      "dial-stdio",
    );
    return programConnection("ssh", [...through(this.#control ?? "none"), "-T", "weft", command]);
  }

  async #forwardThrough(control: string): Promise<void> {
    const forwarding = ["-L", `${this.#forwarded}:${this.#target.socketPath}`, "weft"];
    const isFirst = this.#control !== control;
    if (isFirst && !control.startsWith(this.#directory))
      atProcessEnd("ssh", ...through(control), "-O", "cancel", ...forwarding);
    rmSync(this.#forwarded, { force: true });
    await ssh([...through(control), "-O", "forward", ...forwarding]);
    this.#control = control;
  }
}

/** If the master refuses a request, ssh would log in by itself. The ProxyCommand prevents that. */
function through(control: string): readonly string[] {
  return ["-F", "/dev/null", "-o", "ProxyCommand=false", "-S", control.replaceAll("%", "%%")];
}

async function isMasterAt(control: string): Promise<boolean> {
  return (await ssh([...through(control), "-O", "check", "weft"])).isSuccess;
}

/** ssh asks for a passphrase or about a host's key on the terminal, and leaves the command's input alone. */
async function ssh(words: readonly string[]): Promise<Outcome> {
  const child = spawn("ssh", words, { stdio: ["ignore", "pipe", "pipe"] });
  const closed = new Promise((resolve) => child.once("close", resolve));
  const printed = { stdout: "", stderr: "" };
  for (const name of ["stdout", "stderr"] as const)
    child[name].setEncoding("utf8").on("data", (text: string) => (printed[name] += text));
  const withdraw =
    words[0] === "-N" && child.pid ? atProcessEnd("/bin/sh", "-c", `kill ${child.pid}`) : undefined;
  const [status] = (await once(child, "exit").catch((cause: unknown) => {
    throw new UnavailableError("the command ssh is missing: install OpenSSH's client", { cause });
  })) as [number | null];
  withdraw?.();
  await Promise.race([closed, sleep(LAST_OUTPUT_MS)]);
  for (const pipe of [child.stdout, child.stderr]) (pipe as Socket).unref();
  const stderr = printed.stderr.replaceAll("\r", "").trim();
  return { isSuccess: status === 0, stdout: printed.stdout, stderr };
}
