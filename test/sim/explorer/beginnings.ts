/** Divides the triples among the cases of `make search`. Each case has the arguments of `main.ts --replay` for one first event. */
import { EXIT_EVENTS, EXITS, play as playExits } from "./exits.ts";
import { play } from "./play.ts";
import { SHAPES } from "./shapes.ts";

/** An event that cannot come first gets no case, because that case would pass without playing anything. */
export async function beginnings(): Promise<readonly (readonly string[])[]> {
  const possible: string[][] = [];
  for (const [name, shape] of Object.entries(SHAPES))
    for (const event of shape.events)
      if (await play(shape, [event], { endsAtLastEvent: true })) possible.push([name, event]);
  for (const event of EXIT_EVENTS) if (await playExits([event])) possible.push([EXITS, event]);
  return possible.map((words) => [...words, "--continue"]);
}
