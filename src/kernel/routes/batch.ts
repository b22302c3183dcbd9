/** Groups commands into runs of tools. Starting a tool costs more than the commands. */

/** `ip -6` is for routing rules, whose lines do not show their address family. */
export type Tool = "ip" | "ip -6" | "bridge";

/** Lines for one run of a tool, in order. */
export interface ToolBatch {
  readonly tool: Tool;
  readonly lines: readonly string[];
}

/** One kernel setting. It is a file and needs no tool. */
export interface SettingBatch {
  readonly tool: "sysctl";
  readonly path: string;
  readonly value: string;
}

export type Batch = ToolBatch | SettingBatch;

/** Joins consecutive batches of the same tool, and keeps the order. */
export function joined(batches: Iterable<Batch>): Batch[] {
  const made: Batch[] = [];
  let lines: string[] = [];
  for (const batch of batches) {
    if (batch.tool === "sysctl") {
      made.push(batch);
      continue;
    }
    if (made.at(-1)?.tool !== batch.tool) {
      lines = [];
      made.push({ tool: batch.tool, lines });
    }
    lines.push(...batch.lines);
  }
  return made;
}
