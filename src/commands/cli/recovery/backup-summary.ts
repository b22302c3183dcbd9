/** Describes a verified backup to the user. */
import { plainText } from "../../../base/text/plain-text.ts";
import type { CheckedBackup } from "../../../daemon/recovery/backup-check.ts";

export const OUTDATED_WARNING =
  "the manager could not reach most of the others, so the backup may lack the latest changes";
const EARLIER_WARNING =
  "Weft 0.2.0 made this backup, without counts and checksums. It may lack objects: compare the numbers with your cluster";

/** One line for each fact. */
export function summaryOf({ state, counts, isLocked, manifest }: CheckedBackup): string {
  const time = manifest === undefined ? "" : ` at ${manifest.createdAt}`;
  const objects = Object.entries(counts).map(
    ([kind, count]) => `${count} ${kind}${count === 1 ? "" : "s"}`,
  );
  const lines = [
    `made${time} by node ${state.nodeID}`,
    `content: ${objects.join(", ")}`,
    ...(isLocked ? ["encrypted: it needs the unlock key of that time"] : []),
    ...(manifest === undefined ? [`warning: ${EARLIER_WARNING}`] : []),
    ...(manifest?.isCurrent === false ? [`warning: ${OUTDATED_WARNING}`] : []),
  ];
  return lines.map((line) => `${plainText(line)}\n`).join("");
}
