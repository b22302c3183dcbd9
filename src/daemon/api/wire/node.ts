/** Nodes as Docker's JSON has them (api/types/swarm/node.go). */

import { InvalidParameterError } from "../../../base/errors.ts";
import { shortList } from "../../../base/text/short-list.ts";
import {
  NODE_AVAILABILITIES,
  type Node,
  type NodeCSIInfo,
  type NodeDescription,
  type NodeSpec,
} from "../../../shared/cluster/objects.ts";
import { byReason } from "../../../shared/cluster/port-texts.ts";

import { encodeMeta } from "./meta.ts";
import {
  type Codec,
  type Field,
  labels,
  required,
  struct,
  text,
  textOf,
  unlessEmpty,
} from "./schema.ts";
import { resources } from "./service.ts";
import { encodeNodeTlsInfo } from "./trust-root.ts";
import { topology } from "./volume.ts";

export const nodeSpec: Codec<NodeSpec> = struct<NodeSpec>("swarm.NodeSpec", {
  name: unlessEmpty("Name", text),
  labels: required("Labels", labels, {}),
  role: mandatory("Role", "swarm.NodeRole", ["worker", "manager"]),
  availability: mandatory("Availability", "swarm.NodeAvailability", NODE_AVAILABILITIES),
});

export function encodeNode(node: Node) {
  const message = statusMessage(node);
  return {
    ...encodeMeta(node),
    Spec: nodeSpec.encode(node.spec),
    Description: encodeDescription(node.description),
    Status: {
      State: node.status.state,
      ...(message === "" ? {} : { Message: message }),
      Addr: node.status.addr,
    },
    ...(node.managerStatus === undefined
      ? {}
      : { ManagerStatus: encodeManagerStatus(node.managerStatus) }),
  };
}

/** The node's problems: its status as the dispatcher has it, its kernel, its published ports and its network. */
export function statusMessage(node: Node): string {
  const ports = byReason(node.portProblems ?? []).map((each) => `${each.ports}: ${each.reason}`);
  const kernel = node.description?.kernelProblems ?? [];
  const parts = [node.status.message ?? "", ...kernel, ...ports, ...(node.networkProblems ?? [])];
  return shortList(
    parts.filter((part) => part !== ""),
    "; ",
  );
}

function encodeManagerStatus(status: NonNullable<Node["managerStatus"]>) {
  return {
    ...(status.leader ? { Leader: true } : {}),
    Reachability: status.reachability,
    Addr: status.addr,
  };
}

function encodeDescription(description: NodeDescription | undefined) {
  if (description === undefined) {
    return { Platform: {}, Resources: {}, Engine: {}, TLSInfo: {} };
  }
  const { hostname, platform, engine, csi = [] } = description;
  return {
    Hostname: hostname,
    Platform: { Architecture: platform.architecture, OS: platform.os },
    Resources: resources.encode(description.resources),
    Engine: {
      EngineVersion: engine.engineVersion,
      ...(Object.keys(engine.labels).length === 0 ? {} : { Labels: engine.labels }),
      Plugins: engine.plugins.map(({ type, name }) => ({ Type: type, Name: name })),
    },
    TLSInfo: encodeNodeTlsInfo(description.tlsInfo),
    ...(csi.length === 0 ? {} : { CSIInfo: csi.map(encodeCSIInfo) }),
  };
}

function encodeCSIInfo({ pluginName, nodeID, ...info }: NodeCSIInfo) {
  const { maxVolumesPerNode, accessibleTopology } = info;
  return {
    PluginName: pluginName,
    NodeID: nodeID,
    ...(maxVolumesPerNode === undefined ? {} : { MaxVolumesPerNode: maxVolumesPerNode }),
    ...(accessibleTopology === undefined
      ? {}
      : { AccessibleTopology: topology.encode(accessibleTopology) }),
  };
}

/** A node's spec must be complete. An absent field is an error here. */
function mandatory<const Word extends string>(
  wire: string,
  goType: string,
  words: readonly Word[],
): Field<Word> {
  return {
    wire,
    write: (word) => word,
    read(value, at) {
      const given = textOf(goType).decode(value, at);
      const word = words.find((candidate) => candidate === given.toLowerCase());
      if (word === undefined) throw new InvalidParameterError(`invalid ${wire}: "${given}"`);
      return word;
    },
  };
}
