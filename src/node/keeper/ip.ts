/** Runs `ip`, `bridge` and `nft`, with argument arrays and batches on stdin, never through a shell. */
import { type ExecFileException, execFile } from "node:child_process";
import { promisify } from "node:util";
import { SystemError } from "../../base/errors.ts";
import { TABLE_LISTING } from "../../shared/mesh/kernel-names.ts";

/** `ip` answers in milliseconds. A program that takes this long is killed, and the call fails. */
const IP_TIMEOUT_MS = 5_000;
/** The call fails if there is more output. */
const IP_OUTPUT_BYTES_MAX = 16 * 1024 * 1024;

async function run(
  tool: "ip" | "bridge" | "nft",
  args: readonly string[],
  input: string,
): Promise<string> {
  const bounds = { timeout: IP_TIMEOUT_MS, maxBuffer: IP_OUTPUT_BYTES_MAX };
  const running = promisify(execFile)(tool, args, bounds);
  // If the process exits early, its exit status says why.
  running.child.stdin?.on("error", () => {}).end(input);
  try {
    return (await running).stdout;
  } catch (cause) {
    const { code, signal, message, stderr = "" } = cause as ExecFileException;
    // A string code instead of an exit status: the program could not be run, or its output was too long.
    if (typeof code === "string") {
      throw new SystemError(`${tool} cannot be run: ${message}`, { cause });
    }
    const end = typeof code === "number" ? `exit status ${code}` : `ended by ${signal}`;
    throw new SystemError(`${tool} ${args.join(" ")}: ${stderr.trim() || end}`, { cause });
  }
}

/** The same for `nft`, as one transaction. */
export async function nftBatch(commands: readonly string[]): Promise<void> {
  await run("nft", ["-f", "-"], `${commands.join("\n")}\n`);
}

/** The host's tables with their chains, as `nft` lists them. */
export function nftTables(): Promise<string> {
  return run("nft", ["list", TABLE_LISTING], "");
}
