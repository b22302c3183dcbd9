/** A reason: what keeps a program from working, whether it ends or keeps trying. */
import type { Task } from "../../../shared/cluster/objects.ts";
import type { Cause } from "../cause.ts";
import type { Subject } from "../subject.ts";

export interface Reason extends Pick<Cause, "problem" | "fix" | "changesSpec" | "harm"> {
  /** No failed attempt confirms it. */
  readonly isFromSettings?: boolean;
}

/** One task, as the finders of reasons see it. */
export interface Evidence extends Pick<Subject, "snapshot" | "service"> {
  readonly task: Task;
  /** Its last log lines, or the Engine's error about its command. */
  readonly lines: readonly string[];
  /** The name of its node. */
  readonly node: string;
}

export function remark(problem: string): Reason {
  return { problem, fix: "", harm: "none" };
}

/** The first group of the pattern in the last line that matches. */
export function captured(lines: readonly string[], pattern: RegExp): string | undefined {
  return lines.map((line) => pattern.exec(line)?.[1]).findLast(Boolean);
}
