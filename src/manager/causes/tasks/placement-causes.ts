/** Tasks for which the scheduler finds no node. The obstacles come from its own filters. */

import { unreachable } from "../../../base/assert.ts";
import { onceForEach } from "../../../base/data/memo.ts";
import { bytesText } from "../../../base/text/byte-size.ts";
import { command } from "../../../base/text/shell-command.ts";
import { closest } from "../../../base/text/typos.ts";
import { attributeOf, unmetExpression } from "../../../shared/cluster/nodes/constraints.ts";
import { nodeStateOf, presenceOf } from "../../../shared/cluster/nodes/node-state.ts";
import type { Node, Task } from "../../../shared/cluster/objects.ts";
import { phaseOf } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { nounsOf } from "../../../shared/cluster/volumes/copy-records.ts";
import { neededCopiesOf, placeOf } from "../../local-volumes/task-place.ts";
import type { Slot } from "../../orchestrator/slots/slots.ts";
import { type Obstacle, unavailability } from "../../scheduler/filters.ts";
import { Pipeline } from "../../scheduler/pipeline.ts";
import { isPending, nodeInfosOf } from "../../scheduler/plan-schedule.ts";
import { VolumeUses } from "../../scheduler/volume-uses.ts";
import type { Snapshot } from "../../store/store.ts";
import { type Cause, cause } from "../cause.ts";
import { type Advice, advice, joinAdvice, update } from "../commands.ts";
import { returnFix, returnOrRemovalFix } from "../nodes/node-causes.ts";
import { isGlobal, isMeantForNoNode, nodeOf, type Subject } from "../subject.ts";
import { namesOf, nodeName } from "../words.ts";
import { closedCopyFix, closedCopyText } from "./volume-causes.ts";

/** The number of closed copies for which a fix has the commands. The next fix names the others. */
const CLOSED_COPIES_MAX = 3;

interface Refusal {
  readonly node: Node;
  readonly obstacle: Obstacle;
}

/**
 * The nodes and volumes as the scheduler sees them. This is computed only if a task is refused, and then once for all
 * services.
 */
const schedulersView = onceForEach((snapshot: Snapshot) => ({
  infos: nodeInfosOf(snapshot, snapshot.list("task").filter(isPending)),
  volumes: new VolumeUses(snapshot),
}));

export function placementCauses(subject: Subject): readonly Cause[] {
  const { snapshot, service, slots } = subject;
  if (isGlobal(service) && slots.length === 0) return withoutAnyNode(subject);
  const refused = slots.flatMap((slot) => refusedTasks(snapshot, slot));
  const groups = Map.groupBy(refused, (task) => `${task.specVersion.index} ${!task.nodeID}`);
  return Array.from(groups.values()).flatMap((tasks) => {
    const refusals = refusalsOf(snapshot, tasks);
    // The obstacle is gone, and the scheduler is about to place the tasks.
    if (refusals.length === 0) return [];
    const subjectText = tasks[0]?.nodeID ? "its node cannot" : "no node can";
    const dataNodes = dataNodesOf(snapshot, tasks[0] as Task);
    const found = explained(subject, `${subjectText} take the task`, refusals, dataNodes);
    return cause({
      ...found,
      problem: `${found.problem}${dataText(snapshot, tasks)}`,
      severity: "failing",
      taskIDs: tasks.map(({ id }) => id),
    });
  });
}

/**
 * The slot's tasks for which the scheduler finds no node. A task that only waits for its stopping predecessor's port or
 * reservation is not refused.
 */
function refusedTasks(snapshot: Snapshot, { tasks, wanted }: Slot): readonly Task[] {
  const isPresent = (task: Task) => presenceOf(task, nodeOf(snapshot, task)) === "present";
  const refused = wanted
    .filter((task) => isPending(task) && task.status.err && isPresent(task))
    .filter((task) => placeOf(snapshot, task).kind !== "wait");
  const isStopping = (task: Task) => phaseOf(task) === "stopping" && isPresent(task);
  return refused.length > 0 && tasks.some(isStopping) ? [] : refused;
}

/** The obstacles of the nodes for these tasks. The tasks have one spec. Either all of them are bound to a node, or none is. */
function refusalsOf(snapshot: Snapshot, tasks: readonly Task[]): readonly Refusal[] {
  const { infos, volumes } = schedulersView(snapshot);
  const pipeline = new Pipeline(tasks[0] as Task, snapshot, volumes);
  const bound = tasks.flatMap(({ nodeID }) => infos.get(nodeID ?? "") ?? []);
  const candidates = tasks[0]?.nodeID === undefined ? [...infos.values()] : bound;
  if (bound.length === 0 && candidates.some((info) => pipeline.accepts(info))) return [];
  return candidates
    .filter(({ node }) => nodeStateOf(node).kind !== "left")
    .flatMap((info) => pipeline.obstacles(info).map((obstacle) => ({ node: info.node, obstacle })));
}

/**
 * The cause for a global service without any task. The orchestrator creates no task of a global service for a node that is
 * unavailable or fails a constraint.
 */
function withoutAnyNode(subject: Subject): readonly Cause[] {
  const { snapshot, service } = subject;
  const { constraints = [] } = service.spec.taskTemplate.placement ?? {};
  const refusals: Refusal[] = [];
  for (const node of snapshot.list("node").filter((each) => nodeStateOf(each).kind !== "left")) {
    const expression = unmetExpression(constraints, node);
    const obstacle: Obstacle | undefined =
      expression === undefined ? unavailability(node) : { kind: "constraint", expression };
    if (obstacle === undefined) return [];
    refusals.push({ node, obstacle });
  }
  const found = cause({
    ...explained(subject, "no node can take a task", refusals),
    severity: "warning",
  });
  // The service may be meant for nodes that join later.
  const mayBeMet = refusals.every(({ node }) => constraints.every((one) => canBeMet(one, node)));
  return [isMeantForNoNode(subject) && mayBeMet ? { ...found, harm: "none" } : found];
}

/** The nodes with the task's data, also if a constraint excludes them. */
function dataNodesOf(snapshot: Snapshot, task: Task): readonly Node[] {
  const place = placeOf(snapshot, { ...task, spec: { ...task.spec, placement: {} } });
  return place.kind === "run" ? place.nodes : [];
}

/** Names the copies with the tasks' data, so that the user makes the right node available. The text follows the obstacles. */
function dataText(snapshot: Snapshot, tasks: readonly Task[]): string {
  const copies = tasks.flatMap((task) => neededCopiesOf(snapshot, task).flat());
  const names = copies.map(({ volume, place }) => `${volume} on ${place.name}`);
  return names.length === 0 ? "" : `; its data was written to ${nounsOf(names)}`;
}

/** The node that needs the least change. The user has excluded nodes with an unmet constraint on purpose. */
function nearestNode(refusals: readonly Refusal[]): Node | undefined {
  const weightOf = ({ obstacle: { kind } }: Refusal) =>
    kind === "constraint" ? 100 : kind === "state" || kind === "availability" ? 1 : 2;
  const costs = Array.from(
    Map.groupBy(refusals, ({ node }) => node),
    ([node, own]) => ({ node, cost: own.reduce((sum, one) => sum + weightOf(one), 0) }),
  );
  return costs.sort(
    (a, b) => a.cost - b.cost || nodeName(a.node).localeCompare(nodeName(b.node)),
  )[0]?.node;
}

function explained(
  subject: Subject,
  beginning: string,
  refusals: readonly Refusal[],
  dataNodes: readonly Node[] = [],
) {
  const worded = refusals.map(({ node, obstacle }) => ({
    node,
    obstacle,
    ...wordsOf(subject, obstacle, node),
  }));
  // Advice that opens another node would start the task without its data.
  const departed = dataNodes
    .filter((node) => nodeStateOf(node).kind === "left")
    .map((node) => ({ fix: returnOrRemovalFix(subject.snapshot, node) }));
  const atData = refusals.filter(({ node }) => dataNodes.some(({ id }) => id === node.id));
  const nearest = nearestNode(atData.length + departed.length > 0 ? atData : refusals);
  // A partial copy shows where the user wants the task. Each copy of a global service has its own data, and its own exits.
  const closed = worded.filter(
    ({ obstacle }) =>
      obstacle.kind === "unusable-copy" &&
      (obstacle.state === "partial" || isGlobal(subject.service)),
  );
  const advised = [
    ...(nearest === undefined ? departed : []),
    ...worded.filter(({ node }) => node === nearest),
    ...closed.slice(0, CLOSED_COPIES_MAX),
  ];
  const reasons = Array.from(
    Map.groupBy(worded, ({ reason }) => reason),
    ([reason, group]) => `${reason} on ${namesOf(group.map(({ node }) => node))}`,
  );
  return {
    kind: "no-suitable-node",
    problem: `${beginning}: ${reasons.join("; ")}`,
    ...joinAdvice(advised),
    nodeIDs: [...new Set(refusals.map(({ node }) => node.id))],
  } as const;
}

/** The reason and the fix for an obstacle. Each reason continues with "on n1, n2". */
function wordsOf(subject: Subject, obstacle: Obstacle, node: Node): Advice & { reason: string } {
  const {
    service: { spec },
    running,
  } = subject;
  const lower = (option: string) =>
    advice`Lower ${option}, stop other services, or add a node. To reserve nothing, run ${update(spec, option, 0)}.`;
  switch (obstacle.kind) {
    case "state":
      return { reason: `the state is ${obstacle.state}`, fix: returnFix(node) };
    case "availability":
      return {
        reason: `the availability is ${obstacle.availability}`,
        fix: `Run ${command("docker", "node", "update", "--availability", "active", nodeName(node))}.`,
      };
    case "memory":
      return {
        reason: `less than ${bytesText(obstacle.bytes)} of memory is unreserved`,
        ...lower("--reserve-memory"),
      };
    case "cpu":
      return {
        reason: `less than ${obstacle.nanoCPUs / 1e9} CPUs are unreserved`,
        ...lower("--reserve-cpu"),
      };
    case "generic":
      return {
        reason: `too few of the generic resource ${obstacle.name} are free`,
        fix: "Lower --generic-resource, stop other services, or add a node.",
      };
    case "plugin":
      return {
        reason: `the ${obstacle.type.toLowerCase()} driver ${obstacle.name} is missing`,
        fix: "Correct the driver's name, or install it with 'docker plugin install'.",
      };
    case "encryption":
      return {
        reason: "its encrypted network is not available",
        fix: "'weft encryption' says what each node lacks.",
      };
    case "constraint":
      return {
        reason: `the constraint ${obstacle.expression} is not met`,
        ...constraintFix(subject, obstacle.expression, node),
      };
    case "platform":
      return {
        reason: `the image for ${obstacle.platforms.join(", ")} does not run`,
        fix: "Build the image for the nodes' platform.",
      };
    case "forbidden-options":
      return {
        reason: "container options are forbidden",
        fix: "Remove the labels weft.container.*, or --no-container-options from a node's daemon.",
      };
    case "device":
      return {
        reason: `the device ${obstacle.path} is missing`,
        fix: "Connect the device, load its driver, or correct weft.container.devices. Limit a global service to the nodes with the device by a constraint.",
      };
    case "path":
      return {
        reason: `the path ${obstacle.path} is missing, and another node has it or is to write it`,
        fix: "Let the task run on that node, or create the path on this one.",
      };
    case "host-port":
      return {
        reason: `another task has the host-mode port ${obstacle.port}`,
        ...(running.some(({ nodeID }) => nodeID === node.id) && spec.mode.replicated
          ? advice`A host-mode port allows one task on each node. Publish the port in the mesh, or run ${update(spec, "--replicas", running.length)}.`
          : { fix: "Publish another port, or stop the other service that has this one." }),
      };
    case "max-replicas":
      return {
        reason: `--replicas-max-per-node ${obstacle.limit} is reached`,
        ...advice`Use fewer replicas, add a node, or remove the limit with ${update(spec, "--replicas-max-per-node", 0)}.`,
      };
    case "unusable-copy":
      return {
        reason: closedCopyText(obstacle, node),
        fix: closedCopyFix(obstacle, nodeName(node), subject.service),
      };
    case "volume":
      return {
        reason: `a cluster volume cannot be used${obstacle.problems.map((it) => ` (${it})`).join("")}`,
        fix: "Check the volume's state and access mode with 'docker volume ls --cluster'.",
      };
    default:
      return unreachable(obstacle);
  }
}

/** Other systems' words for a manager. */
const MANAGER_WORDS = /^(?:master|leader|primary|control.?plane)$/i;

/** The role that a wrong word stands for. */
function meantRole(word: string): string | undefined {
  const role = MANAGER_WORDS.test(word) ? "manager" : closest(word, ["manager", "worker"]);
  return role === word.toLowerCase() ? undefined : role;
}

function sidesOf(expression: string): readonly [key: string, value: string] {
  const [key = "", value = ""] = expression.split(/[=!]=/).map((part) => part.trim());
  return [key, value];
}

function isKnownKey(key: string, node: Node): boolean {
  return key.toLowerCase() === "node.ip" || attributeOf(key, node) !== undefined;
}

/** Whether some node could meet the constraint. False for an unknown key or a mistyped role. */
function canBeMet(expression: string, node: Node): boolean {
  const [key, value] = sidesOf(expression);
  return key.toLowerCase() === "node.role" ? meantRole(value) === undefined : isKnownKey(key, node);
}

function constraintFix({ service: { spec } }: Subject, expression: string, node: Node): Advice {
  const [key, value] = sidesOf(expression);
  if (!isKnownKey(key, node)) {
    return {
      fix: `Correct the unknown key ${key}. Keys are node.labels.NAME, engine.labels.NAME, node.hostname, node.role, node.id, node.ip, node.platform.os and node.platform.arch.`,
    };
  }
  const isEquality = expression.includes("==");
  const role = isEquality && key.toLowerCase() === "node.role" ? meantRole(value) : undefined;
  if (role !== undefined) {
    return advice`The roles are manager and worker. Run ${update(spec, "--constraint-rm", expression, "--constraint-add", `node.role==${role}`)}.`;
  }
  const label = isEquality ? /^node\.labels\.(.+)$/.exec(key)?.[1] : undefined;
  const own = attributeOf(key, node);
  const others = own ? ` On ${nodeName(node)} the value is ${own}.` : "";
  return label === undefined
    ? advice`Correct the constraint, or remove it with ${update(spec, "--constraint-rm", expression)}.${others}`
    : {
        fix: `Label a node, as with ${command("docker", "node", "update", "--label-add", `${label}=${value}`, nodeName(node))}, or change the constraint.${others}`,
      };
}
