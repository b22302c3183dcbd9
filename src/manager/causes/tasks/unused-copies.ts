/** The copies that have writes of a service, or may have, and that none of its replicas claims. */
import { meetsExpressions } from "../../../shared/cluster/nodes/constraints.ts";
import { nodeStateOf } from "../../../shared/cluster/nodes/node-state.ts";
import type { Node, StoredRecord, Task } from "../../../shared/cluster/objects.ts";
import {
  contentOf,
  isBoundPath,
  isMissing,
  isSameWriter,
  nounOf,
  writerOf,
} from "../../../shared/cluster/volumes/copy-records.ts";
import {
  directoriesOn,
  followsVolumes,
  hasCopy,
  isSharedOn,
  lackOn,
} from "../../../shared/cluster/volumes/local-volumes.ts";
import { type Copy, copiesOf, copyOn } from "../../local-volumes/copies.ts";
import { lossesOn } from "../../local-volumes/losses.ts";
import { recordOn, recordsOn } from "../../local-volumes/stored-records.ts";
import { unreportedNodesFor } from "../../local-volumes/unreported-nodes.ts";
import { isCopyInUse } from "../../local-volumes/volume-choices.ts";
import {
  claimantOf,
  claimantsIn,
  claimsMadeBy,
  claimsOn,
  hasReplica,
  isMountedBy,
  locationOf,
  serviceOf,
} from "../../local-volumes/volume-claims.ts";
import { type Snapshot } from "../../store/store.ts";
import { type Cause, cause } from "../cause.ts";
import type { Subject, TaskCause } from "../subject.ts";
import { namesOf, someOf } from "../words.ts";
import { choiceOf } from "./volume-exits.ts";

/** A copy with writes is a problem. That of an added replica is a remark, as is one without a known writer. */
export function unusedCopies({ snapshot, service }: Subject): readonly Cause[] {
  const { name, labels, taskTemplate } = service.spec;
  const own = (claimantsIn(snapshot).get(name) ?? []).map(({ claim }) => claim);
  const live = own.filter((claim) => followsVolumes(labels) && hasReplica(snapshot, claim));
  const isUnused = ({ volume, place, state, claims, leftBy }: Copy) =>
    (state === "unknown" || state === "current" || state === "missing") &&
    leftBy.length === 0 &&
    claims.every((claim) =>
      claim.service === name ? !live.includes(claim) : serviceOf(snapshot, claim) === undefined,
    ) &&
    !isCopyInUse(snapshot, volume, place.nodeID);
  const isAllowed = ({ node }: Copy) =>
    node !== undefined && meetsExpressions(taskTemplate.placement?.constraints, node);
  // A node that has not reported may have the newest data.
  const isLeftover = (copy: Copy) =>
    isAllowed(copy) && copy.state !== "missing" && copy.node?.unreported === undefined;
  const lastSlot = Math.max(...live.map(({ slot }) => slot));
  const hasWrites = (copy: Copy) => {
    const record = recordOn(copy.node, copy.volume);
    if (copy.claims.length === 0) return record?.writers.some((each) => each.service === name);
    // A removed service may be this one under its earlier name. A scale-down without a record stays a remark.
    return copy.claims.some(
      ({ service: writer, slot, isAdded }) =>
        (writer === name || isAllowed(copy)) &&
        (slot <= lastSlot || (record !== undefined && !isAdded)),
    );
  };
  // With the slot in the volume's name, only a gap among the slots hides data.
  const volumes = own
    .filter(({ slot, volume }) => slot <= lastSlot && isMountedBy(service, volume))
    .map(({ volume }) => volume);
  return [...new Set(volumes)].flatMap((volume) => {
    const unused = copiesOf(snapshot, volume).filter(isUnused);
    const isHarmful = unused.some(hasWrites);
    const copies = unused.filter(isHarmful ? hasWrites : isLeftover);
    const [first] = copies;
    if (first === undefined) return [];
    const mount = first.state === "missing" ? `${diskAdvice(first.place.name, volume)} ` : "";
    const back = live.some((claim) => claim.volume === volume)
      ? `To continue with the copy on ${first.place.name}, run ${choiceOf(snapshot, "return", first)}.`
      : "To use the copy again, scale the service up.";
    return cause({
      kind: "data-elsewhere",
      severity: "warning",
      ...(isHarmful ? {} : { harm: "none" }),
      problem: `${nounOf(volume)} ${isHarmful ? "has other writes" : "also exists"} on ${someOf(copies.map(({ place }) => place.name))}, where no task uses it`,
      fix: `${mount}${back} To give it up, run ${choiceOf(snapshot, "forget", first)}.`,
    });
  });
}

/** Services with one volume name usually mean the same files. That may be intended, as for a directory of dumps. */
export function separateCopies({ snapshot, service }: Subject): readonly Cause[] {
  const { name, taskTemplate } = service.spec;
  const own = (claimantsIn(snapshot).get(name) ?? []).map(({ claim }) => claim.volume);
  return [...new Set(own)].flatMap((volume) => {
    const used = copiesOf(snapshot, volume).filter(({ claims }) =>
      claims.some((claim) => hasReplica(snapshot, claim)),
    );
    const others = used.filter(
      ({ node, claims }) =>
        claims.every((claim) => claim.service !== name) &&
        node !== undefined &&
        meetsExpressions(taskTemplate.placement?.constraints, node),
    );
    if (others.length === 0 || used.length - others.length !== 1) return [];
    const writers = others.flatMap(({ claims }) => claims.map(claimantOf));
    return cause({
      kind: "data-elsewhere",
      severity: "warning",
      harm: "none",
      problem: `${someOf(writers)} writes another ${nounOf(volume)}, on ${someOf(others.map(({ place }) => place.name))}`,
      fix: "Each node has its own files. If the services need the same ones, give them the same constraint.",
    });
  });
}

export function diskAdvice(node: string, volume: string): string {
  return `If a disk of ${node} is not mounted, mount it and restart ${holderOf(volume)}.`;
}

/** The program that keeps using a directory after a disk is mounted over it. */
function holderOf(volume: string): string {
  return isBoundPath(volume) ? "any task that runs there" : "the Docker Engine";
}

/** The mount point of the present copy, if that lies over the lost one. */
function mountOver(node: Node, { volume, mountPoint: lower }: StoredRecord): string | undefined {
  const upper = recordsOn(node).find((it) => it.volume === volume && !isMissing(it))?.mountPoint;
  const isOver =
    lower !== undefined && upper !== lower && upper?.startsWith(lower.replace(/\/?$/, "/"));
  return isOver ? upper : undefined;
}

/** The lost copies whose tasks have started on other ones. */
export function lostCopies({ snapshot, service, wanted }: Subject): readonly Cause[] {
  const { labels, taskTemplate } = service.spec;
  if (taskTemplate.containerSpec.mounts === undefined || !followsVolumes(labels)) return [];
  const running = wanted.filter(({ status }) => status.state === "running");
  return snapshot.list("node").flatMap((node) => {
    const lacked = lossesOn(snapshot, node).filter((record) =>
      running.some((task) => lacksCopy(snapshot, task, node, record)),
    );
    return Array.from(
      Map.groupBy(lacked, ({ volume }) => volume),
      ([volume, records]) => {
        const place = locationOf(node);
        const forget = choiceOf(snapshot, "forget", { volume, place });
        const mounts = records.map((record) => mountOver(node, record));
        if (!mounts.includes(undefined)) {
          return cause({
            kind: "data-elsewhere",
            severity: "warning",
            problem: `${nounOf(volume)} has other writes on ${place.name}, which the disk at ${mounts[0]} hides`,
            fix: `A task that has started before the mount still writes there, so restart ${holderOf(volume)}. To give those writes up, run ${forget}. To use them, unmount the disk first.`,
          });
        }
        const isGone = hasCopy(node, volume) === false;
        const state = isGone ? `is ${lackOn(node, volume)}` : "has lost its earlier files";
        return cause({
          kind: "data-elsewhere",
          severity: "warning",
          problem: `the task may run without its data: ${nounOf(volume)} ${state} on ${place.name}`,
          fix: `${diskAdvice(place.name, volume)} To continue with the present copy, run ${forget}.`,
        });
      },
    );
  });
}

function lacksCopy(snapshot: Snapshot, task: Task, node: Node, record: StoredRecord): boolean {
  const { volume, writers } = record;
  const isShared = contentOf(record) === "shared";
  if (!directoriesOn(node, task).includes(volume)) return false;
  // A container keeps the directory with which it has started, even when the disk with its earlier files returns.
  if (writers.some(({ taskID }) => taskID === task.id))
    return mountOver(node, record) !== undefined;
  // Shared storage is still there on other nodes.
  const isOfNode = task.slot === undefined || isShared;
  if (isOfNode && task.nodeID !== node.id) return false;
  if (isShared && isSharedOn(node, volume)) return false;
  return writers.some(
    (writer) => isSameWriter(writer, writerOf(task)) || !serviceOf(snapshot, writer),
  );
}

/** A replica runs, although a silent node may have newer data. A copy that a replica has left has its own warning. */
export function withoutReport(snapshot: Snapshot, task: Task): TaskCause | undefined {
  if (task.status.state !== "running") return undefined;
  for (const { volume } of claimsMadeBy(task)) {
    // The task's own node may still confirm it.
    const own = snapshot.get("node", task.nodeID ?? "");
    if (own === undefined || own.unreported !== undefined || !claimsOn(own).has(volume)) continue;
    const nodes = unreportedNodesFor(snapshot, task, volume).filter(
      (node) =>
        nodeStateOf(node).kind !== "reconnecting" &&
        !copyOn(snapshot, volume, node.id)?.leftBy.length,
    );
    if (nodes.length === 0) continue;
    if (nodes.every(({ unreported }) => unreported?.isOrdinary === true)) {
      return {
        kind: "data-elsewhere",
        severity: "warning",
        harm: "none",
        problem: `${namesOf(nodes)} has not reported on ${nounOf(volume)} since the manager's start`,
        fix: `If the manager has returned to a snapshot, start ${namesOf(nodes)}, which may have newer data.`,
      };
    }
    const choices = nodes.map((node) =>
      choiceOf(snapshot, "forget", { volume, place: locationOf(node) }),
    );
    return {
      kind: "data-elsewhere",
      severity: "warning",
      problem: `the task may run without its data: ${namesOf(nodes)} has not reported on ${nounOf(volume)} since the manager's start`,
      fix: `Start ${namesOf(nodes)}, or run 'weft doctor' there. To continue with the present copy, run ${choices.join(" and ")}. That gives up any newer data there.`,
    };
  }
  return undefined;
}
