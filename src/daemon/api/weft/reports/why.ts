/** `/weft/why`: the causes of services and nodes, with lines of logs. Each manager answers from its own copy. */

import { defined, present } from "../../../../base/data/defined.ts";
import type { Cause } from "../../../../manager/causes/cause.ts";
import { deployStateOf } from "../../../../manager/causes/deploy-state.ts";
import { diagnoser } from "../../../../manager/causes/diagnosis.ts";
import { twoManagersRemarks } from "../../../../manager/causes/nodes/manager-causes.ts";
import { managerCause, nodeCauses } from "../../../../manager/causes/nodes/node-causes.ts";
import {
  replacementRemarks,
  silenceRemarks,
} from "../../../../manager/causes/nodes/silence-remarks.ts";
import { maintenanceRemarks } from "../../../../manager/causes/routes/maintenance-remarks.ts";
import { scalingLines } from "../../../../manager/causes/services/scale-causes.ts";
import { rollbackOf } from "../../../../manager/causes/services/update-causes.ts";
import { snapshotCauses } from "../../../../manager/causes/snapshot-causes.ts";
import { exposureOf } from "../../../../manager/causes/traffic/encryption-causes.ts";
import { subnetRemarks } from "../../../../manager/causes/traffic/subnet-causes.ts";
import { namesOf, nodeName, slotName, someOf } from "../../../../manager/causes/words.ts";
import type { Snapshot } from "../../../../manager/store/store.ts";
import { isTerminal, type Node } from "../../../../shared/cluster/objects.ts";
import type { LocalNodeStatus } from "../../request/backend.ts";
import type { Answer, ApiCall } from "../../request/call.ts";
import { requireManager } from "../../request/manager.ts";
import { encodeCause } from "./cause-answer.ts";
import type { WhyAnswer, WhyCause } from "./why-answer.ts";
import { scopeOf } from "./why-scope.ts";

export function getWhy({ context, query }: ApiCall): Answer {
  const snapshot = requireManager(context).store.view();
  const body = whyOf(snapshot, query, context.backend.status(), context.clock.now());
  return { status: 200, body };
}

/** The facts that only the answering manager knows about itself. */
export type OwnStatus = Pick<LocalNodeStatus, "nodeID" | "warnings" | "outdated" | "diskProblem">;

/** The answer to a query. `weft notify` posts the problems of the empty one. */
export function whyOf(
  snapshot: Snapshot,
  query: URLSearchParams,
  status: OwnStatus,
  nowMs: number,
): WhyAnswer {
  const { services, nodes, isCluster } = scopeOf(snapshot, query);
  const diagnose = diagnoser(snapshot, nowMs);
  const encode = (cause: Cause) => whyCause(cause, snapshot);
  const { nodeID, warnings = [], outdated, diskProblem } = status;
  // Every command prints the warning about an outdated state.
  const own = warnings.filter(({ problem }) => problem !== outdated?.warning.problem);
  if (diskProblem) own.push({ problem: diskProblem, fix: "" });
  const ofSnapshots = snapshotCauses(snapshot, nowMs);
  const causesOf = (node: Node) => [
    ...nodeCauses(snapshot, node),
    ...ofSnapshots.filter(({ nodeIDs }) => nodeIDs.includes(node.id)),
    ...(node.id === nodeID ? own.map((warning) => managerCause(node, warning)) : []),
  ];
  const exposure = isCluster ? exposureOf(snapshot) : undefined;
  const tasksOfNodes = nodes.flatMap(({ id }) => snapshot.tasksOfNode(id));
  return {
    Services: services
      .map((service) => {
        const { condition, summary, restarts, causes, remarks, advice, waits } = diagnose(service);
        return {
          ID: service.id,
          Name: service.spec.name,
          Condition: condition,
          Summary: summary,
          Restarts: restarts,
          ...defined({ Scaling: scalingLines(service) }),
          Causes: causes.map(encode),
          ...present({ Remarks: remarks, Waits: waits.map(({ problem }) => problem) }),
          ...defined({
            Advice: advice.size > 0 ? Object.fromEntries(advice) : undefined,
            Rollback: rollbackOf(service),
          }),
          Deploy: deployStateOf(snapshot, service, diagnose(service), nowMs),
        };
      })
      .sort((a, b) => a.Name.localeCompare(b.Name)),
    Nodes: nodes
      .map((node) => ({
        ID: node.id,
        Hostname: nodeName(node),
        Causes: causesOf(node).map(encode),
      }))
      .filter(({ Causes }) => !isCluster || Causes.length > 0)
      .sort((a, b) => a.Hostname.localeCompare(b.Hostname)),
    ...present({
      Remarks: [
        ...maintenanceRemarks(snapshot, isCluster ? undefined : services),
        ...silenceRemarks(nodes, nowMs),
        ...replacementRemarks(tasksOfNodes, nowMs).map(({ problem }) => problem),
        ...subnetRemarks(nodes),
        ...twoManagersRemarks(nodes),
        ...(exposure ? [`${exposure.problem}. To encrypt them, ${exposure.fix}`] : []),
      ],
    }),
    Outdated: outdated !== undefined,
  };
}

function whyCause(cause: Cause, snapshot: Snapshot): WhyCause {
  const { output, taskIDs } = cause;
  const tasks = taskIDs.flatMap((id) => snapshot.get("task", id) ?? []);
  // The successor of a failed task may be on another node, where nothing has failed yet.
  const ended = tasks.filter(({ status }) => isTerminal(status.state));
  const nodes = (ended.length > 0 ? ended : tasks).flatMap(
    ({ nodeID }) => snapshot.get("node", nodeID ?? "") ?? [],
  );
  const names = someOf(tasks.map(slotName));
  return {
    ...encodeCause(cause),
    ...(names === ""
      ? {}
      : { Where: nodes.length === 0 ? names : `${names} on ${namesOf(nodes)}` }),
    ...defined({ Output: output && { Of: output.of, Lines: output.lines } }),
  };
}
