/** Connections to localhost, which in a task is the task itself. */

import { isOnHostNetwork } from "../../../shared/cluster/networks/predefined-networks.ts";
import { isTerminal, type Service } from "../../../shared/cluster/objects.ts";
import { joinAdvice } from "../commands.ts";
import { someOf } from "../words.ts";
import {
  type Attempt,
  hostsInSettings,
  hostText,
  LOCALHOST,
  mentions,
  replacement,
} from "./named-hosts.ts";
import {
  expectedPorts,
  joining,
  type Peer,
  peerOf,
  sharesNetwork,
  targetOf,
  USUAL_PORTS,
} from "./peers.ts";
import { type Evidence, type Reason, remark } from "./reason.ts";

export function localhostReason(evidence: Evidence, attempt: Attempt): Reason | undefined {
  const { service, task } = evidence;
  const { containerSpec } = task.spec;
  const { state, unchecked, findings } = task.status;
  const port =
    attempt.port ?? hostsInSettings(containerSpec).find(({ host }) => host === LOCALHOST)?.port;
  if (isOnHostNetwork(task.spec) || expectedPorts(service).includes(port ?? 0)) return undefined;
  const isUsual = [...USUAL_PORTS.values()].includes(port ?? 0);
  const wrong = { host: LOCALHOST, port };
  const problem = `${service.spec.name} connects to ${hostText(wrong)}, which is the task itself`;
  if (!attempt.hasFailed) return isUsual ? remark(problem) : undefined;
  const mayBeCheck = findings?.failedCheck !== undefined || (state === "starting" && !unchecked);
  if (mayBeCheck && !isUsual) return checkReason(evidence, port);
  const isMeant =
    isTerminal(state) || [LOCALHOST, "127.0.0.1"].some((host) => mentions(containerSpec, host));
  // Libraries look for agents of tracing and metrics there, and work without them.
  if (!isMeant && !isUsual) return remark(problem);
  const peer = serverAt(evidence, port);
  if (peer === undefined) {
    return {
      problem,
      fix: "Use the other service's name in place of localhost, in a network that both have.",
      ...(isUsual ? {} : { harm: "possible" }),
    };
  }
  const right = { host: peer.service.spec.name, port: targetOf(peer.service, port) ?? port };
  return {
    problem,
    ...joinAdvice([replacement(service, wrong, right), joining(evidence, peer)]),
  };
}

/** The only other service with that port. Those in the task's networks come first. */
function serverAt(evidence: Evidence, port = 0): Peer | undefined {
  const { snapshot, service } = evidence;
  const hasPort = (other: Service) =>
    expectedPorts(other).includes(port) || targetOf(other, port) !== undefined;
  const others = snapshot
    .list("service")
    .flatMap((other) => (other.id === service.id ? [] : peerOf(snapshot, other)));
  const neighbours = others.filter((peer) => sharesNetwork(evidence, peer));
  const [only, ...more] = (neighbours.length > 0 ? neighbours : others).filter((peer) =>
    hasPort(peer.service),
  );
  return more.length === 0 ? only : undefined;
}

/** A health check that tries another port than the program's. */
function checkReason({ service, task }: Evidence, port: number | undefined): Reason | undefined {
  const { failedCheck, refusing } = task.status.findings ?? {};
  const ports = refusing?.listeners.map((listener) => listener.port) ?? expectedPorts(service);
  if (failedCheck === undefined || port === undefined || ports.length === 0 || ports.includes(port))
    return undefined;
  const right = someOf(ports.map(String));
  return {
    problem: `its health check connects to port ${port}, but the program's port is ${right}`,
    fix: `Use port ${right} in the health check. It runs inside the task, where published ports do not apply.`,
  };
}

/** The same for a task that has ended before its node saw the connections. */
export function refusedCheckReason(evidence: Evidence): Reason | undefined {
  const { spec, status } = evidence.task;
  const { exitCode, output = "" } = status.findings?.failedCheck ?? {};
  if (exitCode === undefined || !/refused|connect/i.test(output)) return undefined;
  const hosts = hostsInSettings({ image: "", args: spec.containerSpec.healthcheck?.test ?? [] });
  return checkReason(evidence, hosts.find(({ host }) => host === LOCALHOST)?.port);
}
