/** A node's findings about a task on the wire. Decoding drops an invalid finding, so that the task's state still arrives. */

import { isIP } from "node:net";
import { create } from "@bufbuild/protobuf";
import { defined, present } from "../../../base/data/defined.ts";
import { whole } from "../../../base/data/every-field.ts";
import { PORT_MAX } from "../../../base/net/host-port.ts";
import { plainLine } from "../../../base/text/plain-text.ts";
import {
  FINDING_LIMITS,
  isInternalName,
  type Listener,
  type Listening,
  MISSING_KINDS,
  PORT_PROTOCOLS,
  type PortRange,
  START_STEPS,
  type TaskFindings,
  type Waiting,
} from "../../cluster/objects.ts";
import {
  type Listener as ListenerMessage,
  type Listening as ListeningMessage,
  type PortRange as PortRangeMessage,
  type TaskFindings as TaskFindingsMessage,
  TaskFindingsSchema,
} from "../gen/weft_pb.ts";

export function encodeFindings(findings: TaskFindings): TaskFindingsMessage {
  const {
    listening,
    imageCopy,
    refusing,
    declaredMounts,
    logLines = [],
    unresolved = [],
    unreached = [],
    disconnected = [],
    ...others
  } = findings;
  return create(TaskFindingsSchema, {
    ...others,
    logLines: [...logLines],
    unresolved: [...unresolved],
    unreached: [...unreached],
    disconnected: [...disconnected],
    ...defined({
      refusing: refusing && { listeners: [...refusing.listeners] },
      declaredMounts: declaredMounts && { targets: [...declaredMounts.targets] },
      imageCopy: imageCopy && {
        receivedBytes: BigInt(imageCopy.receivedBytes),
        sizeBytes: BigInt(imageCopy.sizeBytes),
      },
      listening: listening && {
        ...listening,
        served: [...listening.served],
        unserved: [...listening.unserved],
        instead: [...listening.instead],
      },
    }),
  });
}

export function decodeFindings(message: TaskFindingsMessage): TaskFindings {
  const { listening, outOfMemory, failedCheck, logLines, missing, imageCopy } = message;
  const lines = logLines
    .slice(-FINDING_LIMITS.logLines)
    .map((line) => plainLine(line, FINDING_LIMITS.lineLength));
  return whole<TaskFindings>()({
    ...decodeProblems(message),
    ...defined({
      listening: listening && decodeListening(listening),
      isWorker: message.isWorker || undefined,
      outOfMemory: outOfMemory || undefined,
      failedCheck: failedCheck && {
        exitCode: failedCheck.exitCode,
        output: plainLine(failedCheck.output, FINDING_LIMITS.outputLength),
      },
      logLines: lines.length === 0 ? undefined : lines,
      imageCopy: imageCopy && {
        receivedBytes: Number(imageCopy.receivedBytes),
        sizeBytes: Number(imageCopy.sizeBytes),
      },
      missing: MISSING_KINDS.find((known) => known === missing),
      outdatedVolume: /^\w[\w.-]{0,254}$/.exec(message.outdatedVolume)?.[0],
      imageVolume: plainLine(message.imageVolume, FINDING_LIMITS.lineLength) || undefined,
      strandedVolume: plainLine(message.strandedVolume, FINDING_LIMITS.lineLength) || undefined,
      declaredMounts: message.declaredMounts && {
        targets: message.declaredMounts.targets
          .slice(0, FINDING_LIMITS.mounts)
          .map((target) => plainLine(target, FINDING_LIMITS.lineLength)),
      },
      waiting: decodeWaiting(message),
    }),
  });
}

function decodeWaiting({ waiting }: TaskFindingsMessage): Waiting | undefined {
  const step = START_STEPS.find((known) => known === waiting?.step);
  const error = waiting?.error && plainLine(waiting.error, FINDING_LIMITS.outputLength);
  return step && whole<Waiting>()({ step, ...defined({ error }) });
}

function decodeProblems({
  unresolved,
  unreached,
  refusing,
  throttled,
  needsManager,
  paused,
  disconnected,
}: TaskFindingsMessage) {
  return present({
    paused,
    disconnected: disconnected
      .slice(0, FINDING_LIMITS.networks)
      .filter((id) => /^[\w-]{1,64}$/.test(id)),
    unresolved: unresolved.slice(0, FINDING_LIMITS.peers).filter(isInternalName),
    unreached: unreached
      .slice(0, FINDING_LIMITS.peers)
      .flatMap(({ address, port }) =>
        isIP(address) === 4 && isPort(port) ? { address, port } : [],
      ),
    refusing: refusing && {
      listeners: refusing.listeners.slice(0, FINDING_LIMITS.listeners).flatMap(decodeListener),
    },
    throttled,
    needsManager,
  });
}

function decodeListening({ served, unserved, instead, afterMs }: ListeningMessage): Listening {
  return whole<Listening>()({
    served: served.slice(0, FINDING_LIMITS.ranges).flatMap(decodeRange),
    unserved: unserved.slice(0, FINDING_LIMITS.ranges).flatMap(decodeRange),
    instead: instead.slice(0, FINDING_LIMITS.listeners).flatMap(decodeListener),
    ...defined({ afterMs }),
  });
}

function decodeRange({ protocol: name, first, last }: PortRangeMessage): readonly PortRange[] {
  const protocol = PORT_PROTOCOLS.find((known) => known === name);
  const isRange = isPort(first) && isPort(last) && first <= last;
  return protocol !== undefined && isRange ? [whole<PortRange>()({ protocol, first, last })] : [];
}

function decodeListener({ protocol: name, port, onlyAt }: ListenerMessage): readonly Listener[] {
  const protocol = PORT_PROTOCOLS.find((known) => known === name);
  // `isIP` accepts a zone of any length.
  const isAddress = onlyAt === undefined || (isIP(onlyAt) !== 0 && !onlyAt.includes("%"));
  const isValid = protocol !== undefined && isPort(port) && isAddress;
  return isValid ? [whole<Listener>()({ protocol, port, ...defined({ onlyAt }) })] : [];
}

function isPort(port: number): boolean {
  return port >= 1 && port <= PORT_MAX;
}
