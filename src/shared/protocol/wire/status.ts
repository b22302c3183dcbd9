/**
 * The nodes' reports on the wire. A member with a valid certificate may run other code, so decoding checks shape, range and
 * state.
 */

import { isIP } from "node:net";
import { create } from "@bufbuild/protobuf";
import { defined, present } from "../../../base/data/defined.ts";
import { whole } from "../../../base/data/every-field.ts";
import { InvalidParameterError, messageOf } from "../../../base/errors.ts";
import { PORT_MAX } from "../../../base/net/host-port.ts";
import { plainLine } from "../../../base/text/plain-text.ts";
import {
  type ContainerStatus,
  isTaskStateAtLeast,
  PORT_PROTOCOLS,
  type PortConfig,
  type PortProblem,
  type PortProtocol,
  TASK_STATES,
  type TaskState,
  type TaskStatus,
} from "../../cluster/objects.ts";
import { isPortKey } from "../../mesh/mesh.ts";
import {
  PEER_PROBLEM_KINDS,
  type PeerProblem,
  type RefusedStatus,
  type TaskStatusUpdate,
} from "../assignment.ts";
import {
  type PeerProblems as PeerProblemsMessage,
  PeerProblemsSchema,
  type PortProblems as PortProblemsMessage,
  PortProblemsSchema,
  type PublishedPort as PublishedPortMessage,
  type TaskStatusReport,
  TaskStatusReportSchema,
} from "../gen/weft_pb.ts";
import { decodeFindings, encodeFindings } from "./findings.ts";

/** The length at which a status' texts are cut. They are for a line of `service ps`, and the store keeps them. */
const TEXT_LENGTH_MAX = 4_096;
/** The number of reported port conflicts. There are no more ports. */
const PORT_PROBLEMS_MAX = 65_536;
/** The number of reported problems with peers. A node that reaches no peer reports one problem. */
const PEER_PROBLEMS_MAX = 1_024;
/** The length of a problem's detail, which becomes part of a node's status message. */
const DETAIL_LENGTH_MAX = 256;
/** The length of a time or a container's ID. Longer ones are refused, since the store keeps them. */
const WORD_LENGTH_MAX = 128;

/** A status without the fields that only managers set. */
type ReportedStatus = Omit<TaskStatus, "fullNetworks">;

export function encodeStatus({ taskID, status }: TaskStatusUpdate): TaskStatusReport {
  const {
    containerStatus,
    portStatus,
    ipv6Ports = [],
    findings,
    ...others
  }: ReportedStatus = status;
  return create(TaskStatusReportSchema, {
    ...others,
    taskId: taskID,
    ipv6Ports: [...ipv6Ports],
    ...defined({
      container: containerStatus && encodeContainer(containerStatus),
      ports: portStatus && { ports: portStatus.ports.map((port) => ({ ...port })) },
      findings: findings && encodeFindings(findings),
    }),
  });
}

function encodeContainer({ containerID: containerId, ...others }: ContainerStatus) {
  return { ...others, ...defined({ containerId }) };
}

export function decodeStatus(message: TaskStatusReport): TaskStatusUpdate {
  const { err, container, ports, findings } = message;
  const { unhealthy, renewed, interrupted, unchecked, passedCheck } = message;
  // At most one entry for each port.
  const ipv6Ports = message.ipv6Ports.slice(0, PORT_PROBLEMS_MAX).filter(isPortKey);
  const status = whole<ReportedStatus>()({
    timestamp: decodeTime(message.timestamp),
    state: decodeReportedState(message.state),
    message: plainLine(message.message, TEXT_LENGTH_MAX),
    ...defined({
      err: err && plainLine(err, TEXT_LENGTH_MAX),
      containerStatus:
        container &&
        defined({
          containerID: container.containerId && decodeContainerID(container.containerId),
          pid: container.pid,
          exitCode: container.exitCode,
        }),
      portStatus: ports && { ports: ports.ports.map(decodePort) },
    }),
    ...present({ unhealthy, renewed, interrupted, unchecked, passedCheck, ipv6Ports }),
    ...defined({ findings: findings && decodeFindings(findings) }),
  });
  return { taskID: message.taskId, status };
}

/**
 * Decodes each status by itself. A newer node may report a state that this manager does not know. Such a status costs no
 * other one.
 */
export function decodeStatuses(messages: readonly TaskStatusReport[]): {
  readonly statuses: readonly TaskStatusUpdate[];
  readonly refused: readonly RefusedStatus[];
} {
  const statuses: TaskStatusUpdate[] = [];
  const refused: RefusedStatus[] = [];
  for (const message of messages) {
    try {
      statuses.push(decodeStatus(message));
    } catch (error) {
      refused.push({ taskID: message.taskId.slice(0, WORD_LENGTH_MAX), reason: messageOf(error) });
    }
  }
  return { statuses, refused };
}

export function encodePortProblems(problems: readonly PortProblem[]): PortProblemsMessage {
  return create(PortProblemsSchema, { problems: problems.map((problem) => ({ ...problem })) });
}

export function decodePortProblems(message: PortProblemsMessage): readonly PortProblem[] {
  return message.problems.slice(0, PORT_PROBLEMS_MAX).map((problem) =>
    whole<PortProblem>()({
      protocol: decodeProtocol(problem.protocol),
      publishedPort: decodePortNumber(problem.publishedPort),
      ...defined({ sharer: problem.sharer }),
      reason: plainLine(problem.reason, TEXT_LENGTH_MAX),
    }),
  );
}

export function encodePeerProblems(problems: readonly PeerProblem[]): PeerProblemsMessage {
  return create(PeerProblemsSchema, {
    problems: problems.map((problem) => ({ ...problem })),
  });
}

/** Decodes the problems with peers, and ignores the kinds that this manager does not know. */
export function decodePeerProblems(message: PeerProblemsMessage): readonly PeerProblem[] {
  return message.problems.slice(0, PEER_PROBLEMS_MAX).flatMap(({ kind, peer, detail }) => {
    const known = PEER_PROBLEM_KINDS.find((each) => each === kind);
    if (known === undefined || peer.length > WORD_LENGTH_MAX) return [];
    // The detail is the address of a second host with the node's certificate.
    if (known === "name" && isIP(detail) === 0) return [];
    const text = plainLine(detail, DETAIL_LENGTH_MAX);
    return [whole<PeerProblem>()({ kind: known, peer, ...present({ detail: text }) })];
  });
}

/** Decodes a state, which must be one that only an agent sets. Managers set the earlier ones, `remove` and `orphaned`. */
function decodeReportedState(text: string): TaskState {
  const state = TASK_STATES.find((known) => known === text);
  const isAgents =
    state !== undefined &&
    isTaskStateAtLeast(state, "assigned") &&
    state !== "remove" &&
    state !== "orphaned";
  if (!isAgents)
    throw new InvalidParameterError(`an agent cannot report task state ${quoted(text)}`);
  return state;
}

/** RFC 3339 with nanoseconds at most. Docker's clients cannot read a list with any other time in it. */
const TIME = /^(\d{4}-\d\d-(\d\d)T\d\d:\d\d:\d\d)(?:\.\d{1,9})?(?:Z|[+-]\d\d:\d\d)$/;

export function decodeTime(text: string): string {
  const [, seconds, day] = TIME.exec(text) ?? [];
  const isTime = seconds !== undefined && !Number.isNaN(Date.parse(text));
  // JavaScript reads the 30th of February as a day in March.
  if (isTime && new Date(`${seconds}Z`).getUTCDate() === Number(day)) return text;
  throw new InvalidParameterError(`invalid time ${quoted(text)}`);
}

/** An invalid text for the manager's log. */
function quoted(text: string): string {
  return `"${text.slice(0, WORD_LENGTH_MAX)}"`;
}

function decodeContainerID(text: string): string {
  if (text.length > WORD_LENGTH_MAX) throw new InvalidParameterError("invalid container id");
  return text;
}

function decodePort(port: PublishedPortMessage): PortConfig {
  return whole<Omit<PortConfig, "sharer">>()({
    ...defined({ name: port.name }),
    protocol: decodeProtocol(port.protocol),
    targetPort: decodePortNumber(port.targetPort),
    ...defined({
      publishedPort:
        port.publishedPort === undefined ? undefined : decodePortNumber(port.publishedPort),
    }),
    publishMode: port.publishMode === "host" ? "host" : "ingress",
  });
}

function decodeProtocol(text: string): PortProtocol {
  const protocol = PORT_PROTOCOLS.find((known) => known === text);
  if (protocol === undefined) throw new InvalidParameterError(`unknown protocol ${quoted(text)}`);
  return protocol;
}

function decodePortNumber(port: number): number {
  if (port < 1 || port > PORT_MAX) throw new InvalidParameterError(`port ${port} is out of range`);
  return port;
}
