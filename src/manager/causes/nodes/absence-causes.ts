/** Tasks whose node is away. */

import { command } from "../../../base/text/shell-command.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import { isSuspected, presenceOf } from "../../../shared/cluster/nodes/node-state.ts";
import { isJob, type Node, type Service, type Task } from "../../../shared/cluster/objects.ts";
import {
  awaitsNode,
  failoverOf,
  holdsSharedFiles,
  isJobOutcomeUnknown,
  keepsData,
  makesHome,
  mayReclaimSlot,
  outlastsSuspicion,
} from "../../../shared/cluster/tasks/failover.ts";
import { isInPhase, isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { hasDirectories } from "../../../shared/cluster/volumes/local-volumes.ts";
import { mayBeReplaced } from "../../local-volumes/dismissals.ts";
import { hasClaimOn } from "../../local-volumes/volume-claims.ts";
import { staysWithVolumes, volumePolicyOf } from "../../local-volumes/volume-policy.ts";
import type { Snapshot } from "../../store/store.ts";
import { type Cause, cause } from "../cause.ts";
import { concerning, isGlobal, nodeOf, type Subject } from "../subject.ts";
import { stayFix } from "../tasks/volume-causes.ts";
import { awaitedCopiesOf, cacheAdvice } from "../tasks/volume-exits.ts";
import { namesOf } from "../words.ts";
import { linkFaultOf } from "./link-causes.ts";
import { returnFix, returnOrRemovalFix } from "./node-causes.ts";

/** An absence is only a warning while other tasks do the work: a replacement, or the rest of a global service. */
export function absenceCauses({ snapshot, service, slots, running }: Subject): readonly Cause[] {
  const away = slots.flatMap(({ tasks }) =>
    tasks.flatMap((task) => {
      const node = nodeOf(snapshot, task);
      if (node === undefined || presenceOf(task, node) !== "absent") return [];
      // `database-causes.ts` has that wait.
      if (task.slot !== undefined && holdsSharedFiles(task, node)) return [];
      const isMissed = awaitsNode(task, node) || isInPhase(task, "pending", "starting", "running");
      if (!isMissed || tasks.some((next) => awaitsData(snapshot, next))) return [];
      return [{ task, node, wait: waitOf(snapshot, task, node) }];
    }),
  );
  if (away.length === 0) return [];
  const served = new Set(running.map(({ slot }) => slot));
  return Array.from(
    Map.groupBy(away, ({ wait }) => wait),
    ([wait, group]) => {
      const tasks = group.map(({ task }) => task);
      const nodes = [...new Set(group.map(({ node }) => node))];
      const isCovered = tasks.every(({ slot }) => served.has(slot));
      const state = nodes.every(isSuspected) ? "silent" : "down";
      const absence = `${namesOf(nodes)} ${nodes.length === 1 ? "is" : "are"} ${state}`;
      const [first, home] = [tasks[0] as Task, nodes[0] as Node];
      const stays =
        !isCovered &&
        mayBeReplaced(first) &&
        awaitedCopiesOf(snapshot, first).some(({ node }) => node === home);
      const nodeFix = keepsData(first.spec) ? returnOrRemovalFix(snapshot, home) : returnFix(home);
      const waitsForData =
        awaitsNode(first, home) &&
        hasDirectories(first) &&
        makesHome(first) &&
        !isJob(service.spec);
      return cause({
        kind: "node-down",
        severity: isCovered ? "warning" : "failing",
        problem: `${wait} (${absence})`,
        ...(stays
          ? stayFix(snapshot, first, home)
          : {
              fix: `${lossWarning(snapshot, first, home)}${nodeFix}${wayOut(snapshot, service, nodes)}${waitsForData ? cacheAdvice(service.spec.labels, first.spec) : ""}`,
            }),
        ...concerning(tasks),
      });
    },
  );
}

/** Such a successor has a cause of its own, which names the absent node. */
function awaitsData(snapshot: Snapshot, task: Task): boolean {
  const isRefused = task.nodeID === undefined && isWanted(task) && task.status.err !== undefined;
  return isRefused && awaitedCopiesOf(snapshot, task).length > 0;
}

/** It precedes the fix, because the task leaves its data even if the operator does nothing. It ends with a space. */
function lossWarning(snapshot: Snapshot, task: Task, home: Node): string {
  const isLimited =
    Number.isFinite(failoverOf(task, home).ms) &&
    volumePolicyOf(snapshot, task.serviceAnnotations.labels) !== "stay";
  return isLimited && awaitsNode(task, home) && hasClaimOn(home, task) && mayBeReplaced(task)
    ? "After its wait the task starts without its data, if another node can take it. "
    : "";
}

function wayOut(snapshot: Snapshot, service: Service, nodes: readonly Node[]): string {
  const { spec } = service;
  if (isGlobal(service) || nodes.some((node) => linkFaultOf(node))) return "";
  // The end of the wait would lead the task away from its data.
  const hasData = nodes.some(({ volumeClaims }) =>
    volumeClaims?.some((claim) => claim.service === spec.name),
  );
  if (hasData && !isJob(spec)) return "";
  const waiver = staysWithVolumes(snapshot, spec.labels)
    ? " A removed node is not waited for."
    : " A drained or removed node is not waited for.";
  if (!isJob(spec) || spec.taskTemplate.restartPolicy?.condition !== "none") return waiver;
  return `${waiver} With --restart-condition none, only ${command("docker", "service", "update", "--force", spec.name)} or its schedule runs the job elsewhere.`;
}

/** The limit comes first, because `docker service ps` shortens errors. */
function waitOf(snapshot: Snapshot, task: Task, node: Node): string {
  if (mayReclaimSlot(task, node)) return "its node has the data: the task returns with it";
  if (awaitsNode(task, node) && isJobOutcomeUnknown(task, node))
    return "the job waits for its node's daemon to report its result";
  if (!awaitsNode(task, node)) return "its node does not answer";
  const { labels } = task.serviceAnnotations;
  const waits = "the task waits for its node";
  if (volumePolicyOf(snapshot, labels) === "stay" && hasClaimOn(node, task))
    return LABELS.volumes.isSet(labels)
      ? `${LABELS.volumes.name}=stay: ${waits}`
      : `${waits}, which has its data`;
  if (outlastsSuspicion(task, node) && failoverOf(task, node).ms === 0)
    return "the task is replaced unless its node answers within three heartbeat periods";
  const limit = failoverText(task, node);
  return LABELS.failover.isSet(labels)
    ? `${limit}: ${waits}`
    : `the task waits ${limit} for its node`;
}

/** The length of the wait for an absent node. It quotes the label only if the service has it. */
export function failoverText(task: Task, node: Node): string {
  const { text } = failoverOf(task, node);
  return LABELS.failover.isSet(task.serviceAnnotations.labels)
    ? `${LABELS.failover.name}=${text}`
    : `up to ${text}`;
}
