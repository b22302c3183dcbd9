/** Describes a verified backup to the user. */
import { plainText } from "../../../base/text/plain-text.ts";
import type { CheckedBackup } from "../../../daemon/recovery/backup-check.ts";
import { counted } from "../../../manager/causes/words.ts";

export const OUTDATED_WARNING =
  "the manager could not reach most of the others, so the backup may lack the latest changes";
const UNCOUNTED_WARNING =
  "this backup has no counts and checksums. It may lack objects: compare the numbers with your cluster";

/** One line for each fact. */
export function summaryOf({ state, counts, isLocked, manifest }: CheckedBackup): string {
  const objects = Object.entries(counts).map(([kind, count]) => counted(count, kind));
  const lines = [
    `made at ${manifest.createdAt} by node ${state.nodeID}`,
    `content: ${objects.join(", ")}`,
    ...(isLocked ? ["encrypted: it needs the unlock key of that time"] : []),
    ...(manifest.counts === undefined ? [`warning: ${UNCOUNTED_WARNING}`] : []),
    ...(manifest.isCurrent ? [] : [`warning: ${OUTDATED_WARNING}`]),
  ];
  return lines.map((line) => `${plainText(line)}\n`).join("");
}

/** What a restore undoes. The daemon's start does that, so the user can still prepare for it. */
export function restoreWarning(
  { madeAt, isLocked }: Pick<CheckedBackup, "madeAt" | "isLocked">,
  nowMs: number,
): string {
  return [
    `warning: ${ageText(nowMs - madeAt)}. When the daemon starts, all later changes are undone:`,
    "  newer services are removed, and the others return to the backup's versions.",
    "  Volumes keep their data, so a database's older version may start on newer data.",
    '  To prevent that, see "Restore it" in operate/backups.md before you start the daemon.',
    "warning: join tokens that you have replaced since then are valid again, and removed nodes are members again.",
    "  If one of them has leaked, admit only your present nodes to 2377/tcp before you start the daemon. Then run:",
    "    docker swarm join-token --rotate worker",
    "    docker swarm join-token --rotate manager",
    "    docker node rm --force NODE    # for each removed node in 'docker node ls'",
    ...(isLocked ? ["    docker swarm unlock-key --rotate"] : []),
    '  Replaced secrets, logins and keys return too: see "After a leak" in operate/security.md.',
    "",
  ].join("\n");
}

function ageText(ageMs: number): string {
  const minutes = Math.round(ageMs / 60_000);
  if (minutes < 0)
    return "the backup's age is unknown, because this host's clock is behind its date";
  if (minutes < 120) return `the backup is ${counted(minutes, "minute")} old`;
  const hours = Math.floor(minutes / 60);
  return `the backup is ${hours < 48 ? `${hours} hours` : `${Math.floor(hours / 24)} days`} old`;
}
