/** The nodes' public keys on the wire. */

import { create } from "@bufbuild/protobuf";
import { canonicalAddress } from "../../../base/net/ip-address.ts";
import { applyDelta, diffKeyed } from "../../mesh/keyed-delta.ts";
import type { KeyedNode } from "../../mesh/tunnel-peers.ts";
import type { TunnelKeys } from "../assignment.ts";
import {
  type KeyedNode as KeyedNodeMessage,
  KeyedNodeSchema,
  type TunnelKeys as TunnelKeysMessage,
  TunnelKeysSchema,
} from "../gen/weft_pb.ts";

/** Nodes in one message. */
const NODES_MAX = 4_096;
const PUBLIC_KEY_BYTES = 32;

/** The messages from `before`, which the node has, to `after`. None if both are equal. */
export function encodeTunnelKeys(
  before: TunnelKeys | undefined,
  after: TunnelKeys,
): readonly TunnelKeysMessage[] {
  if (before === after) return [];
  const { put, remove } = diffKeyed(before?.nodes ?? new Map<string, KeyedNode>(), after.nodes);
  const messages: TunnelKeysMessage[] = [];
  for (let at = 0; at === 0 || at < put.length; at += NODES_MAX) {
    messages.push(
      create(TunnelKeysSchema, {
        complete: before === undefined && at === 0,
        generation: after.generation,
        dataPathPort: after.port,
        putNodes: put.slice(at, at + NODES_MAX).map(encodeNode),
        removeNodes: at === 0 ? [...remove] : [],
      }),
    );
  }
  return messages;
}

function encodeNode({ nodeID, address, keys, sendsWith, isDown }: KeyedNode): KeyedNodeMessage {
  return create(KeyedNodeSchema, {
    nodeId: nodeID,
    tunnelAddress: address,
    keys: Array.from(keys, ([generation, key]) => ({
      generation,
      key: Buffer.from(key, "base64"),
    })),
    sendsWith,
    down: isDown,
  });
}

/** The state after a message. Nodes with an invalid address or key are left out. */
export function decodeTunnelKeys(
  before: TunnelKeys | undefined,
  message: TunnelKeysMessage,
): TunnelKeys {
  const { complete, generation, dataPathPort: port, putNodes, removeNodes } = message;
  const known = complete || before === undefined ? new Map<string, KeyedNode>() : before.nodes;
  const put = putNodes.map(decodeNode).filter((node) => node.address !== "");
  const remove = [...removeNodes, ...putNodes.map(({ nodeId }) => nodeId)];
  return { generation, port, nodes: applyDelta(known, { put, remove }, ({ nodeID }) => nodeID) };
}

function decodeNode({ nodeId, tunnelAddress, keys, sendsWith, down }: KeyedNodeMessage): KeyedNode {
  const valid = keys.filter(({ key }) => key.length === PUBLIC_KEY_BYTES);
  return {
    nodeID: nodeId,
    address: canonicalAddress(tunnelAddress) ?? "",
    keys: new Map(
      valid.map(({ generation, key }) => [generation, Buffer.from(key).toString("base64")]),
    ),
    sendsWith,
    isDown: down,
  };
}
