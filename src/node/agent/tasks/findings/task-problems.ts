/** Separates a running task's lasting problems from passing ones, such as a question that comes too early in a deploy. Pure. */
import { type Destination, FINDING_LIMITS } from "../../../../shared/cluster/objects.ts";
import type { FindingsChange } from "../task-status.ts";

export type TaskProblem =
  | { readonly kind: "unresolved"; readonly name: string }
  | ({ readonly kind: "unreached" } & Destination)
  /** `refusing`: clients try a closed port. `denied`: the log has errors about the access to a file. */
  | { readonly kind: "refusing" | "denied" | "throttled" | "needs-manager" };

export interface Sample {
  readonly problem: TaskProblem;
  readonly isPresent: boolean;
}

/** A problem lasts when so many looks have found it, and none has found the opposite. */
const LOOKS_MIN = 3;
/** A problem is over when it has not been seen for this time. */
export const QUIET_MS = 65_000;
/** Further problems are ignored, as those of a port scanner. */
const PROBLEMS_MAX = 32;

export class TaskProblems {
  readonly #seen = new Map<string, { problem: TaskProblem; looks: number; at: number }>();

  /** Takes the samples of one look, in their order. */
  add(samples: readonly Sample[], now: number): void {
    for (const [key, { at }] of this.#seen) if (now - at > QUIET_MS) this.#seen.delete(key);
    for (const { problem, isPresent } of samples) {
      const key = JSON.stringify(problem);
      const { looks = 0, at } = this.#seen.get(key) ?? {};
      const hasRoom = looks > 0 || this.#seen.size < PROBLEMS_MAX;
      if (!isPresent) this.#seen.delete(key);
      else if (hasRoom && at !== now) this.#seen.set(key, { problem, looks: looks + 1, at: now });
    }
  }

  get suspected(): readonly TaskProblem[] {
    return Array.from(this.#seen.values(), ({ problem }) => problem);
  }

  get lasting(): readonly TaskProblem[] {
    return [...this.#seen.values()].flatMap(({ problem, looks }) =>
      looks >= LOOKS_MIN ? problem : [],
    );
  }
}

export function hasProblem(problems: readonly TaskProblem[], kind: TaskProblem["kind"]): boolean {
  return problems.some((problem) => problem.kind === kind);
}

export function findingsOf(problems: readonly TaskProblem[]): FindingsChange {
  const some = <Item>(items: readonly Item[]) =>
    items.length === 0 ? undefined : items.slice(0, FINDING_LIMITS.peers);
  const names = problems.flatMap((one) => (one.kind === "unresolved" ? one.name : []));
  return {
    // A name with a domain may be a public one, and must not displace the others.
    unresolved: some(names.sort((a, b) => Number(a.includes(".")) - Number(b.includes(".")))),
    unreached: some(
      problems.flatMap((one) =>
        one.kind === "unreached" ? { address: one.address, port: one.port } : [],
      ),
    ),
    throttled: hasProblem(problems, "throttled") || undefined,
    needsManager: hasProblem(problems, "needs-manager") || undefined,
  };
}
