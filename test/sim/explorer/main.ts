/**
 * `main.ts [--length=N] [SHAPE…]` plays all triples of events. `main.ts --replay SHAPE STEP…` traces one sequence. With
 * `--continue`, it plays all triples that begin so.
 */
import { parseArgs } from "node:util";
import { EXIT_EVENTS, EXITS, exploreExits } from "./exits.ts";
import { explore } from "./explore.ts";
import { play, type Sequence } from "./play.ts";
import { SHAPES, type Shape } from "./shapes.ts";

const { values, positionals } = parseArgs({
  options: {
    replay: { type: "boolean" },
    continue: { type: "boolean" },
    length: { type: "string", default: "3" },
  },
  allowPositionals: true,
});
const print = (line: string): void => void process.stdout.write(`${line}\n`);

function refuse(word: string, choices: readonly string[]): never {
  process.stderr.write(`"${word}" is none of: ${choices.join(", ")}\n`);
  process.exit(2);
}

const shapeOf = (name: string): Shape => SHAPES[name] ?? refuse(name, Object.keys(SHAPES));

const length = Number(values.length);

function oneOf<Name extends string>(names: readonly Name[], word: string): Name {
  return names.find((name) => name === word) ?? refuse(word, names);
}

function report(played: string, failures: readonly string[]): void {
  for (const line of failures) print(line);
  print(`${played}, ${failures.length} failed`);
  if (failures.length > 0) process.exitCode = 1;
}

async function playShape(name: string, beginning?: Sequence): Promise<void> {
  const { played, failures } = await explore(name, length, beginning);
  report(`${name}: ${played} sequences`, failures);
}

async function playExits(words: readonly string[], further: number): Promise<void> {
  const beginning = words.map((word) => oneOf(EXIT_EVENTS, word));
  const { taken, failures } = await exploreExits(beginning, Math.max(0, further));
  report(`printed exits: ${taken} taken`, failures);
}

async function replay([name = "", ...words]: readonly string[]): Promise<void> {
  if (name === EXITS) return await playExits(words, values.continue ? length - words.length : 0);
  const shape = shapeOf(name);
  const sequence = words.map((word) =>
    /^\d+$/.test(word) ? Number(word) : oneOf(shape.events, word),
  );
  if (values.continue) return await playShape(name, sequence);
  const faults = (await play(shape, sequence, { print })) ?? ["the last event above cannot happen"];
  print(faults.join("\n") || "no fault");
  if (faults.length > 0) process.exitCode = 1;
}

if (values.replay) await replay(positionals);
else {
  positionals.forEach(shapeOf);
  for (const name of positionals.length > 0 ? positionals : Object.keys(SHAPES))
    await playShape(name);
  if (positionals.length === 0) await playExits([], length);
}
