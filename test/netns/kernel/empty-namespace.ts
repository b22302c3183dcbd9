/** An empty network namespace for one test. It ends with the process that holds it. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";

export interface EmptyNamespace extends Disposable {
  readonly path: string;
  /** Runs a program in it, and returns the output. */
  readonly run: (...argv: readonly string[]) => string;
  readonly batch: (tool: "ip" | "bridge", lines: readonly string[]) => void;
}

export async function emptyNamespace(): Promise<EmptyNamespace> {
  const holder = spawn("unshare", ["--net", "cat"]);
  holder.stdin.write("\n");
  await once(holder.stdout, "data");
  const path = `/proc/${holder.pid}/ns/net`;
  const run = (argv: readonly string[], input = "") =>
    execFileSync("nsenter", [`--net=${path}`, ...argv], { input, encoding: "utf8", stdio: "pipe" });
  return {
    path,
    run: (...argv) => run(argv),
    batch: (tool, lines) => void run([tool, "-batch", "-"], `${lines.join("\n")}\n`),
    [Symbol.dispose]: () => void holder.stdin.end(),
  };
}
