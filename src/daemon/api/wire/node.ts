/** Nodes as Docker's JSON has them (api/types/swarm/node.go). */

import { defined, present } from "../../../base/data/defined.ts";
import { shortList } from "../../../base/text/short-list.ts";
import {
  type Node,
  type NodeCSIInfo,
  type NodeDescription,
  nodeSpec,
  resources,
  topology,
} from "../../../shared/cluster/objects.ts";
import { byReason } from "../../../shared/cluster/ports/port-texts.ts";
import { encodeMeta } from "./meta.ts";
import { encodeNodeTlsInfo } from "./trust-root.ts";

export function encodeNode(node: Node) {
  const message = statusMessage(node);
  return {
    ...encodeMeta(node),
    Spec: nodeSpec.encode(node.spec),
    Description: encodeDescription(node.description),
    Status: {
      State: node.status.state,
      ...present({ Message: message }),
      Addr: node.status.addr,
    },
    ...defined({ ManagerStatus: node.managerStatus && encodeManagerStatus(node.managerStatus) }),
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
    ...present({ Leader: status.leader }),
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
    ...present({ CSIInfo: csi.map(encodeCSIInfo) }),
  };
}

function encodeCSIInfo({ pluginName, nodeID, ...info }: NodeCSIInfo) {
  const { maxVolumesPerNode, accessibleTopology } = info;
  return {
    PluginName: pluginName,
    NodeID: nodeID,
    ...defined({ MaxVolumesPerNode: maxVolumesPerNode }),
    ...(accessibleTopology === undefined
      ? {}
      : { AccessibleTopology: topology.encode(accessibleTopology) }),
  };
}
