/** Reads the advice for a waiting task as a user does: the steps to take, and the copy that they promise. */

/** `data`: all rows. `empty`: no row. `without`: any other copy. A node's name stands for its copy. */
export type Promised = "data" | "empty" | "without" | `on ${string}`;

export interface Exit {
  /** Commands, or "start NODE", "mount NODE" and "delete NODE" for work on a host. */
  readonly steps: readonly string[];
  /** One of these has to come true. */
  readonly promised: readonly Promised[];
}

const COMMANDS = "((?:'[^']+'(?: and )?)+)";
const commandsIn = (text = "") =>
  Array.from(text.matchAll(/'([^']+)'/g), ([, command = ""]) => command);

const SENTENCES: readonly (readonly [string, (words: readonly string[]) => Exit])[] = [
  [
    `To start the task with its data, run ${COMMANDS}`,
    ([run]) => ({ steps: commandsIn(run), promised: ["data"] }),
  ],
  ["Start (\\w+), or run", ([node]) => ({ steps: [`start ${node}`], promised: ["data"] })],
  [
    "(?:If a disk of|under the name) (\\w+)(?:, without the data\\. If its data disk)? is not mounted",
    ([node]) => ({ steps: [`mount ${node}`], promised: ["data"] }),
  ],
  [
    `To continue with the copy on (\\w+)[^'.]*run ${COMMANDS}`,
    ([node, run]) => ({ steps: commandsIn(run), promised: [`on ${node}`] }),
  ],
  [
    "from before the move, run '(weft volume return --force \\w+ (\\w+))'",
    ([run = "", node]) => ({ steps: [run], promised: [`on ${node}`] }),
  ],
  [
    "an empty volume, run 'weft volume rm \\w+ (\\w+)'",
    ([node]) => ({ steps: [`delete ${node}`], promised: ["empty"] }),
  ],
  [
    `is lost for good, run ${COMMANDS}`,
    ([run]) => ({ steps: commandsIn(run), promised: ["without"] }),
  ],
  [
    `To continue without the data, run ${COMMANDS}.*? The task then starts (with an empty volume)?(?:, or )?(?:on the copy on (\\w+(?:, n\\d+)*))?`,
    ([run, empty, nodes]) => ({
      steps: commandsIn(run),
      promised: [
        ...(empty === undefined ? [] : (["empty"] as const)),
        ...(nodes?.split(", ") ?? []).map((node) => `on ${node}` as const),
      ],
    }),
  ],
];

/** The exits in one fix. */
export function exitsIn(fix: string): readonly Exit[] {
  return SENTENCES.flatMap(([pattern, read]) =>
    Array.from(fix.matchAll(new RegExp(pattern, "g")), ([, ...words]) => read(words)),
  );
}

export interface Outcome {
  readonly node: string;
  readonly hasAllRows: boolean;
  readonly isEmpty: boolean;
}

export function keepsPromise({ promised }: Exit, { node, hasAllRows, isEmpty }: Outcome): boolean {
  return promised.some(
    (each) =>
      each === "without" ||
      each === `on ${node}` ||
      (each === "data" && hasAllRows) ||
      (each === "empty" && isEmpty),
  );
}
