/** Runs a program in a guest whose clock counts instructions (test/kernel/run.sh), and collects its results. */
import { spawn } from "node:child_process";
import { text } from "node:stream/consumers";
import { SystemError } from "../../src/base/errors.ts";

export interface GuestResults {
  readonly kernel: string;
  readonly results: readonly unknown[];
}

const EMULATOR = new URL("../../test/kernel/run.sh", import.meta.url).pathname;
const PREFIX = "COSTS ";

/** For the program in the guest. */
export function sendResult(result: object): void {
  process.stdout.write(`${PREFIX}${JSON.stringify(result)}\n`);
}

/** `release`: of Debian, for its kernel. */
export async function runInGuest(release: string, program: string): Promise<GuestResults> {
  const emulator = spawn(EMULATOR, [program], {
    env: { ...process.env, KERNELS: release, COUNTING: "1" },
    stdio: ["ignore", "pipe", "inherit"],
  });
  const ended = new Promise<number | null>((resolve, reject) => {
    emulator.once("error", reject).once("close", resolve);
  });
  const [output, status] = await Promise.all([text(emulator.stdout), ended]);
  if (status !== 0) throw new SystemError(`the guest with ${release}'s kernel failed:\n${output}`);
  const kernel = /The kernel is up: Linux ([^\s,]+)/.exec(output)?.[1] ?? "";
  return { kernel, results: resultsIn(output) };
}

/** Kernel messages may stand between the lines. */
function resultsIn(output: string): readonly unknown[] {
  const found = output.split("\n").flatMap((line) => {
    const at = line.indexOf(PREFIX);
    return at < 0 ? [] : [JSON.parse(line.slice(at + PREFIX.length)) as unknown];
  });
  if (found.length === 0) throw new SystemError(`the guest sent no figures:\n${output}`);
  return found;
}
