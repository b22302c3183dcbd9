/** Divides the triples among the cases of `make search`. Each case has the arguments of `main.ts --replay` for one first event. */
import { EXIT_EVENTS, EXITS } from "./exits.ts";
import { SHAPES } from "./shapes.ts";

export const BEGINNINGS: readonly (readonly string[])[] = Object.entries({
  ...SHAPES,
  [EXITS]: { events: EXIT_EVENTS },
}).flatMap(([name, { events }]) => events.map((event) => [name, event, "--continue"]));
