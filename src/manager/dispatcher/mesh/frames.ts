/**
 * The mesh as frames. Each change is compared and encoded once, however many sessions it goes to. A session adds only
 * its sequence number.
 */

import { create, toBinary } from "@bufbuild/protobuf";
import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import { onceForEach } from "../../../base/data/memo.ts";
import { diffKeyed, isEmptyDelta } from "../../../shared/mesh/keyed-delta.ts";
import {
  diffNetwork,
  EMPTY_MESH,
  ingressTable,
  isUnchanged,
  type MeshTable,
  type NetworkDelta,
  type NetworkTable,
  NO_CHANGE,
} from "../../../shared/mesh/mesh-table.ts";
import { chunksOf } from "../../../shared/protocol/chunks.ts";
import {
  type ManagerFrame,
  ManagerFrameSchema,
  MeshSchema,
  OverlaySchema,
} from "../../../shared/protocol/gen/weft_pb.ts";
import { FRAME_BYTES_MAX, ITEM_BYTES_MAX } from "../../../shared/protocol/rpc.ts";
import { encodeNetwork, encodeNode } from "../../../shared/protocol/wire/mesh.ts";

/** A ManagerFrame that is encoded except for its sequence number. */
export class PreparedFrame {
  readonly #kind: Uint8Array;
  readonly #sequence: number;

  constructor(kind: Uint8Array, sequence: number) {
    this.#kind = kind;
    this.#sequence = sequence;
  }

  /** Fields of a message may come in any order, so the bytes of two parts make the whole. */
  encode(): Buffer {
    const sequence = create(ManagerFrameSchema, { sequence: this.#sequence });
    return Buffer.concat([this.#kind, toBinary(ManagerFrameSchema, sequence)]);
  }
}

export interface MeshFrames {
  readonly frames: readonly Uint8Array[];
  /** Services and nodes that no message can hold. The frames are without them. */
  readonly oversized: readonly Oversized[];
}

export interface Oversized {
  readonly name: string;
  readonly bytes: number;
}

/** The mesh as a node knows it, or is to know it. */
export interface SentMesh {
  readonly mesh: MeshTable;
  /** The overlay networks that the node takes part in. */
  readonly overlays: ReadonlyMap<string, NetworkTable>;
}

export const NOTHING_SENT: SentMesh = { mesh: EMPTY_MESH, overlays: new Map() };

const NO_FRAMES: MeshFrames = { frames: [], oversized: [] };

/** The frames that bring a node from `before` to `after`. From NOTHING_SENT they are the complete set. */
export function meshFrames(before: SentMesh, after: SentMesh): MeshFrames {
  const overlays = overlayFrames(before.overlays, after.overlays);
  if (overlays.length === 0) return commonFrames(before.mesh, after.mesh);
  return joined([followedFrames(before.mesh, after.mesh), ...overlays, lastFrame(after.mesh)]);
}

const commonFrames = memoised((before: MeshTable, after: MeshTable) =>
  encodeCommon(before, after, false),
);
const followedFrames = memoised((before: MeshTable, after: MeshTable) =>
  encodeCommon(before, after, true),
);

/** An empty change. With it the frames before it take effect. */
function lastFrame({ revision }: MeshTable): MeshFrames {
  const head = toBinary(MeshSchema, create(MeshSchema, { revision: BigInt(revision) }));
  return { frames: [frameOf("mesh", [head])], oversized: [] };
}

/** Entries go with their values: the newest one, and the few that slow nodes still have. */
function memoised<T extends object>(make: (before: T, after: T) => MeshFrames) {
  const framesTo = onceForEach((after: T) => onceForEach((before: T) => make(before, after)));
  return (before: T, after: T): MeshFrames => framesTo(after)(before);
}

/** The parts that all nodes get: the nodes and the ingress network. `followed`: more frames of the same set come after these. */
function encodeCommon(before: MeshTable, after: MeshTable, followed: boolean): MeshFrames {
  const complete = before === EMPTY_MESH;
  const nodes = diffKeyed(before.nodes, after.nodes);
  const delta = diffNetwork(ingressTable(before), ingressTable(after));
  if (!complete && isEmptyDelta(nodes) && isUnchanged(delta)) return NO_FRAMES;
  const encode = (part: NetworkDelta) =>
    toBinary(MeshSchema, create(MeshSchema, encodeNetwork(part)));
  const nodeItems = nodes.put.map((node) => ({
    name: `node ${node.nodeID}`,
    bytes: toBinary(MeshSchema, create(MeshSchema, { putNodes: [encodeNode(node)] })),
  }));
  return split("mesh", [...nodeItems, ...itemsOf(delta, encode)], (isFirst, isLast) =>
    toBinary(
      MeshSchema,
      create(MeshSchema, {
        ...encodeNetwork(isFirst ? withoutItems(delta) : NO_CHANGE),
        complete: complete && isFirst,
        more: followed || !isLast,
        revision: BigInt(after.revision),
        removeNodes: isFirst ? [...nodes.remove] : [],
      }),
    ),
  );
}

function overlayFrames(
  before: SentMesh["overlays"],
  after: SentMesh["overlays"],
): readonly MeshFrames[] {
  const removed = [...before.keys()].filter((networkID) => !after.has(networkID));
  const changed = Array.from(after, ([networkID, table]) =>
    oneOverlayFrames(before.get(networkID) ?? UNKNOWN, table),
  );
  return [...removed.map(removedFrame), ...changed.filter((each) => each !== NO_FRAMES)];
}

function removedFrame(networkId: string): MeshFrames {
  const message = toBinary(OverlaySchema, create(OverlaySchema, { networkId, removed: true }));
  return { frames: [frameOf("overlay", [message])], oversized: [] };
}

/** Stands for a network that a node does not know. */
const UNKNOWN = {} as NetworkTable;

const oneOverlayFrames = memoised((before: NetworkTable, after: NetworkTable) => {
  const complete = before === UNKNOWN;
  const delta = diffNetwork(complete ? undefined : before, after);
  if (!complete && isUnchanged(delta)) return NO_FRAMES;
  const { networkID: networkId } = after.config;
  const encode = (part: NetworkDelta) =>
    toBinary(OverlaySchema, create(OverlaySchema, encodeNetwork(part)));
  return split("overlay", itemsOf(delta, encode), (isFirst) =>
    toBinary(
      OverlaySchema,
      create(OverlaySchema, {
        ...encodeNetwork(isFirst ? withoutItems(delta) : NO_CHANGE),
        networkId,
        complete: complete && isFirst,
      }),
    ),
  );
});

/** An encoded message with one item in it. */
interface Item {
  readonly name: string;
  readonly bytes: Uint8Array;
}

type Kind = "mesh" | "overlay";

/** The new and changed services and containers, each encoded on its own. */
function itemsOf(
  { services, containers }: NetworkDelta,
  encode: (part: NetworkDelta) => Uint8Array,
): readonly Item[] {
  return [
    ...services.put.map((service) => ({
      name: `service ${service.serviceName}`,
      bytes: encode({ ...NO_CHANGE, services: { put: [service], remove: [] } }),
    })),
    ...containers.put.map((container) => ({
      name: `container ${container.taskName}`,
      bytes: encode({ ...NO_CHANGE, containers: { put: [container], remove: [] } }),
    })),
  ];
}

function withoutItems(delta: NetworkDelta): NetworkDelta {
  return {
    ...delta,
    services: { ...delta.services, put: [] },
    containers: { ...delta.containers, put: [] },
  };
}

/** Distributes the items over frames by their size. Repeated fields add up when encoded messages are joined. */
function split(
  kind: Kind,
  items: readonly Item[],
  headOf: (isFirst: boolean, isLast: boolean) => Uint8Array,
): MeshFrames {
  const isOversized = ({ bytes }: Item) => bytes.length > ITEM_BYTES_MAX;
  const fitting = items.filter((item) => !isOversized(item));
  const chunks = chunksOf(fitting, FRAME_BYTES_MAX, ({ bytes }) => bytes.length);
  return {
    frames: chunks.map((chunk, at) =>
      frameOf(kind, [
        headOf(at === 0, at === chunks.length - 1),
        ...chunk.map(({ bytes }) => bytes),
      ]),
    ),
    oversized: items.filter(isOversized).map(({ name, bytes }) => ({ name, bytes: bytes.length })),
  };
}

function frameOf(kind: Kind & ManagerFrame["kind"]["case"], parts: readonly Uint8Array[]) {
  const { number } = ManagerFrameSchema.field[kind];
  const message = Buffer.concat(parts);
  return new BinaryWriter().tag(number, WireType.LengthDelimited).bytes(message).finish();
}

function joined(all: readonly MeshFrames[]): MeshFrames {
  return {
    frames: all.flatMap(({ frames }) => frames),
    oversized: all.flatMap(({ oversized }) => oversized),
  };
}
