/** Compares the two sides. Weft has to be as good as Docker Swarm, and at most ten seconds later. Pure. */
import type { Case, Outcome, StepOutcome } from "./outcome.ts";

const LATER_MS_MAX = 10_000;

export interface Sides {
  readonly weft: readonly Outcome[];
  readonly swarm: readonly Outcome[];
}

/** A case without a result on either side has a fault too. */
export function faultsOf(wanted: Case, sides: Sides): readonly string[] {
  const [weft, swarm] = [outcomeOf(wanted, sides.weft), outcomeOf(wanted, sides.swarm)];
  if (weft.kind === "not set") return [`the scene was not set on Weft: ${weft.reason}`];
  if (swarm.kind === "not set") return [`the scene was not set on Swarm: ${swarm.reason}`];
  if (namesOf(weft.steps) !== namesOf(swarm.steps))
    return ["the sides have played different steps"];
  // The counts depend on how long a client has run, so only the kinds are compared.
  const harm = Object.entries(weft.harm).filter(([kind]) => !(kind in swarm.harm));
  return [
    ...harm.map(([kind, count]) => `${kind}: ${count}, and none on Swarm`),
    ...weft.steps.flatMap((own) =>
      swarm.steps
        .filter(({ name }) => name === own.name)
        .flatMap((other) => stepFaults(own, other)),
    ),
  ];
}

/** One line with an outcome's figures. */
export function outcomeText(outcome: Outcome): string {
  if (outcome.kind === "not set") return `not set: ${outcome.reason}`;
  const steps = outcome.steps.map(({ name, tookMs, missing, outageMs }) => {
    const took = missing === undefined ? seconds(tookMs) : `unfinished (${missing})`;
    return `${name} ${took}, outage ${seconds(outageMs)}`;
  });
  const harm = Object.entries(outcome.harm).map(([kind, count]) => `${kind}: ${count}`);
  return [...steps, ...harm].join("; ");
}

function outcomeOf(wanted: Case, side: readonly Outcome[]): Outcome {
  const found = side.find(
    ({ program, operation }) => program === wanted.program && operation === wanted.operation,
  );
  return found ?? { ...wanted, kind: "not set", reason: "it has no result" };
}

function stepFaults(weft: StepOutcome, swarm: StepOutcome): readonly string[] {
  const { name, missing, tookMs, outageMs, turns } = weft;
  if (missing !== undefined)
    return [`"${name}" is unfinished after ${seconds(tookMs)}: ${missing}`];
  const faults: string[] = [];
  // Each stop of a rolling update may be later. The clients' outage gets no such allowance.
  if (tookMs > swarm.tookMs + turns * LATER_MS_MAX)
    faults.push(`"${name}" takes ${seconds(tookMs)}, and ${seconds(swarm.tookMs)} on Swarm`);
  if (outageMs > swarm.outageMs + LATER_MS_MAX)
    faults.push(
      `"${name}" has an outage of ${seconds(outageMs)}, and ${seconds(swarm.outageMs)} on Swarm`,
    );
  return faults;
}

function namesOf(steps: readonly StepOutcome[]): string {
  return steps.map(({ name }) => name).join();
}

function seconds(ms: number): string {
  return `${(ms / 1_000).toFixed(1)} s`;
}
