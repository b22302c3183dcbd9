/** Formats local volumes for `weft volume ls`. Pure. */
import { shortList } from "../../../base/text/short-list.ts";
import type {
  VolumeCopyAnswer,
  VolumePolicyAnswer,
  VolumesAnswer,
} from "../../../daemon/api/weft/volumes/volumes-answer.ts";
import { useText } from "../../../shared/cluster/volumes/local-volumes.ts";
import { align } from "../reports/mesh-table.ts";

/** A cell names so many tasks, and counts the others. */
const NAMED_MAX = 4;

const some = (names: readonly string[]) => shortList(names, ", ", NAMED_MAX);

export function describeVolumes({ Volumes, Unlisted }: VolumesAnswer): string[] {
  const table =
    Volumes.length === 0
      ? ["no local volumes"]
      : align([["VOLUME", "NODE", "USERS", "NOTE"], ...Volumes.map(rowOf)]);
  if (Unlisted.length === 0) return table;
  const reasons = "no Engine, or too many volumes";
  return [...table, "", `only volumes of tasks are known on ${some(Unlisted)}: ${reasons}`];
}

function rowOf({
  Name,
  Hostname,
  NodeState,
  Users,
  KeptFor,
  LeftBy,
  Unusable,
  IsMissing,
  HasFiles,
  IsShared,
  FirstUse,
  LastUse,
}: VolumeCopyAnswer): string[] {
  const use = useText(FirstUse, LastUse);
  const notes = [
    ...(IsMissing ? ["missing"] : []),
    ...(HasFiles === false && Users.length === 0 && Unusable === undefined ? ["empty"] : []),
    ...(IsShared ? ["on shared storage"] : []),
    ...(Unusable === undefined ? [] : [`${Unusable} copy of a move`]),
    ...(KeptFor.length === 0 ? [] : [`kept for ${some(KeptFor)}`]),
    ...(LeftBy.length === 0 ? [] : [`left behind by ${some(LeftBy)}`]),
    ...(use === "" ? [] : [`used ${use}`]),
  ];
  const node = NodeState === "ready" ? Hostname : `${Hostname} (${NodeState})`;
  return [Name, node, some(Users) || "-", notes.join("; ")];
}

export function describePolicy({ Policy }: VolumePolicyAnswer): string[] {
  return Policy === "stay"
    ? ["stay: a task waits for the node with its data"]
    : ["leave: a task starts without its data if that node cannot take it"];
}
