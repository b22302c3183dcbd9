/** Replicas whose bind mount is empty on their node, while another node has their files. */

import { command } from "../../../base/text/shell-command.ts";
import { nodeStateOf } from "../../../shared/cluster/nodes/node-state.ts";
import type { Task } from "../../../shared/cluster/objects.ts";
import { nounOf } from "../../../shared/cluster/volumes/copy-records.ts";
import {
  type BindUse,
  bindHomesOf,
  emptyBindOf,
  leftBindsOf,
} from "../../local-volumes/bind-homes.ts";
import { locationOf } from "../../local-volumes/volume-claims.ts";
import type { Snapshot } from "../../store/store.ts";
import { returnFix } from "../nodes/node-causes.ts";
import { nodeOf, type TaskCause } from "../subject.ts";
import { namesOf, nodeName } from "../words.ts";
import { cacheAdvice, choiceOf, referenceTo } from "./volume-exits.ts";

export function awaitingBind(snapshot: Snapshot, task: Task): TaskCause | undefined {
  const [path, node] = [emptyBindOf(task), nodeOf(snapshot, task)];
  if (path === undefined || node === undefined) return undefined;
  const homes = bindHomesOf(snapshot, task);
  const home = homes.find(({ record }) => record.volume === path);
  if (home === undefined) return undefined;
  return {
    kind: "volume",
    severity: "failing",
    problem: `the task waits for its data: ${nounOf(path)} is empty on ${nodeName(node)}, and has its files on ${nodeName(home.node)}`,
    fix: `${wayBack(snapshot, home)} To use another node, scale the service to 0, copy the files there, and add a constraint.${cacheAdvice(task.serviceAnnotations.labels)} To continue without the data, run ${forgetCommands(snapshot, homes)}.`,
  };
}

export function withoutBind(snapshot: Snapshot, task: Task): TaskCause | undefined {
  const left = task.status.state === "running" ? leftBindsOf(snapshot, task) : [];
  const path = left[0]?.record.volume;
  if (path === undefined) return undefined;
  const names = namesOf(
    left.filter(({ record }) => record.volume === path).map(({ node }) => node),
  );
  return {
    kind: "data-elsewhere",
    severity: "warning",
    problem: `the task runs without its data, which is in ${nounOf(path)} on ${names}`,
    fix: `To return to the data, give the service a constraint for that node. Writes made meanwhile stay behind. To continue with the present copy, run ${forgetCommands(snapshot, left)}.`,
  };
}

function wayBack(snapshot: Snapshot, { node }: BindUse): string {
  if (nodeStateOf(node).kind !== "ready") return returnFix(node);
  if (node.spec.availability === "active")
    return `To start the task with its data, ${nodeName(node)} has to have room and meet the constraints.`;
  const reference = referenceTo(snapshot, locationOf(node));
  return `To start the task with its data, run ${command("docker", "node", "update", "--availability", "active", reference)}.`;
}

function forgetCommands(snapshot: Snapshot, uses: readonly BindUse[]): string {
  return uses
    .map(({ node, record: { volume } }) =>
      choiceOf(snapshot, "forget", { volume, place: locationOf(node) }),
    )
    .join(" and ");
}
