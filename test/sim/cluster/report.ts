/** The text for a failed run. */
import { replayLine } from "../../runs/replay-line.ts";
import { Violation } from "./checks/check.ts";
import type { Outcome } from "./run.ts";
import { entryText } from "./world/history.ts";

/** The lines of the short history: the operator's, and the last ones of all others. */
const STEPS_SHOWN = 15;
const OTHERS_SHOWN = 15;
const LINE_LENGTH_MAX = 200;

export function replayText({ seed, size, keepsRoles }: Outcome): string {
  const sized = size === undefined ? [] : [`--size=${size.nodes}/${size.managers}`];
  return replayLine(["seeds", seed, ...sized, ...(keepsRoles ? ["--keep-roles"] : [])]);
}

/** The cause, and a short history. */
export function failureText({ seed, world, error }: Outcome): string {
  const { entries } = world.history;
  const steps = entries.filter(({ who }) => who === "operator");
  const others = entries.filter(
    ({ who, text }) => who !== "operator" && !text.startsWith("level=debug"),
  );
  const shown = new Set([...steps.slice(-STEPS_SHOWN), ...others.slice(-OTHERS_SHOWN)]);
  const cause =
    error instanceof Violation ? error.message : ((error as Error).stack ?? String(error));
  return [
    `seed ${seed} fails at ${(world.now / 1_000).toFixed(3)} s: ${cause}`,
    ...entries
      .filter((entry) => shown.has(entry))
      .map((entry) => entryText(entry).slice(0, LINE_LENGTH_MAX)),
  ].join("\n");
}
