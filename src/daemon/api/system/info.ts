/** `/info`: the Engine's answer, with this cluster's Swarm section. */
import { hostname } from "node:os";
import { defined, present } from "../../../base/data/defined.ts";
import { messageOf, UnavailableError } from "../../../base/errors.ts";
import { drainWarningOf } from "../../../manager/causes/nodes/drain-warnings.ts";
import { findCluster } from "../../../manager/store/queries/finders.ts";
import type { Snapshot } from "../../../manager/store/store.ts";
import { warningText } from "../../../shared/cluster/nodes/manager-warning.ts";
import { decodeInfo } from "../../../shared/docker/engine-objects.ts";
import { raftWarnings } from "../cluster/swarm-warnings.ts";
import { jsonOf } from "../engine/engine-proxy.ts";
import type { NodeBackend } from "../request/backend.ts";
import type { Answer, ApiCall } from "../request/call.ts";
import { encodeCluster } from "../wire/cluster.ts";

/**
 * The time limit for the Engine on a member. `docker node ls` and other commands read `/info` first, and do not need
 * the Engine.
 */
const ENGINE_ANSWER_MS_MAX = 5_000;

/** Docker's text. */
const TWO_MANAGERS = [
  "WARNING: Running Swarm in a two-manager configuration. This configuration provides",
  "         no fault tolerance, and poses a high risk to lose control over the cluster.",
  "         Refer to https://docs.docker.com/engine/swarm/admin_guide/ to configure the",
  "         Swarm for fault-tolerance.",
].join("\n");

export async function getInfo(call: ApiCall): Promise<Answer> {
  const { backend } = call.context;
  const isMember = backend.status().state !== "inactive";
  const answer = await askEngine(call, isMember).catch((error: unknown) => {
    if (!isMember) throw error;
    return { status: 200, body: { Name: hostname(), Warnings: [`WARNING: ${messageOf(error)}`] } };
  });
  if (answer.status !== 200 || typeof answer.body !== "object") return answer;
  // The role may have begun to change while the Engine answered.
  await backend.life.settled();
  const swarm = encodeSwarm(backend);
  // As in Docker, the section's warnings follow the Engine's. The CLI prints only that list.
  const warnings = [...decodeInfo(answer.body).Warnings, ...(swarm.Warnings ?? [])];
  const merged = warnings.length === 0 ? {} : { Warnings: warnings };
  return { status: 200, body: { ...answer.body, Swarm: swarm, ...merged } };
}

async function askEngine({ context, url, signal }: ApiCall, isMember: boolean) {
  const late = new AbortController();
  const timer = isMember
    ? context.clock.timer("engine info", ENGINE_ANSWER_MS_MAX, () => late.abort())
    : undefined;
  try {
    const until = AbortSignal.any([signal, late.signal]);
    const { engine } = context;
    const answer = await (isMember
      ? engine.askIfRunning("GET", url, until)
      : engine.get(url, until));
    return { status: answer.status, body: jsonOf(answer) };
  } catch (error) {
    if (!late.signal.aborted) throw error;
    throw new UnavailableError("the local Docker Engine does not answer", { cause: error });
  } finally {
    timer?.cancel();
  }
}

/** The Swarm section alone, which does not need the Engine. The doctor shows each warning's fix on its own line. */
export async function getMembership({ context: { backend } }: ApiCall): Promise<Answer> {
  const warnings = (backend.status().warnings ?? []).map(({ problem, fix }) => ({
    Problem: problem,
    Fix: fix,
  }));
  const swarm = encodeSwarm(backend);
  return {
    status: 200,
    body: warnings.length === 0 ? swarm : { ...swarm, ManagerWarnings: warnings },
  };
}

function encodeSwarm(backend: NodeBackend) {
  const status = backend.status();
  const { nodeAddr, problem } = backend.address();
  const snapshot = backend.manager()?.store.view();
  const managers = status.remoteManagers.map(({ nodeID, addr }) => ({
    NodeID: nodeID,
    Addr: addr,
  }));
  const warnings = [
    ...(status.warnings ?? []).map((warning) => `WARNING: ${warningText(warning)}`),
    ...(snapshot !== undefined && countManagers(snapshot) === 2 ? [TWO_MANAGERS] : []),
    ...(snapshot?.list("cluster").flatMap(({ spec }) => raftWarnings(spec)) ?? []),
    ...(snapshot?.list("node").flatMap((node) => drainWarningOf(snapshot, node) ?? []) ?? []).map(
      (text) => `WARNING: ${text}`,
    ),
  ];
  return {
    NodeID: status.nodeID,
    NodeAddr: nodeAddr,
    LocalNodeState: status.state,
    ControlAvailable: status.controlAvailable,
    Error: `${status.error} ${problem}`.trim(),
    RemoteManagers: managers.length === 0 ? null : managers,
    ...(snapshot === undefined ? {} : encodeManagersView(snapshot)),
    ...present({ Warnings: warnings }),
  };
}

function countManagers(snapshot: Snapshot): number {
  return snapshot.list("node").filter((node) => node.spec.role === "manager").length;
}

function encodeManagersView(snapshot: Snapshot) {
  const cluster = findCluster(snapshot);
  return {
    Nodes: snapshot.list("node").length,
    Managers: countManagers(snapshot),
    ...defined({ Cluster: cluster && encodeCluster(cluster) }),
  };
}
