/** `weft rm` */
import { setTimeout as sleep } from "node:timers/promises";
import { plainText } from "../../base/text/plain-text.ts";
import { command } from "../../base/text/shell-command.ts";
import { shortList } from "../../base/text/short-list.ts";
import type {
  RemovalAnswer,
  StackTasksAnswer,
  StackVolume,
  StackVolumesAnswer,
} from "../../daemon/api/weft/stacks/removal-answers.ts";
import { askDaemon, askPatiently } from "./ask-daemon.ts";
import type { Command } from "./command.ts";
import { dockerLine } from "./help/unknown-command.ts";
import { MANAGER_HOST_OPTION } from "./options/common-options.ts";
import { type OptionTable, readOptions, splitWords } from "./options/options.ts";
import { pathOf, print, warn } from "./release-wait.ts";
import { UsageError } from "./usage-error.ts";
import {
  confirmDeletion,
  copyLines,
  deleteCopies,
  NODE_REQUEST_MS_MAX,
  YES_OPTION,
} from "./volume/volume-deletion.ts";

const OPTIONS = {
  volumes: { kind: "boolean", short: "v", help: "also delete the stack's volumes on their nodes" },
  yes: YES_OPTION,
  host: MANAGER_HOST_OPTION,
} as const satisfies OptionTable;

/** The time for the tasks to stop. The command fails if some still run after it. */
const STOP_MS_MAX = 10 * 60_000;
const POLL_MS = 250;

export const rmCommand: Command = {
  summary: "Remove a stack, and with --volumes its data",
  operands: "STACK",
  description: [
    "Removes the stack's services, secrets, configs, networks and releases, and waits until its tasks have ended. It then lists the volumes that stay, with their nodes.",
    "With --volumes it asks first, and deletes them. That also works for a stack that is already removed, as after a node was down. It deletes no bind mount, no external volume, and none that another service uses.",
  ],
  options: OPTIONS,
  exitStatuses: {
    0: "the stack is gone",
    1: "there is no such stack, a part of it stays, or a node does not answer",
    2: "the command line is wrong",
  },
  examples: ["weft rm shop", "weft rm preview-12 --volumes --yes"],
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    const [stack, extra] = operands;
    if (!stack || extra !== undefined) {
      throw new UsageError(
        `expected one stack. Docker's CLI removes a service:\n  ${dockerLine("service rm", ["SERVICE"])}`,
      );
    }
    const { host, volumes, yes } = readOptions(OPTIONS, { words: flags, env: process.env });
    const listed = (await volumesOf(host, stack, "?required=true")).Volumes.filter(
      ({ Stays }) => !Stays,
    );
    if (volumes && !yes && listed.length > 0) await confirmDeletion(host, listed);
    const removal = (await askDaemon(host, `${pathOf(stack)}/remove`, "POST")) as RemovalAnswer;
    if (removal.Removed.length > 0) print(removal.Removed.map((what) => `Removed ${what}.`));
    const failures = [...removal.Kept, ...(await awaitEnd(host, stack))];
    // A task that was starting may have created a volume after the question.
    const isAgreed = ({ Name, NodeID, Stays }: StackVolume) =>
      volumes && !Stays && (yes || listed.some((it) => it.Name === Name && it.NodeID === NodeID));
    const { Volumes, Silent } = await volumesOf(host, stack);
    failures.push(...(await deleteCopies(host, Volumes.filter(isAgreed))));
    printStaying(
      stack,
      Volumes.filter((copy) => !isAgreed(copy)),
    );
    failures.push(
      ...Silent.map((it) => `the volumes on ${it.Hostname} are unknown, and stay: ${it.Reason}`),
    );
    for (const failure of failures) warn(`weft rm: ${plainText(failure)}\n`);
    return failures.length === 0 ? 0 : 1;
  },
};

async function volumesOf(
  host: string | undefined,
  stack: string,
  query = "",
): Promise<StackVolumesAnswer> {
  const timeoutMs = NODE_REQUEST_MS_MAX;
  return (await askDaemon(host, `${pathOf(stack)}/volumes${query}`, "GET", {
    timeoutMs,
  })) as StackVolumesAnswer;
}

/** Resolves with a sentence about the tasks that may still run, if there are any. */
async function awaitEnd(host: string | undefined, stack: string): Promise<readonly string[]> {
  const endMs = performance.now() + STOP_MS_MAX;
  for (;;) {
    const tasks = (await askPatiently(host, `${pathOf(stack)}/tasks`)) as StackTasksAnswer;
    if (tasks.length === 0) return [];
    if (!tasks.some(({ IsReported }) => IsReported) || performance.now() > endMs) {
      const names = tasks.map(({ Name, Hostname }) => `${Name} on ${Hostname}`);
      return [`these tasks may still run: ${shortList(names)}`];
    }
    await sleep(POLL_MS);
  }
}

function printStaying(stack: string, copies: readonly StackVolume[]): void {
  if (copies.length === 0) return;
  const advice = `To delete the stack's own ones, run ${command("weft", "rm", stack, "--volumes")}.`;
  print([
    "These volumes stay:",
    ...copyLines(copies),
    ...(copies.every(({ Stays }) => Stays) ? [] : [advice]),
  ]);
}
