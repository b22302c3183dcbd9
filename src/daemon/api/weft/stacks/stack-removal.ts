/** The requests of `weft rm`: a stack's volumes on all nodes, its removal, and its last tasks. */
import { present } from "../../../../base/data/defined.ts";
import { messageOf } from "../../../../base/errors.ts";
import { nodeName, slotName } from "../../../../manager/causes/words.ts";
import { objectsOfStack, removeStack } from "../../../../manager/control/stack-removal.ts";
import { stackVolumesOf, whyStackLeaves } from "../../../../manager/local-volumes/deletions.ts";
import { removedStacksIn } from "../../../../manager/store/records/removed-stacks.ts";
import { nodeStateOf } from "../../../../shared/cluster/nodes/node-state.ts";
import type { Node } from "../../../../shared/cluster/objects.ts";
import { stackOf } from "../../../../shared/cluster/services/start-order.ts";
import { hasEnded } from "../../../../shared/cluster/tasks/task-lifecycle.ts";
import { setChange } from "../../changes/changed-object.ts";
import { type Answer, type ApiCall, boolParam, param } from "../../request/call.ts";
import { requireLeader, requireManager } from "../../request/manager.ts";
import type {
  RemovalAnswer,
  StackTasksAnswer,
  StackVolume,
  StackVolumesAnswer,
} from "./removal-answers.ts";
import { unknownStack } from "./unknown-stack.ts";

/**
 * Lists a stack's volumes. The nodes know them by their labels, also those of services that have left the stack's file.
 * With `required=true`, a stack without any object is an error.
 */
export async function listStackVolumes(call: ApiCall): Promise<Answer> {
  const stack = param(call, "name");
  const manager = requireLeader(call.context);
  const snapshot = manager.store.view();
  const objects = objectsOfStack(snapshot, stack);
  const recorded = objects.services.length === 0 ? removedStacksIn(snapshot).get(stack) : undefined;
  const sources = recorded ?? stackVolumesOf(objects.services.map(({ spec }) => spec));
  const names = [...sources.own, ...sources.external];
  const silent: StackVolumesAnswer["Silent"][number][] = [];
  const volumesOn = async (node: Node): Promise<readonly StackVolume[]> => {
    const Hostname = nodeName(node);
    const found = await manager
      .nodeVolumes()
      .list(node, stack, names)
      .catch((error: unknown) => void silent.push({ Hostname, Reason: messageOf(error) }));
    return (found ?? []).map((volume) => ({
      Name: volume.name,
      NodeID: node.id,
      Hostname,
      ...present({
        Stays: whyStackLeaves(snapshot, stack, sources, volume),
        HasDevice: volume.hasDevice,
      }),
    }));
  };
  const body: StackVolumesAnswer = {
    Volumes: (await Promise.all(snapshot.list("node").filter(isMember).map(volumesOn)))
      .flat()
      .sort((a, b) => a.Name.localeCompare(b.Name) || a.Hostname.localeCompare(b.Hostname)),
    Silent: silent.sort((a, b) => a.Hostname.localeCompare(b.Hostname)),
  };
  const parts = [...Object.values(objects), body.Volumes, recorded ? silent : []];
  if (boolParam(call.query, "required") && parts.every(({ length }) => length === 0))
    throw unknownStack(snapshot, stack);
  return { status: 200, body };
}

export async function postStackRemoval(call: ApiCall): Promise<Answer> {
  const stack = param(call, "name");
  const { store } = requireManager(call.context);
  const { removed, kept } = await store.update((tx) => removeStack(tx, stack));
  setChange(call.response, `stack ${stack}`, removed);
  const body: RemovalAnswer = { Removed: removed, Kept: kept };
  return { status: 200, body };
}

export function listStackTasks(call: ApiCall): Answer {
  const snapshot = requireManager(call.context).store.view();
  const body: StackTasksAnswer = snapshot
    .list("node")
    .filter(isMember)
    .flatMap((node) =>
      snapshot
        .tasksOfNode(node.id)
        .filter(
          (task) => stackOf(task.serviceAnnotations) === param(call, "name") && !hasEnded(task),
        )
        .map((task) => ({
          Name: slotName(task),
          Hostname: nodeName(node),
          IsReported: ["ready", "reconnecting"].includes(nodeStateOf(node).kind),
        })),
    );
  return { status: 200, body };
}

function isMember(node: Node): boolean {
  return !["left", "never connected"].includes(nodeStateOf(node).kind);
}
