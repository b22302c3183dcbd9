/** Deletes conntrack entries with the `conntrack` tool, in one run for any number of them. */
import { SystemError } from "../../base/errors.ts";
import type { Forget } from "../../node/datapath/conntrack/forget.ts";
import { deletionsOf, listingsOf } from "../../node/datapath/conntrack/forget.ts";
import type { RunTool, ToolResult } from "../system/run.ts";
import type { Flow } from "./listed-flows.ts";
import { type IsOwn, ownAddresses } from "./own-addresses.ts";

/** Deletes and lists conntrack entries. */
export interface Conntrack {
  /** Resolves when the kernel has deleted all matching entries. */
  forget(forget: readonly Forget[]): Promise<void>;
  /**
   * For tasks that are gone and have no route: deletes all their entries and wakes clients of TCP connections. A woken
   * client sends a packet, no entry matches, and the answer is a reset. Other clients find out when they send data.
   * Resolves with the number of woken clients.
   */
  release(addresses: readonly string[]): Promise<number>;
  /** UDP flows that were forwarded to these tasks, up to `max`. */
  flows(addresses: readonly string[], max: number): Promise<readonly Flow[]>;
  close(): Promise<void>;
}

/** The tool stops at an entry that has ended since the list. Then the list is read again, up to this many times. */
const ATTEMPTS_MAX = 5;
const HAS_ENDED = "such conntrack doesn't exist";

/** Resolves when the kernel has deleted all matching entries. */
export async function forgetConnections(
  run: RunTool,
  forget: readonly Forget[],
  isOwn: IsOwn = ownAddresses(),
): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    const { status, stderr } = await forgetListed(run, forget, isOwn);
    if (status === 0) return;
    if (attempt === ATTEMPTS_MAX || !stderr.includes(HAS_ENDED)) throw failure(stderr);
  }
}

async function forgetListed(
  run: RunTool,
  forget: readonly Forget[],
  isOwn: IsOwn,
): Promise<ToolResult> {
  const deletions = await Promise.all(
    listingsOf(forget).map(async (listing) => {
      const { status, stdout, stderr } = await run("conntrack", ["-L", ...listing, "-o", "save"]);
      if (status !== 0) throw failure(stderr);
      return deletionsOf(forget, listing, stdout, isOwn);
    }),
  );
  const lines = deletions.flat().map((words) => words.join(" "));
  if (lines.length === 0) return NOTHING_TO_DO;
  return await run("conntrack", ["-R", "-"], `${lines.join("\n")}\n`);
}

const NOTHING_TO_DO: ToolResult = { status: 0, stdout: "", stderr: "" };

function failure(stderr: string): SystemError {
  return new SystemError(`conntrack failed: ${stderr.trim().replaceAll("\n", "; ")}`);
}
