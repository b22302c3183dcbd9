/**
 * Executes frequent batches of `ip` and `bridge` through netlink, in process. Starting a tool costs more than the
 * change.
 */
import { getSystemErrorMessage } from "node:util";
import { SystemError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { answerTo } from "../netlink/answers.ts";
import { errnoOf } from "../netlink/message.ts";
import { NETLINK_ROUTE, netlinkLibrary, openNetlinkSocket } from "../netlink/netlink-socket.ts";
import type { Libc } from "../system/libc.ts";
import type { RunTool, ToolResult } from "../system/run.ts";
import { type Change, changeOf } from "./change-message.ts";

/** A longer batch occurs when a host starts with thousands of endpoints. A tool executes it outside this process. */
const LINES_MAX = 256;

/** Wraps `run` for the batches that netlink can sendChanges. Returns `run` itself if the library cannot be loaded. */
export function inProcess(log: Logger, run: RunTool): RunTool {
  try {
    const library = netlinkLibrary(NETLINK_ROUTE);
    return async (tool, args, input = "", signal) => {
      const changes = changesOf(library, tool, args, input);
      return changes === undefined
        ? await run(tool, args, input, signal)
        : await sendChanges(library, changes, isForced(args));
    };
  } catch (error) {
    log.info("links and routes are changed by ip and bridge", { error });
    return run;
  }
}

/** Undefined if any line needs the tool. All lines then go to the tool, to keep their order. */
function changesOf(
  { if_nametoindex }: Libc,
  tool: string,
  args: readonly string[],
  input: string,
): readonly Change[] | undefined {
  const isBatch = args.slice(isForced(args) ? 1 : 0).join(" ") === "-batch -";
  if (!isBatch || !["ip", "bridge"].includes(tool)) return undefined;
  const lines = input.trimEnd().split("\n", LINES_MAX + 1);
  if (lines.length > LINES_MAX) return undefined;
  const changes: Change[] = [];
  for (const line of lines) {
    const change = changeOf(line, if_nametoindex);
    if (change === "no link" && isForced(args)) continue; // what was on it went with it
    if (change === undefined || change === "no link") return undefined;
    changes.push(change);
  }
  return changes;
}

/** Whether the batch continues after an error. */
function isForced([flag]: readonly string[]): boolean {
  return flag === "-force";
}

/** Reports errors in the tools' format. */
async function sendChanges(
  library: Libc,
  changes: readonly Change[],
  goesOn: boolean,
): Promise<ToolResult> {
  const fd = openNetlinkSocket(library, NETLINK_ROUTE);
  let stderr = "";
  try {
    for (const [sequence, change] of changes.entries()) {
      const message = change(sequence);
      // The kernel executes the change within this call and may wait for locks, so it runs outside the event loop.
      const sent = await library.sendAside(fd, message, 0);
      if (sent !== message.length)
        throw new SystemError("the kernel did not accept a whole netlink message");
      const errno = answerTo(library, fd, (answer) => errnoOf(answer, sequence));
      if (errno === 0) continue;
      stderr += `RTNETLINK answers: ${getSystemErrorMessage(-errno)}\n`;
      if (!goesOn) break;
    }
  } finally {
    library.close(fd);
  }
  return { status: stderr === "" ? 0 : 1, stdout: "", stderr };
}
