/** Joins the frames of one session: first complete sets, then changes in sequence. Pure. */

import { messageOf, SystemError } from "../../base/errors.ts";
import type { NodeRole } from "../cluster/objects.ts";
import { applyDelta } from "../mesh/keyed-delta.ts";
import { INGRESS, type Mesh } from "../mesh/mesh.ts";
import {
  applyNetwork,
  EMPTY_MESH,
  type MeshTable,
  meshOf,
  type NetworkDelta,
} from "../mesh/mesh-table.ts";
import type { Payloads, TaskAssignment } from "./assignment.ts";
import { mustStop, NO_PAYLOADS } from "./assignment.ts";
import type {
  Assignment,
  Assignments,
  Mesh as MeshMessage,
  Overlay,
  Payload,
} from "./gen/weft_pb.ts";
import { decodeNetwork, decodeNode } from "./wire/mesh.ts";
import { decodeAssignment, taskIDOf } from "./wire/objects.ts";

/**
 * `gap`: a frame is missing, and the node must ask for the complete sets. `partial`: the set continues in the next frame.
 */
export type Received<T> =
  | { readonly kind: "gap" }
  | { readonly kind: "partial" }
  | { readonly kind: "set"; readonly value: T };

const GAP = { kind: "gap" } as const;
const PARTIAL = { kind: "partial" } as const;

/** A node's tasks with their secrets and configs. */
export interface ReceivedTasks {
  readonly tasks: readonly TaskAssignment[];
  readonly payloads: Payloads;
  /** New tasks that this node cannot read. They are not in `tasks`. */
  readonly refused: readonly RefusedTask[];
}

export interface RefusedTask {
  readonly taskID: string;
  readonly reason: string;
}

export class AssignmentsInbox {
  readonly #order = new FrameOrder();
  #set: ReadonlyMap<string, TaskAssignment> = new Map();
  #payloads = NO_PAYLOADS;
  /** Tasks that this node cannot read, until they are reported. */
  #refused: readonly RefusedTask[] = [];
  /**
   * The last complete set, also of earlier sessions. A task that must stop never gets back to running, even if a restarted
   * manager says so.
   */
  #lastSet: ReadonlyMap<string, TaskAssignment> = new Map();

  /** A new session begins. */
  restart(): void {
    this.#order.restart();
  }

  receive(frame: Assignments, sequence: number): Received<ReceivedTasks> {
    const order = this.#order.check(sequence, frame.complete);
    if (order !== "next") return order === "gap" ? GAP : PARTIAL;
    const put = frame.put.flatMap((message) => this.#decode(message) ?? []);
    const before = frame.complete ? new Map<string, TaskAssignment>() : this.#set;
    this.#set = applyDelta(before, { put, remove: frame.remove }, ({ task }) => task.id);
    const known = frame.complete ? NO_PAYLOADS : this.#payloads;
    this.#payloads = {
      secrets: withPayloads(known.secrets, frame.putSecrets, frame.removeSecrets),
      configs: withPayloads(known.configs, frame.putConfigs, frame.removeConfigs),
      templates: withTemplates(known.templates, frame),
    };
    if (frame.more) return PARTIAL;
    this.#lastSet = this.#set;
    const tasks = [...this.#set.values()];
    const refused = this.#refused;
    this.#refused = [];
    return { kind: "set", value: { tasks, payloads: this.#payloads, refused } };
  }

  /** A newer manager may send a task that this version cannot read. A task that runs here stays as it was. */
  #decode(message: Assignment): TaskAssignment | undefined {
    try {
      return this.#keepingStopOrder(decodeAssignment(message));
    } catch (error) {
      const taskID = taskIDOf(message) ?? "";
      const known = this.#lastSet.get(taskID);
      if (known === undefined) {
        this.#refused = [...this.#refused, { taskID, reason: messageOf(error) }];
      }
      return known;
    }
  }

  #keepingStopOrder(next: TaskAssignment): TaskAssignment {
    const before = this.#lastSet.get(next.task.id)?.task.desiredState;
    const revokesStop =
      before !== undefined && mustStop(before) && !mustStop(next.task.desiredState);
    return revokesStop ? { ...next, task: { ...next.task, desiredState: before } } : next;
  }
}

export class MeshInbox {
  readonly #order = new FrameOrder();
  #table: MeshTable = EMPTY_MESH;

  restart(): void {
    this.#order.restart();
  }

  receive(frame: MeshMessage, sequence: number): Received<Mesh> {
    const order = this.#order.check(sequence, frame.complete);
    if (order !== "next") return order === "gap" ? GAP : PARTIAL;
    const { nodes, networks } = frame.complete ? EMPTY_MESH : this.#table;
    const nodesDelta = { put: frame.putNodes.map(decodeNode), remove: frame.removeNodes };
    this.#table = {
      revision: Number(frame.revision),
      nodes: applyDelta(nodes, nodesDelta, ({ nodeID }) => nodeID),
      networks: withNetwork(networks, INGRESS, decodeNetwork(frame)),
    };
    return frame.more ? PARTIAL : { kind: "set", value: meshOf(this.#table) };
  }

  /**
   * Receives a frame of one overlay network. It never completes a set, because the last frame of a set is a `Mesh`
   * message.
   */
  receiveOverlay(frame: Overlay, sequence: number): Received<Mesh> {
    const order = this.#order.check(sequence, false);
    if (order !== "next") return order === "gap" ? GAP : PARTIAL;
    const { networkId, complete, removed } = frame;
    const known = new Map(this.#table.networks);
    if (complete || removed) known.delete(networkId);
    const networks = removed ? known : withNetwork(known, networkId, decodeNetwork(frame));
    this.#table = { ...this.#table, networks };
    return PARTIAL;
  }
}

function withNetwork(
  before: MeshTable["networks"],
  networkID: string,
  delta: NetworkDelta,
): MeshTable["networks"] {
  const network = applyNetwork(before.get(networkID), delta);
  if (network === undefined) {
    throw new SystemError(
      `the manager changed network "${networkID}", which this node does not know`,
    );
  }
  return new Map(before).set(networkID, network);
}

function withPayloads(
  before: ReadonlyMap<string, Uint8Array>,
  put: readonly Payload[],
  remove: readonly string[],
): ReadonlyMap<string, Uint8Array> {
  if (put.length + remove.length === 0) return before;
  const after = new Map(before);
  for (const id of remove) after.delete(id);
  for (const { id, data } of put) after.set(id, data);
  return after;
}

function withTemplates(before: ReadonlySet<string>, frame: Assignments): ReadonlySet<string> {
  const put = [...frame.putSecrets, ...frame.putConfigs].filter(({ isTemplate }) => isTemplate);
  const removed = new Set([...frame.removeSecrets, ...frame.removeConfigs]);
  return new Set([...before].filter((id) => !removed.has(id)).concat(put.map(({ id }) => id)));
}

export function decodeRole(text: string): NodeRole {
  return text === "manager" ? "manager" : "worker";
}

/**
 * Checks the order of frames. Changes are numbered in sequence, and apply to the set before them. A complete set may
 * have any number.
 */
class FrameOrder {
  #last = 0;
  #hasBase = false;
  #isAsked = false;

  restart(): void {
    this.#hasBase = false;
    this.#isAsked = false;
  }

  /** `gap` once, then `waiting` until the requested complete set arrives. */
  check(sequence: number, complete: boolean): "next" | "gap" | "waiting" {
    if (complete || (this.#hasBase && sequence === this.#last + 1)) {
      this.#hasBase = true;
      this.#isAsked = false;
      this.#last = sequence;
      return "next";
    }
    const isFirst = !this.#isAsked;
    this.#hasBase = false;
    this.#isAsked = true;
    return isFirst ? "gap" : "waiting";
  }
}
