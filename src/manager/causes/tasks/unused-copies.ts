/** The copies that have writes of a service, or may have, and that none of its replicas claims. */
import { meetsExpressions } from "../../../shared/cluster/nodes/constraints.ts";
import { nodeStateOf } from "../../../shared/cluster/nodes/node-state.ts";
import { type Task } from "../../../shared/cluster/objects.ts";
import { isSameWriter, writerOf } from "../../../shared/cluster/volumes/copy-records.ts";
import {
  followsVolumes,
  hasVolume,
  mountedVolumesOn,
} from "../../../shared/cluster/volumes/local-volumes.ts";
import { type Copy, copiesOf, copyOn } from "../../local-volumes/copies.ts";
import { openLossesOn, recordOn } from "../../local-volumes/stored-records.ts";
import { unreportedNodesFor } from "../../local-volumes/unreported-nodes.ts";
import { isCopyInUse } from "../../local-volumes/volume-choices.ts";
import {
  claimantsIn,
  claimsMadeBy,
  claimsOn,
  hasReplica,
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
    // A removed service may be this one under its earlier name. A scale-down before 0.7.0 has no record, and stays a remark.
    return copy.claims.some(
      ({ service: writer, slot, isAdded }) =>
        (writer === name || isAllowed(copy)) &&
        (slot <= lastSlot || (record !== undefined && !isAdded)),
    );
  };
  // With the slot in the volume's name, only a gap among the slots hides data.
  const volumes = own.filter(({ slot }) => slot <= lastSlot).map(({ volume }) => volume);
  return [...new Set(volumes)].flatMap((volume) => {
    const unused = copiesOf(snapshot, volume).filter(isUnused);
    const isHarmful = unused.some(hasWrites);
    const copies = unused.filter(isHarmful ? hasWrites : isLeftover);
    const [first] = copies;
    if (first === undefined) return [];
    const mount = first.state === "missing" ? `${diskAdvice(first.place.name)} ` : "";
    const back = live.some((claim) => claim.volume === volume)
      ? `To continue with the copy on ${first.place.name}, run ${choiceOf(snapshot, "return", first)}.`
      : "To use the copy again, scale the service up.";
    return cause({
      kind: "data-elsewhere",
      severity: "warning",
      ...(isHarmful ? {} : { harm: "none" }),
      problem: `volume ${volume} ${isHarmful ? "has other writes" : "also exists"} on ${someOf(copies.map(({ place }) => place.name))}, where no task uses it`,
      fix: `${mount}${back} To give it up, run ${choiceOf(snapshot, "forget", first)}.`,
    });
  });
}

export function diskAdvice(node: string): string {
  return `If a disk of ${node} is not mounted, mount it and restart the Docker Engine.`;
}

/** The vanished copies whose replicas run on other ones. */
export function lostCopies({ snapshot, service, wanted }: Subject): readonly Cause[] {
  const { labels, taskTemplate } = service.spec;
  if (taskTemplate.containerSpec.mounts === undefined || !followsVolumes(labels)) return [];
  return snapshot.list("node").flatMap((node) =>
    [...Map.groupBy(openLossesOn(node), ({ volume }) => volume)].flatMap(([volume, records]) => {
      const writers = records.flatMap((record) => record.writers);
      const isLacked = wanted
        .filter(
          (task) =>
            task.status.state === "running" && (task.slot !== undefined || task.nodeID === node.id),
        )
        .filter((task) => mountedVolumesOn(node, task).includes(volume))
        .some((task) =>
          writers.some(
            (writer) => isSameWriter(writer, writerOf(task)) || !serviceOf(snapshot, writer),
          ),
        );
      if (!isLacked) return [];
      const place = locationOf(node);
      return cause({
        kind: "data-elsewhere",
        severity: "warning",
        problem: `the task may run without its data: volume ${volume} ${hasVolume(node, volume) ? "was replaced" : "is missing"} on ${place.name}`,
        fix: `${diskAdvice(place.name)} To continue with the present copy, as after a restored backup, run ${choiceOf(snapshot, "forget", { volume, place })}.`,
      });
    }),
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
    const choices = nodes.map((node) =>
      choiceOf(snapshot, "forget", { volume, place: locationOf(node) }),
    );
    return {
      kind: "data-elsewhere",
      severity: "warning",
      problem: `the task may run without its data: ${namesOf(nodes)} has not reported on volume ${volume} since the manager's start`,
      fix: `Start ${namesOf(nodes)}, or run 'weft doctor' there. To continue with the present copy, run ${choices.join(" and ")}. That gives up any newer data there. After a mere power cut there is none.`,
    };
  }
  return undefined;
}
