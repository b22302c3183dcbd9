/** Finds out which implementation of a cipher the kernel runs, by a profile. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { runOk } from "../../src/lab/process.ts";
import { type CipherFunction, ciphersIn } from "./profile.ts";

const DATA = "/run/perf.data";
/** A sample for every 100,000 instructions. */
const SAMPLING = ["--all-cpus", "--event=cpu-clock", "--count=100000"];
/** Only the kernel's symbols are needed. The others cost minutes in the emulator. */
const KERNEL_ONLY = ["--no-buildid", "--no-buildid-cache", "--no-bpf-event", "--synth=no"];

export async function ciphersDuring(
  work: () => Promise<unknown>,
): Promise<readonly CipherFunction[]> {
  // perf records while `cat` runs, and the first echo shows that it has begun.
  const argv = ["record", "--quiet", ...SAMPLING, ...KERNEL_ONLY, "--output", DATA, "cat"];
  const perf = spawn("perf", argv, { stdio: ["pipe", "pipe", "inherit"] });
  perf.stdin.write("\n");
  await once(perf.stdout, "data");
  await work();
  perf.stdin.end();
  await once(perf, "close");
  const fields = ["--fields=sample,symbol", "--field-separator=,"];
  return ciphersIn(await runOk(["perf", "report", "--input", DATA, "--stdio", ...fields]));
}
