/** Starts a program whose input or output is a stream. It ends with this process. */
import { type ChildProcess, spawn } from "node:child_process";

/** The length of the error output that is kept, from its end. */
const STDERR_LENGTH_MAX = 8_192;
/** The time after which a program that ignores its stop signal is killed. */
const STOP_MS_MAX = 5_000;

export interface StreamingInit {
  /** The program's variables. It gets no others but PATH. */
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** An open file for the standard output. Without one, that is a pipe. */
  readonly outputFD?: number;
  /** Sends the program SIGINT when aborted. */
  readonly signal: AbortSignal;
}

export interface StreamingProgram {
  readonly child: ChildProcess;
  /** Resolves at the program's end, and never rejects. The status is 127 for a missing program, and -1 after a signal. */
  readonly ended: Promise<{ readonly status: number; readonly stderr: string }>;
}

export function startProgram(
  words: readonly string[],
  { environment, outputFD, signal }: StreamingInit,
): StreamingProgram {
  signal.throwIfAborted();
  const child = spawn("setpriv", ["--pdeathsig", "INT", "--", ...words], {
    env: { PATH: process.env["PATH"], ...environment },
    stdio: ["pipe", outputFD ?? "pipe", "pipe"],
  });
  let stderr = "";
  let late: NodeJS.Timeout | undefined;
  const stop = () => {
    child.kill("SIGINT");
    child.stdout?.destroy();
    late = setTimeout(() => child.kill("SIGKILL"), STOP_MS_MAX);
  };
  signal.addEventListener("abort", stop, { once: true });
  // A program may end before it has read its input.
  child.stdin?.on("error", () => {});
  child.stderr?.setEncoding("utf8").on("data", (text: string) => {
    stderr = (stderr + text).slice(-STDERR_LENGTH_MAX);
  });
  child.on("error", ({ message }) => (stderr += message));
  const ended = new Promise<Awaited<StreamingProgram["ended"]>>((resolve) => {
    child.once("close", (status) => {
      signal.removeEventListener("abort", stop);
      clearTimeout(late);
      resolve({ status: status ?? -1, stderr: stderr.trim() });
    });
  });
  return { child, ended };
}
