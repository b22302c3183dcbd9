/** Deletes copies of volumes, for `weft rm` and `weft volume rm`. */
import { once } from "node:events";
import { createInterface } from "node:readline";
import { ForbiddenError, messageOf } from "../../../base/errors.ts";
import { Serial } from "../../../base/serial.ts";
import type { StackVolume } from "../../../daemon/api/weft/stacks/removal-answers.ts";
import { askDaemon, daemonName } from "../ask-daemon.ts";
import type { OptionSpec } from "../options/options.ts";
import { print, warn } from "../release-wait.ts";
import { align } from "../reports/mesh-table.ts";
import { UsageError } from "../usage-error.ts";

/** The time after which a request fails. The manager waits for the node before it answers. */
export const NODE_REQUEST_MS_MAX = 150_000;

export const YES_OPTION = {
  kind: "boolean",
  short: "y",
  help: "delete volumes without a question",
} as const satisfies OptionSpec;

/** `weft volume rm` */
export async function runDeletion(
  [volume, node, ...rest]: readonly string[],
  { host, yes }: { readonly host: string | undefined; readonly yes: boolean },
): Promise<number> {
  if (!volume || !node || rest.length > 0)
    throw new UsageError("expected a volume and a node, as in 'rm shop_data n2'");
  const timeoutMs = NODE_REQUEST_MS_MAX;
  const copy = (await askDaemon(host, pathOf(volume, node), "GET", { timeoutMs })) as StackVolume;
  if (!yes) await confirmDeletion(host, [copy]);
  print([await deleteCopy(host, copy)]);
  return 0;
}

/** Asks the user about a deletion, and rejects unless they agree. */
export async function confirmDeletion(
  host: string | undefined,
  copies: readonly StackVolume[],
): Promise<void> {
  print([`Through ${await daemonName(host)}, this deletes for good:`, ...copyLines(copies)]);
  warn("Continue? [y/N] ");
  const lines = createInterface({ input: process.stdin });
  const [answer] = (await Promise.race([once(lines, "line"), once(lines, "close")])) as [string?];
  lines.close();
  if (!process.stdin.isTTY || answer === undefined) warn("\n");
  if (/^y(es)?$/i.test(answer?.trim() ?? "")) return;
  const advice = answer === undefined ? ". Without a terminal, add --yes" : "";
  throw new ForbiddenError(`nothing was removed${advice}`);
}

/** Deletes the copies, and resolves with the failures. The nodes work side by side, and the lines keep their order. */
export async function deleteCopies(
  host: string | undefined,
  copies: readonly StackVolume[],
): Promise<readonly string[]> {
  const turns = new Map(copies.map(({ NodeID }) => [NodeID, new Serial()]));
  const outcomes = copies.map((copy) =>
    (turns.get(copy.NodeID) as Serial)
      .run(() => deleteCopy(host, copy))
      .catch((error: unknown) => ({ failure: messageOf(error) })),
  );
  const failures = [];
  for (const pending of outcomes) {
    const outcome = await pending;
    if (typeof outcome === "string") print([outcome]);
    else failures.push(outcome.failure);
  }
  return failures;
}

/** Resolves with the line for the user. */
async function deleteCopy(host: string | undefined, copy: StackVolume): Promise<string> {
  const { Name, NodeID, Hostname, HasDevice } = copy;
  await askDaemon(host, pathOf(Name, NodeID), "POST", { timeoutMs: NODE_REQUEST_MS_MAX });
  const files = HasDevice ? " The files of its device stay." : "";
  return `Deleted volume ${Name} on ${Hostname}.${files}`;
}

export function copyLines(copies: readonly StackVolume[]): readonly string[] {
  const rows = copies.map(({ Name, Hostname, Stays }) => [Name, `on ${Hostname}`, Stays ?? ""]);
  return align(rows).map((line) => `  ${line}`.trimEnd());
}

function pathOf(volume: string, node: string): string {
  return `/weft/volumes/rm?${new URLSearchParams({ volume, node }).toString()}`;
}
