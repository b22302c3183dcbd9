/** Tasks whose files are in a copy that their service has left, as after a volume got another name. */
import { isTaskStateAtLeast, type Task } from "../../../shared/cluster/objects.ts";
import { emptyText, nounOf } from "../../../shared/cluster/volumes/copy-records.ts";
import {
  awaitedFormerCopiesOf,
  type FormerCopy,
  formerCopiesOf,
  lackOf,
} from "../../local-volumes/former-copies.ts";
import { placeOf } from "../../local-volumes/task-place.ts";
import { locationOf } from "../../local-volumes/volume-claims.ts";
import type { Snapshot } from "../../store/store.ts";
import { nodeOf, type Subject, type TaskCause } from "../subject.ts";
import { nodeName } from "../words.ts";
import { cacheAdvice, choiceOf } from "./volume-exits.ts";

export function awaitingFormerFiles(snapshot: Snapshot, task: Task): TaskCause | undefined {
  const { state, findings } = task.status;
  const formers = isTaskStateAtLeast(state, "running") ? [] : awaitedFormerCopiesOf(snapshot, task);
  if (formers.length === 0) return undefined;
  const place = placeOf(snapshot, task);
  const former = formers.find(({ volume, successor }) =>
    place.kind === "wait" && place.reason === "former"
      ? place.copy.volume === volume
      : findings?.waiting?.error === emptyText(successor),
  );
  if (former === undefined) return undefined;
  const { lack, step } = lackWords(snapshot, task, former);
  return {
    kind: "volume",
    severity: "failing",
    problem: `the task waits for its data, which is in ${nounOf(former.volume)} on ${nodeName(former.node)}: ${lack}`,
    fix: `${wayBack(former)} ${step} To start without the data, run ${forgetOf(snapshot, former)}.${cacheAdvice(task.serviceAnnotations.labels, task.spec)}`,
  };
}

/** A global service that only runs on fewer nodes has lost nothing. So one task with older files ends the warning. */
export function withoutFormerFiles(
  { snapshot, running }: Subject,
  task: Task,
): TaskCause | undefined {
  const leftBy = (each: Task) =>
    formerCopiesOf(snapshot, each).find(({ start }) => start === "empty");
  const former = task.status.state === "running" ? leftBy(task) : undefined;
  if (former === undefined) return undefined;
  if (task.slot === undefined && former.node.id !== task.nodeID && !running.every(leftBy))
    return undefined;
  return {
    kind: "data-elsewhere",
    severity: "warning",
    problem: `the task runs without its data, which is in ${nounOf(former.volume)} on ${nodeName(former.node)}`,
    fix: `${wayBack(former)} Writes made meanwhile stay behind. To continue with the present copy, run ${forgetOf(snapshot, former)}.`,
  };
}

function lackWords(
  snapshot: Snapshot,
  task: Task,
  former: FormerCopy,
): { readonly lack: string; readonly step: string } {
  const own = nodeOf(snapshot, task);
  const successor = nounOf(former.successor);
  const isHere = own === undefined || own.id === former.node.id;
  const excluded = own && `a constraint excludes that node, and ${nodeName(own)}`;
  const stop = task.slot === undefined ? "stop the service" : "scale the service to 0";
  const copy = `To keep the new one, ${stop} and copy the files there`;
  switch (lackOf(snapshot, task, former)) {
    case "several":
      return {
        lack: `several nodes have files in ${successor}`,
        step: `${copy}. Then give the service a constraint for that node.`,
      };
    case "earlier":
      return {
        lack: `${isHere ? successor : excluded} has only its earlier files`,
        step: `${copy}. Then run ${forgetOf(snapshot, former)}.`,
      };
    case "empty":
    case undefined:
      return {
        lack: isHere
          ? `${successor} has taken its place, and has no files`
          : `${excluded} has no files`,
        step: `${copy}.`,
      };
  }
}

function wayBack({ volume, node, successor }: FormerCopy): string {
  return volume === successor
    ? `To return to the data, let ${nodeName(node)} meet the constraints again.`
    : `To return to the data, mount ${nounOf(volume)} again.`;
}

function forgetOf(snapshot: Snapshot, { volume, node }: FormerCopy): string {
  return choiceOf(snapshot, "forget", { volume, place: locationOf(node) });
}
