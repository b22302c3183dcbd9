/** Whole objects on the wire, as JSON. */

import { create } from "@bufbuild/protobuf";
import * as v from "valibot";
import { defined, present } from "../../../base/data/defined.ts";
import { noOtherField, whole } from "../../../base/data/every-field.ts";
import { canonicalAddress } from "../../../base/net/ip-address.ts";
import { isLinkName } from "../../../base/net/link-name.ts";
import { parseNetworksAndInterfaces } from "../../cluster/labels/address-values.ts";
import { FLOATING_ADDRESSES_MAX } from "../../cluster/labels/floating-values.ts";
import { isMTU } from "../../cluster/networks/network-constants.ts";
import { FIREWALLS } from "../../cluster/objects/host-problem.ts";
import type { Network, NodeDescription, Task } from "../../cluster/objects.ts";
import { type CopyRecord, TASK_STATES } from "../../cluster/objects.ts";
import { decodeRecords } from "../../cluster/volumes/record-format.ts";
import type { VolumeWriter } from "../../cluster/volumes/volume-writers.ts";
import type {
  LogSubscription,
  TaskAssignment,
  TaskLogMessage,
  VolumeAssignment,
} from "../assignment.ts";
import {
  type Assignment,
  AssignmentSchema,
  type LogLine,
  LogLineSchema,
  type SubscribeLogs,
  SubscribeLogsSchema,
  VolumeWriterSchema,
  type VolumeWriter as WireWriter,
} from "../gen/weft_pb.ts";
import { utcTimeOf } from "../log-times.ts";
import { failingRoutes, proxyProblems } from "./http-route.ts";
import { checkJson, decodeJson, dictionary, malformed, record, text, texts } from "./json.ts";
import { decodeTime } from "./status.ts";

/** A description has some hundred bytes, and some kilobytes with many plugins and labels. */
const DESCRIPTION_BYTES_MAX = 65_536;
/** The maximum number of addresses of one host. Further ones are ignored. */
const ADDRESSES_MAX = 256;
/** A node has two keys during a key rotation. */
const KEYS_MAX = 2;
const PUBLIC_KEY_BYTES = 32;
/** Generations have 32 bits on the wire. */
const GENERATION_MAX = 2 ** 32 - 1;

/** Docker's clients cannot read a list of nodes with a fraction, a negative number or invalid base64 in it. */
const amount = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
const base64 = v.pipe(
  v.string(),
  v.check((found) => Buffer.from(found, "base64").toString("base64") === found),
);

const genericResource = v.union([
  v.object({ discreteResourceSpec: v.object({ kind: text, value: amount }) }),
  v.object({ namedResourceSpec: v.object({ kind: text, value: text }) }),
]);
const resources = v.object({
  nanoCPUs: v.exactOptional(amount),
  memoryBytes: v.exactOptional(amount),
  pids: v.exactOptional(amount),
  genericResources: v.exactOptional(v.array(genericResource)),
});

/** In the kernel's spelling. Otherwise nodes would find differences when they read their rules back. */
const addresses = v.pipe(
  texts,
  v.transform((all) => all.flatMap((address) => canonicalAddress(address) ?? [])),
  v.transform((all) => [...new Set(all)].slice(0, ADDRESSES_MAX)),
);
const interfaces = v.pipe(
  v.array(v.object({ name: text, addresses })),
  v.transform((all) => all.filter(({ name }) => isLinkName(name)).slice(0, ADDRESSES_MAX)),
);
const places = v.pipe(
  texts,
  v.transform((all) => parseNetworksAndInterfaces(all.join())),
);

const generation = v.pipe(amount, v.maxValue(GENERATION_MAX));
const publicKey = v.pipe(
  base64,
  v.check((key) => Buffer.from(key, "base64").length === PUBLIC_KEY_BYTES),
);
const encryption = v.object({
  keys: v.pipe(
    v.array(v.object({ generation, publicKey })),
    v.transform((all) => all.slice(-KEYS_MAX)),
  ),
  sendsWith: generation,
  problem: v.exactOptional(text),
});

/** A node may still hold addresses that the services have given up. */
const floatingStatuses = v.pipe(
  v.array(
    v.object({
      address: text,
      link: v.exactOptional(text),
      term: v.exactOptional(v.number()),
      usedBy: v.exactOptional(text),
      obstacle: v.exactOptional(text),
      problem: v.exactOptional(text),
    }),
  ),
  v.transform((all) => all.slice(0, 2 * FLOATING_ADDRESSES_MAX)),
);

const csiPlugin = v.object({
  pluginName: text,
  nodeID: text,
  maxVolumesPerNode: v.exactOptional(v.pipe(amount, v.minValue(1))),
  accessibleTopology: v.exactOptional(v.object({ segments: dictionary(text) })),
});

const hostProblem = v.variant("kind", [
  v.object({ kind: v.literal("disk"), path: text, isFull: v.boolean() }),
  v.object({ kind: v.literal("flows"), max: amount }),
  v.object({ kind: v.picklist(["forwarding", "engine-rules", "sctp"]) }),
  v.object({ kind: v.literal("engine-setting"), problem: text, fix: text }),
  v.object({
    kind: v.literal("firewall"),
    firewall: v.picklist(FIREWALLS),
    ports: v.array(amount),
  }),
]);
/** Leaves out the kinds of later versions. */
const hostProblems = v.pipe(
  v.array(v.fallback(v.optional(hostProblem), undefined)),
  v.transform((all) => all.filter((one) => one !== undefined)),
);

const copyRecords = v.array(
  v.object({
    volume: text,
    identity: text,
    disk: text,
    generation: text,
    continues: texts,
    writers: v.array(
      v.object({
        service: text,
        slot: v.exactOptional(amount),
        serviceID: text,
        taskID: text,
        turn: amount,
        emptyTurn: v.exactOptional(amount),
        target: v.exactOptional(text),
      }),
    ),
    isSent: v.exactOptional(v.literal(true)),
    directory: v.exactOptional(text),
    mountPoint: v.exactOptional(text),
    isShared: v.exactOptional(v.literal(true)),
    content: v.exactOptional(v.picklist(["files", "none"])),
    foundAtMs: v.exactOptional(amount),
    providedAtMs: v.exactOptional(amount),
    isReplaced: v.exactOptional(v.literal(true)),
    isMissing: v.exactOptional(v.literal(true)),
    isDeleted: v.exactOptional(v.literal(true)),
  }),
);

export function decodeCopyRecords(value: unknown): readonly CopyRecord[] {
  return decodeRecords(v.parse(copyRecords, value));
}

const nodeDescription = v.object({
  hostname: text,
  platform: v.object({ architecture: text, os: text }),
  resources: v.pipe(record, resources),
  engine: v.object({
    engineVersion: text,
    labels: dictionary(text),
    plugins: v.array(v.object({ type: text, name: text })),
  }),
  addresses,
  interfaces: v.exactOptional(interfaces),
  publishDefault: v.exactOptional(places),
  uplinkMTU: v.optional(v.unknown()),
  tlsInfo: v.exactOptional(
    v.object({ trustRoot: v.string(), certIssuerSubject: base64, certIssuerPublicKey: base64 }),
  ),
  features: v.exactOptional(texts),
  forbidsContainerOptions: v.exactOptional(v.literal(true)),
  devices: v.exactOptional(dictionary(v.boolean())),
  encryption: v.exactOptional(encryption),
  csi: v.exactOptional(v.array(csiPlugin)),
  volumes: v.exactOptional(texts),
  localVolumes: v.exactOptional(texts),
  otherVolumes: v.exactOptional(text),
  boundPaths: v.exactOptional(texts),
  filePaths: v.exactOptional(texts),
  lookedFor: v.exactOptional(texts),
  memoryVolumes: v.exactOptional(texts),
  emptyVolumes: v.exactOptional(texts),
  filledVolumes: v.exactOptional(texts),
  sharedVolumes: v.exactOptional(texts),
  copyRecords: v.exactOptional(copyRecords),
  bindRecords: v.exactOptional(copyRecords),
  isShuttingDown: v.exactOptional(v.literal(true)),
  runtimeProblem: v.exactOptional(text),
  isEngineStopping: v.exactOptional(v.literal(true)),
  survivingTasks: v.exactOptional(texts),
  hostProblems: v.exactOptional(hostProblems),
  hiddenRoutes: v.exactOptional(v.array(v.object({ network: text, subnet: text, route: text }))),
  kernelProblems: v.exactOptional(texts),
  proxyProblems: v.exactOptional(proxyProblems),
  failingRoutes: v.exactOptional(failingRoutes),
  floating: v.exactOptional(floatingStatuses),
});

/** The fields that every task needs. The manager has checked their values. */
const taskFields = v.object({
  id: v.string(),
  serviceID: v.string(),
  desiredState: v.picklist(TASK_STATES),
  status: v.object({ state: v.picklist(TASK_STATES) }),
  serviceAnnotations: v.object({ name: v.string(), labels: record }),
  spec: v.object({ containerSpec: v.object({ image: v.string() }) }),
  networksAttachments: v.array(
    v.object({ network: v.object({ name: v.string() }), addresses: v.array(v.string()) }),
  ),
  endpoint: v.optional(v.object({ ports: v.array(v.unknown()) })),
});

const volumeFields = v.object({ id: text, volumeID: text, driver: text, accessMode: record });

/** The node only shows a network, so these are the fields that users see. */
const networkFields = v.object({
  id: text,
  createdAt: text,
  spec: v.object({ name: text, driver: text, labels: record }),
  ipam: v.object({ config: v.array(v.unknown()) }),
});

export function encodeDescription(description: NodeDescription): Uint8Array {
  return Buffer.from(JSON.stringify(description));
}

/** Checks a node's description field by field, because it is stored, shown and used for scheduling. */
export function decodeDescription(bytes: Uint8Array): NodeDescription {
  if (bytes.length > DESCRIPTION_BYTES_MAX) throw malformed("it is too long");
  const { uplinkMTU, ...description } = decodeJson(nodeDescription, bytes);
  const mtu = defined({ uplinkMTU: isMTU(uplinkMTU) ? uplinkMTU : undefined });
  // The version comes from the node's hello.
  return whole<Omit<NodeDescription, "version">>()({ ...description, ...mtu });
}

export function encodeVolumeWriter({ slot, ...names }: VolumeWriter): WireWriter {
  return create(VolumeWriterSchema, { ...names, slot: BigInt(slot) });
}

export function decodeVolumeWriter({ volume, service, slot }: WireWriter): VolumeWriter {
  return {
    volume: v.parse(text, volume),
    service: v.parse(text, service),
    slot: Number(slot),
  };
}

export function encodeAssignment(assignment: TaskAssignment): Assignment {
  const { task, registryAuth, isLast, volumes = [], ...rest } = assignment;
  noOtherField(rest);
  return create(AssignmentSchema, {
    task: Buffer.from(JSON.stringify(task)),
    volumes: volumes.map((volume) => Buffer.from(JSON.stringify(volume))),
    ...defined({ registryAuth, last: isLast }),
  });
}

/** Throws if the agent cannot run this task: a newer manager may have renamed a field, or use a state unknown here. */
export function decodeAssignment(message: Assignment): TaskAssignment {
  const task = checkJson(taskFields, message.task) as Task;
  const { registryAuth, last, volumes } = message;
  return whole<TaskAssignment>()({
    task,
    ...defined({ registryAuth }),
    ...present({ isLast: last, volumes: volumes.map(decodeVolume) }),
  });
}

function decodeVolume(bytes: Uint8Array): VolumeAssignment {
  return checkJson(volumeFields, bytes) as VolumeAssignment;
}

/** The task's ID, also if the rest is unreadable; undefined if there is none. */
export function taskIDOf(message: Assignment): string | undefined {
  try {
    return decodeJson(v.pick(taskFields, ["id"]), message.task).id;
  } catch {
    return undefined;
  }
}

export function encodeNetwork(network: Network): Uint8Array {
  return Buffer.from(JSON.stringify(network));
}

export function decodeNetwork(bytes: Uint8Array): Network {
  return checkJson(networkFields, bytes) as Network;
}

export function encodeSubscription(subscription: LogSubscription): SubscribeLogs {
  const { id, taskIDs, ...rest } = subscription;
  return create(SubscribeLogsSchema, { ...rest, subscriptionId: id, taskIds: [...taskIDs] });
}

export function decodeSubscription(message: SubscribeLogs): LogSubscription {
  const { tail, since, until, isOrdered, after } = message;
  return whole<LogSubscription>()({
    id: message.subscriptionId,
    taskIDs: message.taskIds,
    stdout: message.stdout,
    stderr: message.stderr,
    follow: message.follow,
    ...defined({ tail, since, until, after: Object.keys(after).length > 0 ? after : undefined }),
    ...present({ isOrdered }),
  });
}

export function encodeLogLine(message: TaskLogMessage): LogLine {
  return create(LogLineSchema, {
    taskId: message.taskID,
    stderr: message.stream === "stderr",
    timestamp: message.timestamp,
    details: message.details ?? "",
    data: message.data,
    isError: message.isError === true,
  });
}

/**
 * Validates a log line. Clients read the time and the details up to the next space, so neither may contain one. The
 * data is copied, so that a waiting line does not keep the whole message in memory.
 */
export function decodeLogLine(line: LogLine, nodeID: string): TaskLogMessage {
  if (/\s/.test(line.details)) throw malformed("details of a log line");
  return whole<TaskLogMessage>()({
    taskID: line.taskId,
    nodeID,
    stream: line.stderr ? "stderr" : "stdout",
    timestamp: utcTimeOf(decodeTime(line.timestamp)),
    ...present({ details: line.details, isError: line.isError }),
    data: Buffer.from(line.data),
  });
}
