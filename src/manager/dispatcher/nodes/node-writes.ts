/** Writes a node's state, addresses and description to the store. */
import { defined, present } from "../../../base/data/defined.ts";
import { elsewhere, hostOf } from "../../../base/net/host-port.ts";
import { nodeStateOf } from "../../../shared/cluster/nodes/node-state.ts";
import type {
  DockerNodeState,
  Node,
  NodeDescription,
  NodeStatus,
  Silence,
} from "../../../shared/cluster/objects.ts";
import type { VolumeWriter } from "../../../shared/cluster/volumes/volume-writers.ts";
import { takeReport } from "../../local-volumes/copy-reports.ts";
import { awaitReports } from "../../local-volumes/unreported-nodes.ts";
import type { NodeAddresses } from "../../store/queries/underlay.ts";
import { withExpected } from "../../store/records/expected-nodes.ts";
import type { Store } from "../../store/store.ts";
import { type Absence, DOUBTED } from "./liveness-step.ts";

export async function setNodeState(store: Store, nodeID: string, absence: Absence): Promise<void> {
  await store.update((tx) => {
    const node = tx.get("node", nodeID);
    if (node === undefined) return;
    const absent = statusOf(node, absence.kind, absence.message);
    // The previous leader's list holds until this one has its own.
    const lostTasks =
      absence.kind === "unknown" && nodeStateOf({ ...node, status: absent }).kind !== "unreachable"
        ? (absence.lostTasks ?? node.status.lostTasks)
        : undefined;
    const status = { ...absent, ...defined({ lostTasks }) };
    tx.put("node", { ...node, status });
  });
}

/** A node keeps only its latest silences, so that a bad link does not let it grow. */
const SILENCES_MAX = 5;

export async function addSilence(store: Store, nodeID: string, silence: Silence): Promise<void> {
  await store.update((tx) => {
    const node = tx.get("node", nodeID);
    if (node === undefined) return;
    tx.put("node", { ...node, silences: [...(node.silences ?? []), silence].slice(-SILENCES_MAX) });
  });
}

/** The node's description of itself. */
export interface HelloReport {
  readonly addresses?: NodeAddresses;
  readonly description?: NodeDescription;
  /** Set at the beginning of a session. */
  readonly writers?: readonly VolumeWriter[];
}

/** The node is in touch. It is ready, unless its Engine is away. */
export async function setNodeReachable(
  store: Store,
  nodeID: string,
  { addresses, description, writers }: HelloReport = {},
): Promise<void> {
  await store.update((tx) => {
    const node = tx.get("node", nodeID);
    if (node === undefined) return;
    const isFirst = node.description === undefined && description !== undefined;
    const known = withDescription(node, description);
    const described = isFirst ? withExpected(tx, known) : known;
    const status = statusOfReachable(described, addresses);
    tx.put("node", { ...described, status, ...defined({ managerStatus: movedTo(node, status) }) });
    if (description !== undefined) takeReport(tx, node, description, writers);
  });
}

/** A reboot lasts until the Engine answers, which may be long after the daemon's start. */
export function withDescription(node: Node, description: NodeDescription | undefined): Node {
  if (description === undefined) return node;
  const isShuttingDown =
    node.description?.isShuttingDown === true && description.runtimeProblem !== undefined;
  const { copyRecords: _storedApart, bindRecords: _storedWithThem, ...stored } = description;
  return { ...node, description: { ...stored, ...present({ isShuttingDown }) } };
}

/** A manager's address follows its host. Otherwise nodes could not join there, or find the manager again. */
function movedTo({ managerStatus, status }: Node, { addr }: NodeStatus): Node["managerStatus"] {
  if (managerStatus === undefined || hostOf(managerStatus.addr) !== status.addr)
    return managerStatus;
  return { ...managerStatus, addr: elsewhere(managerStatus.addr, addr) };
}

/** The status of a node that is in touch. */
export function statusOfReachable(node: Node, addresses?: NodeAddresses): NodeStatus {
  const problem = node.description?.runtimeProblem;
  return statusOf(node, problem === undefined ? "ready" : "down", problem, addresses);
}

/** The only manager, which has just started, knows neither which nodes live nor what they have written. Down nodes stay down. */
export async function markAllUnknown(store: Store, { mayBeOld = false } = {}): Promise<void> {
  await store.update((tx) => {
    awaitReports(tx, mayBeOld);
    for (const node of tx.list("node")) {
      if (node.status.state !== "ready" || node.description === undefined) continue;
      tx.put("node", { ...node, status: statusOf(node, "unknown", DOUBTED.message) });
    }
  });
}

function statusOf(
  node: Node,
  state: DockerNodeState,
  message?: string,
  { addr, dataPathAddr }: NodeAddresses = node.status,
): NodeStatus {
  return {
    state,
    addr,
    ...defined({ dataPathAddr, message }),
  };
}
