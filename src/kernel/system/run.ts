/** Runs a kernel tool with an argument array and standard input, never through a shell. */
import { SystemError } from "../../base/errors.ts";
import { CannotRunError, type ProgramResult, runProgram } from "../../base/process/program.ts";

export type ToolResult = ProgramResult;

export type RunTool = (
  tool: string,
  args: readonly string[],
  stdin?: string,
  /** Kills the tool when aborted. The run then fails. */
  signal?: AbortSignal,
) => Promise<ToolResult>;

/** A tool that takes longer is killed, and the run fails. */
const TOOL_DEADLINE_MS = 30_000;
/** Debian packages of the tools, for error messages. */
const PACKAGE_OF: Readonly<Record<string, string>> = {
  ip: "iproute2",
  nft: "nftables",
  "firewall-cmd": "firewalld",
  nsenter: "util-linux",
};

export const runTool: RunTool = async (tool, args, input = "", signal) => {
  try {
    return await runProgram(tool, args, { input, deadlineMs: TOOL_DEADLINE_MS, signal });
  } catch (error) {
    if (!(error instanceof CannotRunError) || error.errorName !== "ENOENT") throw error;
    const cure = `install the package ${PACKAGE_OF[tool] ?? tool}`;
    throw new SystemError(`${error.message} (${cure})`, { cause: error });
  }
};
