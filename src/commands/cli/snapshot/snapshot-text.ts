/** The texts of `weft snapshot`. Pure. */
import { bytesText } from "../../../base/text/byte-size.ts";
import { plainText } from "../../../base/text/plain-text.ts";
import { shortList } from "../../../base/text/short-list.ts";
import type {
  SnapshotListAnswer,
  SnapshotRunAnswer,
  SnapshotsEnabledAnswer,
} from "../../../daemon/api/weft/snapshots/snapshot-answers.ts";
import { PAUSE_MS_MAX } from "../../../shared/protocol/volume-files.ts";
import { align } from "../reports/mesh-table.ts";

const TREATMENTS: Record<SnapshotsEnabledAnswer["Copies"][number]["Treatment"], string> = {
  limited: `copied in a pause of at most ${PAUSE_MS_MAX / 1_000} s`,
  pause: "copied in a pause of any length",
  live: "copied without a pause",
  off: "left out: weft.snapshot=off",
  cache: "left out: a cache",
  shared: "left out: shared storage",
  file: "left out: a single file",
  unused: "left out: no service mounts it",
};
/** The characters of a cluster's ID in the table. */
const CLUSTER_LENGTH = 12;

export function timeText(time: string): string {
  return `${time.slice(0, 19).replace("T", " ")} UTC`;
}

export function describeEnabled(answer: SnapshotsEnabledAnswer): readonly string[] {
  const { Repository, IsNew, Schedule, Next = "", Copies } = answer;
  const rows = Copies.map(({ Volume, Node, Bytes, Treatment }) =>
    [Volume, Node, Bytes === undefined ? "-" : bytesText(Bytes), TREATMENTS[Treatment]].map(
      plainText,
    ),
  );
  return [
    `${IsNew ? "Created" : "Opened"} the repository ${Repository}.`,
    "",
    ...(rows.length === 0
      ? ["No service has a volume yet."]
      : align([["VOLUME", "NODE", "SIZE", "TREATMENT"], ...rows])),
    "",
    `The schedule is "${Schedule}". The next snapshot is at ${timeText(Next)}.`,
    "Keep the password outside the cluster. No snapshot can be read without it.",
  ];
}

export function describeSnapshots({ Cluster, Snapshots }: SnapshotListAnswer): readonly string[] {
  if (Snapshots.length === 0) return ["no snapshots"];
  const rows = Snapshots.map((it) =>
    [
      it.ID,
      timeText(it.Time),
      `${it.Cluster.slice(0, CLUSTER_LENGTH)}${it.Cluster === Cluster ? " (this)" : ""}`,
      bytesText(it.Bytes),
      shortList(it.Missing) || "-",
      it.IsBeforeRestore ? `before a restore of ${shortList(it.Volumes)}` : "",
    ].map(plainText),
  );
  return align([["ID", "TIME", "CLUSTER", "SIZE", "MISSING", "NOTE"], ...rows]);
}

export function describeRun(
  { ID, Volumes, Bytes, PauseMs, Problems }: SnapshotRunAnswer,
  unused: readonly string[],
): string {
  if (Volumes === 0 && Problems.length > 0) return "No volume was saved.";
  const volumes = `${Volumes} volume${Volumes === 1 ? "" : "s"} (${bytesText(Bytes)})`;
  const content = Problems.length === 0 ? `the cluster's state and ${volumes}` : `only ${volumes}`;
  const pause = PauseMs === 0 ? "" : ` The longest pause was ${(PauseMs / 1_000).toFixed(2)} s.`;
  const rest =
    unused.length === 0
      ? ""
      : ` It leaves out ${plainText(shortList(unused))}, which no service mounts.`;
  return `Snapshot ${ID} has ${content}.${pause}${rest}`;
}
