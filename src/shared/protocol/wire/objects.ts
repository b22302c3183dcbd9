/** Whole objects on the wire, as JSON. */
import { create } from "@bufbuild/protobuf";
import { defined } from "../../../base/data/defined.ts";
import { canonicalAddress } from "../../../base/net/ip-address.ts";
import { isLinkName } from "../../../base/net/link-name.ts";
import { plainText } from "../../../base/text/plain-text.ts";
import { isMTU } from "../../cluster/network-constants.ts";
import type {
  GenericResource,
  Network,
  NodeCSIInfo,
  NodeDescription,
  NodeEncryption,
  Resources,
  Task,
  TLSInfo,
} from "../../cluster/objects.ts";
import { TASK_STATES } from "../../cluster/objects.ts";
import { parsePlaces } from "../../cluster/publish-labels.ts";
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
} from "../gen/weft_pb.ts";
import { listOf, malformed, parseRecord, recordOf, stringOf, textOf, textsOf } from "./json.ts";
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

export function encodeDescription(description: NodeDescription): Uint8Array {
  return Buffer.from(JSON.stringify(description));
}

/** Checks a node's description field by field, because it is stored, shown and used for scheduling. */
export function decodeDescription(bytes: Uint8Array): NodeDescription {
  if (bytes.length > DESCRIPTION_BYTES_MAX) throw malformed("it is too long");
  const root = parseRecord(bytes, "description");
  const platform = recordOf(root["platform"], "platform");
  const engine = recordOf(root["engine"], "engine");
  const plugins = listOf(engine["plugins"], "engine.plugins").map((value) => {
    const plugin = recordOf(value, "engine.plugins");
    return { type: textOf(plugin["type"], "type"), name: textOf(plugin["name"], "name") };
  });
  return {
    hostname: textOf(root["hostname"], "hostname"),
    platform: {
      architecture: textOf(platform["architecture"], "platform.architecture"),
      os: textOf(platform["os"], "platform.os"),
    },
    resources: decodeResources(recordOf(root["resources"], "resources")),
    engine: {
      engineVersion: textOf(engine["engineVersion"], "engine.engineVersion"),
      labels: decodeLabels(recordOf(engine["labels"], "engine.labels")),
      plugins,
    },
    addresses: addressesOf(root["addresses"]),
    ...(root["interfaces"] === undefined
      ? {}
      : { interfaces: decodeInterfaces(root["interfaces"]) }),
    ...(root["publishDefault"] === undefined
      ? {}
      : { publishDefault: decodePlaces(root["publishDefault"]) }),
    ...(isMTU(root["uplinkMTU"]) ? { uplinkMTU: root["uplinkMTU"] } : {}),
    ...(root["tlsInfo"] === undefined ? {} : { tlsInfo: decodeTLSInfo(root["tlsInfo"]) }),
    ...(root["tellsRenewed"] === true ? { tellsRenewed: true } : {}),
    ...(root["canManage"] === true ? { canManage: true } : {}),
    ...(root["hasLocalNetworks"] === true ? { hasLocalNetworks: true } : {}),
    ...(root["encryption"] === undefined
      ? {}
      : { encryption: decodeEncryption(root["encryption"]) }),
    ...(root["csi"] === undefined ? {} : { csi: decodeCSI(root["csi"]) }),
    ...(root["volumes"] === undefined ? {} : { volumes: textsOf(root["volumes"], "volumes") }),
    ...(root["runtimeProblem"] === undefined
      ? {}
      : { runtimeProblem: textOf(root["runtimeProblem"], "runtimeProblem") }),
    ...(root["survivingTasks"] === undefined
      ? {}
      : { survivingTasks: textsOf(root["survivingTasks"], "survivingTasks") }),
    ...(root["kernelProblems"] === undefined
      ? {}
      : { kernelProblems: textsOf(root["kernelProblems"], "kernelProblems") }),
  };
}

function decodeCSI(value: unknown): readonly NodeCSIInfo[] {
  return listOf(value, "csi").map((one) => {
    const info = recordOf(one, "csi");
    const { maxVolumesPerNode: most, accessibleTopology: topology } = info;
    if (most !== undefined && !(Number.isSafeInteger(most) && Number(most) > 0)) {
      throw malformed("csi.maxVolumesPerNode");
    }
    const place = topology === undefined ? {} : recordOf(topology, "csi.accessibleTopology");
    return {
      pluginName: textOf(info["pluginName"], "csi.pluginName"),
      nodeID: textOf(info["nodeID"], "csi.nodeID"),
      ...(most === undefined ? {} : { maxVolumesPerNode: Number(most) }),
      ...(topology === undefined
        ? {}
        : { accessibleTopology: { segments: decodeLabels(recordOf(place["segments"], "csi")) } }),
    };
  });
}

function decodeEncryption(value: unknown): NodeEncryption {
  const { keys, sendsWith, problem } = recordOf(value, "encryption");
  return {
    keys: listOf(keys, "encryption.keys").slice(-KEYS_MAX).map(decodeKey),
    sendsWith: generationOf(sendsWith),
    ...(problem === undefined ? {} : { problem: textOf(problem, "encryption.problem") }),
  };
}

function decodeKey(value: unknown): NodeEncryption["keys"][number] {
  const { generation, publicKey } = recordOf(value, "encryption.keys");
  const key = base64Of(publicKey, "encryption.keys.publicKey");
  if (Buffer.from(key, "base64").length !== PUBLIC_KEY_BYTES) throw malformed("a public key");
  return { generation: generationOf(generation), publicKey: key };
}

function generationOf(value: unknown): number {
  if (typeof value !== "number" || !Number.isInteger(value) || value < 0 || value > GENERATION_MAX)
    throw malformed("the generation of a key");
  return value;
}

/** Converts addresses to the kernel's spelling. Otherwise nodes would find differences when they read their rules back. */
function addressesOf(value: unknown): readonly string[] {
  const addresses = textsOf(value, "addresses").flatMap((text) => canonicalAddress(text) ?? []);
  return [...new Set(addresses)].slice(0, ADDRESSES_MAX);
}

function decodeInterfaces(value: unknown): NonNullable<NodeDescription["interfaces"]> {
  return listOf(value, "interfaces")
    .map((one) => {
      const found = recordOf(one, "interfaces");
      const name = textOf(found["name"], "interfaces.name");
      return { name, addresses: addressesOf(found["addresses"]) };
    })
    .filter(({ name }) => isLinkName(name))
    .slice(0, ADDRESSES_MAX);
}

function decodePlaces(value: unknown): readonly string[] {
  return parsePlaces("publishDefault", textsOf(value, "publishDefault").join());
}

function decodeTLSInfo(value: unknown): TLSInfo {
  const info = recordOf(value, "tlsInfo");
  return {
    trustRoot: stringOf(info["trustRoot"], "tlsInfo.trustRoot"),
    certIssuerSubject: base64Of(info["certIssuerSubject"], "tlsInfo.certIssuerSubject"),
    certIssuerPublicKey: base64Of(info["certIssuerPublicKey"], "tlsInfo.certIssuerPublicKey"),
  };
}

export function encodeAssignment(assignment: TaskAssignment): Assignment {
  const { task, registryAuth, isLast, volumes = [] } = assignment;
  return create(AssignmentSchema, {
    task: Buffer.from(JSON.stringify(task)),
    volumes: volumes.map((volume) => Buffer.from(JSON.stringify(volume))),
    ...defined({ registryAuth, last: isLast }),
  });
}

/** Throws if the agent cannot run this task: a newer manager may have renamed a field, or use a state unknown here. */
export function decodeAssignment(message: Assignment): TaskAssignment {
  const value = parseRecord(message.task, "task");
  checkTask(value);
  const task = value as unknown as Task;
  const { registryAuth, last, volumes } = message;
  return {
    task,
    ...defined({ registryAuth }),
    ...(last ? { isLast: true } : {}),
    ...(volumes.length === 0 ? {} : { volumes: volumes.map(decodeVolume) }),
  };
}

function decodeVolume(bytes: Uint8Array): VolumeAssignment {
  const value = parseRecord(bytes, "volume");
  for (const key of ["id", "volumeID", "driver"]) stringOf(value[key], `volume.${key}`);
  recordOf(value["accessMode"], "volume.accessMode");
  return value as unknown as VolumeAssignment;
}

/** The task's ID, also if the rest is unreadable; undefined if there is none. */
export function taskIDOf(message: Assignment): string | undefined {
  try {
    return stringOf(parseRecord(message.task)["id"]);
  } catch {
    return undefined;
  }
}

/** Checks the fields that every task needs. The manager has checked their values. */
function checkTask(task: Readonly<Record<string, unknown>>): void {
  for (const key of ["id", "serviceID"]) stringOf(task[key], key);
  checkState(task["desiredState"], "desiredState");
  checkState(recordOf(task["status"], "status")["state"], "status.state");
  const annotations = recordOf(task["serviceAnnotations"], "serviceAnnotations");
  stringOf(annotations["name"], "serviceAnnotations.name");
  recordOf(annotations["labels"], "serviceAnnotations.labels");
  const container = recordOf(task["spec"], "spec")["containerSpec"];
  stringOf(recordOf(container, "spec.containerSpec")["image"], "spec.containerSpec.image");
  for (const attachment of listOf(task["networksAttachments"], "networksAttachments")) {
    const { network, addresses } = recordOf(attachment, "networksAttachments");
    stringOf(recordOf(network, "networksAttachments.network")["name"], "network.name");
    for (const address of listOf(addresses, "addresses")) stringOf(address, "addresses");
  }
  const { endpoint } = task;
  if (endpoint !== undefined) listOf(recordOf(endpoint, "endpoint")["ports"], "endpoint.ports");
}

function checkState(value: unknown, what: string): void {
  if (!TASK_STATES.some((state) => state === value)) throw malformed(what);
}

export function encodeNetwork(network: Network): Uint8Array {
  return Buffer.from(JSON.stringify(network));
}

/** The node only shows the network, so this checks what users see. */
export function decodeNetwork(bytes: Uint8Array): Network {
  const value = parseRecord(bytes, "network");
  const spec = recordOf(value["spec"], "network.spec");
  for (const key of ["name", "driver"]) textOf(spec[key], key);
  recordOf(spec["labels"], "network.spec.labels");
  listOf(recordOf(value["ipam"], "network.ipam")["config"], "network.ipam.config");
  textOf(value["id"], "id");
  textOf(value["createdAt"], "createdAt");
  return value as unknown as Network;
}

export function encodeSubscription(subscription: LogSubscription): SubscribeLogs {
  const { id, taskIDs, ...rest } = subscription;
  return create(SubscribeLogsSchema, { ...rest, subscriptionId: id, taskIds: [...taskIDs] });
}

export function decodeSubscription(message: SubscribeLogs): LogSubscription {
  const { tail, since, until } = message;
  return {
    id: message.subscriptionId,
    taskIDs: message.taskIds,
    stdout: message.stdout,
    stderr: message.stderr,
    follow: message.follow,
    ...(tail === undefined ? {} : { tail }),
    ...(since === undefined ? {} : { since }),
    ...(until === undefined ? {} : { until }),
  };
}

export function encodeLogLine(message: TaskLogMessage): LogLine {
  return create(LogLineSchema, {
    taskId: message.taskID,
    stderr: message.stream === "stderr",
    timestamp: message.timestamp,
    details: message.details ?? "",
    data: message.data,
  });
}

/**
 * Validates a log line. Clients read the time and the details up to the next space, so neither may contain one. The
 * data is copied, so that a waiting line does not keep the whole message in memory.
 */
export function decodeLogLine(line: LogLine, nodeID: string): TaskLogMessage {
  if (/\s/.test(line.details)) throw malformed("details of a log line");
  return {
    taskID: line.taskId,
    nodeID,
    stream: line.stderr ? "stderr" : "stdout",
    timestamp: decodeTime(line.timestamp),
    ...(line.details === "" ? {} : { details: line.details }),
    data: Buffer.from(line.data),
  };
}

function decodeResources(value: Readonly<Record<string, unknown>>): Resources {
  const amount = (key: string) => {
    const found = value[key];
    if (found === undefined) return {};
    // Docker's clients cannot read a list of nodes with a fraction or a negative number in it.
    if (!Number.isSafeInteger(found) || Number(found) < 0) throw malformed(`resources.${key}`);
    return { [key]: found };
  };
  return {
    ...amount("nanoCPUs"),
    ...amount("memoryBytes"),
    ...amount("pids"),
    ...(value["genericResources"] === undefined
      ? {}
      : { genericResources: decodeGenericResources(value["genericResources"]) }),
  };
}

function decodeGenericResources(value: unknown): readonly GenericResource[] {
  const what = "resources.genericResources";
  return listOf(value, what).map((item) => {
    const { discreteResourceSpec: discrete, namedResourceSpec: named } = recordOf(item, what);
    if (discrete === undefined) {
      const spec = recordOf(named, what);
      const [kind, name] = [textOf(spec["kind"], what), textOf(spec["value"], what)];
      return { namedResourceSpec: { kind, value: name } };
    }
    const spec = recordOf(discrete, what);
    const amount = spec["value"];
    if (!Number.isSafeInteger(amount) || Number(amount) < 0) throw malformed(what);
    return { discreteResourceSpec: { kind: textOf(spec["kind"], what), value: Number(amount) } };
  });
}

function decodeLabels(value: Readonly<Record<string, unknown>>): Readonly<Record<string, string>> {
  return Object.fromEntries(
    Object.entries(value).map(([key, label]) => [plainText(key), textOf(label, "labels")]),
  );
}

/** Docker's clients cannot read a list of nodes with invalid base64 in it. */
function base64Of(value: unknown, what: string): string {
  const found = stringOf(value, what);
  if (Buffer.from(found, "base64").toString("base64") !== found) throw malformed(what);
  return found;
}
