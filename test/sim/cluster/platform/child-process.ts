/** `node:child_process` on a simulated host. Its only program is etcd, as the daemon starts it with `setpriv`. */
import { EventEmitter } from "node:events";
import { basename } from "node:path";
import { PassThrough } from "node:stream";
import { etcd } from "../etcd/program.ts";
import { duration } from "../world/chance.ts";
import { currentProcess } from "../world/process.ts";

/** The time until a program runs its first instruction, on an idle and on a busy host. */
const START_MS = [20, 1_000] as const;

class ChildProcess extends EventEmitter {
  readonly pid: number;
  readonly stderr = new PassThrough();
  exitCode: number | null = null;
  signalCode: string | null = null;
  readonly kill: () => void;

  constructor(args: readonly string[], cwd: string) {
    super();
    const parent = currentProcess();
    let end: { readonly code: number; readonly line: string } | undefined;
    const exit = (code: number, line: string) => {
      end ??= { code, line };
      child.kill();
    };
    const child = parent.host.spawn("etcd", (process) =>
      process.post(duration(process.random, ...START_MS), () => void etcd({ args, cwd, exit })),
    );
    this.pid = parent.world.events;
    this.kill = () => child.kill();
    const forget = parent.onExit(this.kill);
    child.onExit(() => {
      forget();
      parent.post(0, () => this.#onExit(end));
    });
  }

  #onExit(end: { readonly code: number; readonly line: string } | undefined): void {
    if (end === undefined) this.signalCode = "SIGKILL";
    else this.exitCode = end.code;
    this.stderr.end(end === undefined ? "" : `${end.line}\n`);
    this.emit("exit", this.exitCode, this.signalCode);
    currentProcess().post(0, () => this.emit("close", this.exitCode, this.signalCode));
  }
}

export function spawn(command: string, args: readonly string[], { cwd = "/" } = {}): ChildProcess {
  const [program = "", ...rest] = args.slice(args.indexOf("--") + 1);
  if (command !== "setpriv" || basename(program) !== "etcd") {
    throw new Error(`${command} ${args.join(" ")} is not simulated`);
  }
  return new ChildProcess(rest, cwd);
}
