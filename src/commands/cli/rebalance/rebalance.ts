/** `weft rebalance` */

import { setTimeout as sleep } from "node:timers/promises";
import { messageOf, UnavailableError } from "../../../base/errors.ts";
import type { RebalanceAnswer } from "../../../daemon/api/weft/services/rebalance-answer.ts";
import { askDaemon, askPatiently } from "../ask-daemon.ts";
import type { Command } from "../command.ts";
import { allBut } from "../options/actions.ts";
import {
  choiceOf,
  MANAGER_HOST_OPTION,
  TABLE_FORMAT_OPTION,
  TABLE_FORMATS,
} from "../options/common-options.ts";
import {
  type OptionTable,
  type OptionValues,
  readOptions,
  splitWords,
} from "../options/options.ts";
import { UsageError } from "../usage-error.ts";
import { describePlan, describeResult, hasMoveEnded } from "./rebalance-text.ts";

const OPTIONS = {
  host: MANAGER_HOST_OPTION,
  format: TABLE_FORMAT_OPTION,
  "dry-run": { kind: "boolean", help: "show the moves, and make none" },
  detach: { kind: "boolean", help: "do not wait until the moves are made" },
  stop: { kind: "boolean", help: "end the rebalancing that is in progress" },
} as const satisfies OptionTable;

const EXIT = { done: 0, incomplete: 1, unknown: 3, interrupted: 130 } as const;
const PATH = "/weft/rebalance";
const POLL_MS = 250;
/** The plan for a large cluster takes seconds on a busy manager. */
const PLAN_MS_MAX = 60_000;

export const rebalanceCommand: Command = {
  summary: "Spread running tasks over the nodes again",
  operands: "[SERVICE]",
  actions: { "--dry-run": { options: allBut(OPTIONS, "detach") } },
  description: [
    "Moves tasks from fuller nodes to emptier ones, as after a node has returned or joined. One task moves at a time, in the service's update order. A service's only task stops after its successor has worked for a while. Without a service's name or ID, all replicated services take part. Works on every manager.",
    "Tasks that must not run twice stay, such as those with a writable mount or a host-mode port. The managers make the moves, so Ctrl-C only ends the wait. If a rebalancing is in progress, the command waits for it first.",
  ],
  options: OPTIONS,
  exitStatuses: {
    [EXIT.done]: "all moves were made, or none was needed",
    [EXIT.incomplete]: "a move has failed or was skipped",
    2: "the command line is wrong",
    [EXIT.unknown]:
      "no result: there is no such service, no manager answers, or a rebalancing is in progress",
  },
  examples: [
    "weft rebalance --dry-run",
    "weft rebalance web",
    "weft rebalance --format json | jq '.Moves[]'",
  ],
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    const [service, extra] = operands;
    if (extra !== undefined) throw new UsageError("expected at most one service");
    const options = readOptions(OPTIONS, { words: flags, env: process.env });
    const isJson = choiceOf("format", TABLE_FORMATS, options.format) === "json";
    if (options.stop && (service !== undefined || options["dry-run"])) {
      throw new UsageError("--stop ends the whole rebalancing, and takes no service or --dry-run");
    }
    const print = isJson ? () => {} : (line: string) => void process.stdout.write(`${line}\n`);
    try {
      const answer = await (options.stop ? stop(options, print) : start(options, service, print));
      if (isJson) process.stdout.write(`${JSON.stringify(answer, undefined, 2)}\n`);
      const isIncomplete = answer.Moves.some(
        (move) => hasMoveEnded(move) && move.State !== "moved",
      );
      return isIncomplete && !options.stop ? EXIT.incomplete : EXIT.done;
    } catch (error) {
      if (error instanceof UsageError) throw error;
      process.stderr.write(`weft rebalance: ${messageOf(error)}\n`);
      return EXIT.unknown;
    }
  },
};

type Options = OptionValues<typeof OPTIONS>;
type Print = (line: string) => void;

async function start(
  { host, detach, "dry-run": isDryRun }: Options,
  service: string | undefined,
  print: Print,
): Promise<RebalanceAnswer> {
  const query = service === undefined ? "" : `?service=${encodeURIComponent(service)}`;
  const waits = !detach && !isDryRun;
  const earlier = waits ? await ask(host, PATH) : undefined;
  if (earlier?.Moves.every(hasMoveEnded) === false) {
    print("Waiting for the rebalancing that is in progress.");
    await follow(host, earlier, print);
  }
  const plan = await (isDryRun
    ? ask(host, `${PATH}/plan${query}`)
    : ask(host, `${PATH}${query}`, "POST"));
  for (const line of describePlan(plan)) print(line);
  return waits ? await follow(host, plan, print) : plan;
}

async function stop({ host, detach }: Options, print: Print): Promise<RebalanceAnswer> {
  const stopping = await ask(host, `${PATH}/stop`, "POST");
  const answer = detach ? stopping : await follow(host, stopping, () => {});
  const moved = answer.Moves.filter(({ State }) => State === "moved").length;
  const text = `Stopped after ${moved} of ${answer.Moves.length} moves.`;
  print(answer.ID === "" ? "No rebalancing is in progress." : text);
  return answer;
}

/** Prints each further result. Resolves with the moves when all are over. */
async function follow(host: string | undefined, first: RebalanceAnswer, print: Print) {
  let { Moves } = first;
  process.once("SIGINT", onInterrupt);
  try {
    while (!Moves.every(hasMoveEnded)) {
      await sleep(POLL_MS);
      const latest = (await askPatiently(host, PATH)) as RebalanceAnswer;
      if (latest.ID !== first.ID) {
        throw new UnavailableError("the moves are over, and a later rebalancing has replaced them");
      }
      const fresh = latest.Moves.filter(hasMoveEnded).slice(Moves.filter(hasMoveEnded).length);
      for (const move of fresh) print(describeResult(move));
      Moves = latest.Moves;
    }
  } finally {
    process.off("SIGINT", onInterrupt);
  }
  return { ...first, Moves };
}

function onInterrupt(): void {
  process.stderr.write("\nThe moves continue. 'weft rebalance --stop' ends them.\n");
  process.exit(EXIT.interrupted);
}

async function ask(host: string | undefined, path: string, method: "GET" | "POST" = "GET") {
  return (await askDaemon(host, path, method, { timeoutMs: PLAN_MS_MAX })) as RebalanceAnswer;
}
