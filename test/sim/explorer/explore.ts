/** Plays all sequences of events up to a length on one shape of service. */
import assert from "node:assert/strict";
import { replayLine } from "../../runs/replay-line.ts";
import { isBad } from "./hosts.ts";
import { play, type Sequence } from "./play.ts";
import { SHAPES } from "./shapes.ts";

/** The next event comes in the same pass, during a task's start, or after the update. */
const PAUSES: readonly Sequence[] = [[], [4], [45]];
/** In a pair that begins with a deploy, it also comes during the pull and in the monitoring time. */
const PAUSES_AFTER_DEPLOY: readonly Sequence[] = [...PAUSES, [1], [8]];

/** A triple repeats its first pause, because all combinations would take hours. */
function pausesAfter([first, second]: Sequence, length: number): readonly Sequence[] {
  if (second !== undefined) return [typeof second === "number" ? [second] : []];
  const isDeploy = first === "good" || isBad(String(first));
  return isDeploy && length === 2 ? PAUSES_AFTER_DEPLOY : PAUSES;
}

export interface Exploration {
  played: number;
  /** For each failed sequence, the command that replays it. */
  readonly failures: string[];
}

/** With `beginning`, plays only the sequences that begin so, up to the first failure. */
export async function explore(
  name: string,
  length: number,
  beginning?: Sequence,
): Promise<Exploration> {
  const shape = SHAPES[name] ?? assert.fail(`unknown shape ${name}`);
  const result: Exploration = { played: 0, failures: [] };
  const visit = async (sequence: Sequence, left: number): Promise<void> => {
    if (beginning !== undefined && result.failures.length > 0) return;
    const faults = await play(shape, sequence);
    if (faults === undefined) return;
    result.played += 1;
    if (faults.length > 0) {
      result.failures.push(replayLine(["triples", name, ...sequence], faults.join("; ")));
      return;
    }
    if (left <= 0) return;
    for (const pause of pausesAfter(sequence, length))
      for (const event of shape.events) await visit([...sequence, ...pause, event], left - 1);
  };
  for (const sequence of beginning === undefined
    ? shape.events.map((event) => [event])
    : [beginning])
    await visit(sequence, length - sequence.filter((step) => typeof step !== "number").length);
  return result;
}
