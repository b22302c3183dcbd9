/** One result of `weft doctor`: a fact, and for a problem its fix. */

import { defined } from "../../base/data/defined.ts";
import { textsOf } from "../../shared/cluster/nodes/host-problem-texts.ts";
import type { HostProblem } from "../../shared/cluster/objects/host-problem.ts";

const LEVELS = ["ok", "warn", "fail"] as const;
export type Level = (typeof LEVELS)[number];

export interface Finding {
  readonly level: Level;
  /** The subject in a word or two, as "kernel" or "peer 192.168.99.101". */
  readonly about: string;
  readonly found: string;
  /** How to fix the problem; absent with level "ok". `--format json` prints this name. */
  readonly cure?: string;
  /** The ports between the hosts that a firewall may block, as "7946/tcp". `weft setup` fails on them. */
  readonly closedPorts?: readonly string[];
}

export function ok(about: string, found: string): Finding {
  return { level: "ok", about, found };
}

export function warn(
  about: string,
  found: string,
  fix: string,
  closedPorts?: readonly string[],
): Finding {
  return { level: "warn", about, found, cure: fix, ...defined({ closedPorts }) };
}

export function fail(
  about: string,
  found: string,
  fix: string,
  closedPorts?: readonly string[],
): Finding {
  return { level: "fail", about, found, cure: fix, ...defined({ closedPorts }) };
}

export function findingOf(found: HostProblem, about: string): Finding {
  const { isFailing, problem, fix, command } = textsOf(found);
  return (isFailing ? fail : warn)(about, problem, command ?? fix);
}

/** 1 when a problem stops Weft, else 0. */
export function exitCodeOf(findings: readonly Finding[]): number {
  return findings.some(({ level }) => level === "fail") ? 1 : 0;
}

/** One line for each finding, with the fix on a line below it. */
export function renderFindings(findings: readonly Finding[]): string {
  const width = Math.max(0, ...findings.map(({ about }) => about.length));
  const lines = findings.flatMap(({ level, about, found, cure }) => [
    `${level.padEnd(5)} ${about.padEnd(width)}  ${found}`,
    ...(cure === undefined ? [] : [`${" ".repeat(width + 8)}→ ${cure}`]),
  ]);
  const counts = LEVELS.map((level) => {
    const count = findings.filter((one) => one.level === level).length;
    return `${count} ${level}`;
  });
  return [...lines, "", counts.join(", "), ""].join("\n");
}

/** The fix for kernel state that the daemon compares with the mesh. */
export const REPAIRED_BY_DAEMON =
  "the daemon repairs this within a second. If not, its log says why";
