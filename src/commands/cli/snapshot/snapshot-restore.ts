/** `weft snapshot restore`. The leader does the work, so the restore continues without this command. */
import { createInterface } from "node:readline/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { UnavailableError } from "../../../base/errors.ts";
import { plainText } from "../../../base/text/plain-text.ts";
import { command, commandLine } from "../../../base/text/shell-command.ts";
import type {
  RestoreAnswer,
  RestorePlanAnswer,
  SnapshotListAnswer,
  SnapshotStatusAnswer,
} from "../../../daemon/api/weft/snapshots/snapshot-answers.ts";
import { askDaemon, askPatiently } from "../ask-daemon.ts";
import { Ending } from "../release-requests.ts";
import { awaitDeploy } from "../reports/why.ts";
import { describeNamed, EXIT } from "../reports/why-text.ts";
import { UsageError } from "../usage-error.ts";
import { describeSnapshots, timeText } from "./snapshot-text.ts";

/** The time for a request that needs the repository. The leader gives restic two minutes, and `enable` needs that twice. */
export const REPOSITORY_MS_MAX = 300_000;
/** The time in which the services have to work, or the command fails. A database may first replay its log. */
const START_MS_MAX = 600_000;
/** The pause between two questions grows by 2 % each time, so a short wait ends promptly. */
const LOOK_MS = { first: 50, growth: 1.02, max: 500 };

type Host = string | undefined;

export function print(lines: readonly string[]): void {
  process.stdout.write(`${lines.join("\n")}\n`);
}

export async function listed(host: Host, name?: string): Promise<SnapshotListAnswer> {
  const query = name === undefined ? "" : `?${new URLSearchParams({ name }).toString()}`;
  const request = { timeoutMs: REPOSITORY_MS_MAX };
  return (await askDaemon(host, `/weft/snapshots${query}`, "GET", request)) as SnapshotListAnswer;
}

/** Asks for the state until `pick` finds a result in it. That outlasts a change of the leader. */
export async function awaitStatus<T>(
  host: Host,
  pick: (status: SnapshotStatusAnswer) => T | undefined,
): Promise<T> {
  for (let pauseMs = LOOK_MS.first; ; pauseMs *= LOOK_MS.growth) {
    const result = pick(
      (await askPatiently(host, "/weft/snapshots/status")) as SnapshotStatusAnswer,
    );
    if (result !== undefined) return result;
    await sleep(Math.min(pauseMs, LOOK_MS.max));
  }
}

export async function restore(
  { host, yes }: { readonly host: Host; readonly yes: boolean },
  [name, id, ...others]: readonly string[],
): Promise<number> {
  if (name === undefined || others.length > 0)
    throw new UsageError("expected a stack or service, and a snapshot's ID");
  if (id === undefined) {
    print(describeSnapshots(await listed(host, name)));
    throw new UsageError(
      `choose a snapshot: ${commandLine("weft", "snapshot", "restore", name, "ID")}`,
    );
  }
  const ending = new Ending("weft snapshot");
  const why = command("weft", "why", name);
  const ask = async (more: { readonly Begin: boolean; readonly Plan?: readonly string[] }) => {
    if (more.Begin) ending.state = `The restore may have begun. ${why} shows that.`;
    const answer = (await askDaemon(host, "/weft/snapshots/restore", "POST", {
      json: { Name: name, Snapshot: id, ...more },
      timeoutMs: REPOSITORY_MS_MAX,
    })) as RestorePlanAnswer;
    if (answer.ID !== undefined)
      ending.state = `The cluster continues the restore. ${why} shows its progress.`;
    return answer;
  };
  const { Time, Plan, ID: begun } = await ask({ Begin: yes });
  const heading = `The restore of ${name} to snapshot ${id} of ${timeText(Time)}`;
  const steps = Plan.map((line) => `  ${plainText(line)}`);
  print(Plan.length === 0 ? [`${heading} is under way.`] : [`${heading}:`, ...steps]);
  if (begun === undefined && !(await isConfirmed())) {
    print(["Nothing was changed."]);
    return 1;
  }
  const ended = await awaitEnd(host, begun ?? (await ask({ Begin: true, Plan })).ID);
  for (const saved of ended.SavedAs)
    print([
      `The earlier files are in snapshot ${saved}. To take them back: ${commandLine("weft", "snapshot", "restore", name, saved)}`,
    ]);
  if (ended.State === "failed") {
    const again = command("weft", "snapshot", "restore", name, id);
    const outcome = ended.IsHalfWritten
      ? `The services stay stopped until you run ${again} again`
      : "No file was changed, and the services start again";
    throw new UnavailableError(`the restore has failed: ${ended.Message}. ${outcome}`);
  }
  ending.state = `The files are restored, and the services start. ${why} shows their progress.`;
  const { answer, status } = await awaitDeploy(host, name, { limitMs: START_MS_MAX, report });
  print([`The files of ${name} are restored.`, "", ...describeNamed(answer)]);
  return status === EXIT.well ? 0 : 1;
}

async function isConfirmed(): Promise<boolean> {
  if (!process.stdin.isTTY) throw new UsageError("no terminal can confirm the plan: add --yes");
  using lines = createInterface({ input: process.stdin, output: process.stderr });
  // Ctrl-C and Ctrl-D reject.
  const answer = await lines.question("Continue? [y/N] ").catch(() => "");
  return /^y(es)?$/i.test(answer.trim());
}

function awaitEnd(host: Host, id: string | undefined): Promise<RestoreAnswer> {
  let step = "";
  return awaitStatus(host, ({ Restores }) => {
    const own = Restores.find(({ ID }) => ID === id);
    if (own === undefined) throw new UnavailableError("another restore has replaced this one");
    if (own.State !== "running") return own;
    if (own.Message !== step) report((step = own.Message));
    return undefined;
  });
}

function report(line: string): void {
  process.stderr.write(`weft snapshot: ${plainText(line)}\n`);
}
