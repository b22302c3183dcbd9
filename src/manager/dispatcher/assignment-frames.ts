/** The changes of a node's tasks, secrets and configs as frames. Pure. */

import { create } from "@bufbuild/protobuf";
import { diffKeyed, isEmptyDelta } from "../../shared/mesh/keyed-delta.ts";
import type { TaskAssignment } from "../../shared/protocol/assignment.ts";
import { chunksOf } from "../../shared/protocol/chunks.ts";
import {
  type Assignment,
  type Assignments,
  AssignmentsSchema,
} from "../../shared/protocol/gen/weft_pb.ts";
import { FRAME_BYTES_MAX, ITEM_BYTES_MAX } from "../../shared/protocol/rpc.ts";
import { encodeAssignment } from "../../shared/protocol/wire/objects.ts";
import type { Oversized } from "./mesh/frames.ts";
import { isSameAssignment, type NodePayloads } from "./node-assignments.ts";

export interface SentAssignments extends NodePayloads {
  readonly tasks: ReadonlyMap<string, TaskAssignment>;
}

export interface AssignmentFrames {
  readonly frames: readonly Assignments[];
  /** Tasks that no message can hold. The frames are without them. */
  readonly oversized: readonly Oversized[];
}

type Item =
  | { readonly kind: "secret" | "config"; readonly id: string; readonly data: Uint8Array }
  | { readonly kind: "task"; readonly name: string; readonly message: Assignment };

/** Without `before` the complete set; no frame if nothing changed. Data comes before the tasks that read it. */
export function assignmentFrames(
  before: SentAssignments | undefined,
  after: SentAssignments,
): AssignmentFrames {
  const complete = before === undefined;
  const tasks = diffKeyed(before?.tasks ?? new Map(), after.tasks, isSameAssignment);
  const secrets = diffPayloads(before?.secrets, after.secrets);
  const configs = diffPayloads(before?.configs, after.configs);
  if (!complete && [tasks, secrets, configs].every(isEmptyDelta)) {
    return { frames: [], oversized: [] };
  }
  const items = [
    ...secrets.put.map(([id, data]) => payloadItem("secret", id, data)),
    ...configs.put.map(([id, data]) => payloadItem("config", id, data)),
    ...tasks.put.map(taskItem),
  ];
  const fitting = items.filter((item) => sizeOf(item) <= ITEM_BYTES_MAX);
  const chunks = chunksOf(fitting, FRAME_BYTES_MAX, sizeOf);
  const frames = chunks.map((chunk, at) =>
    create(AssignmentsSchema, {
      complete: complete && at === 0,
      more: at < chunks.length - 1,
      put: chunk.flatMap((item) => (item.kind === "task" ? [item.message] : [])),
      putSecrets: payloadsIn(chunk, "secret", after.templates),
      putConfigs: payloadsIn(chunk, "config", after.templates),
      ...(at === 0
        ? {
            remove: [...tasks.remove],
            removeSecrets: [...secrets.remove],
            removeConfigs: [...configs.remove],
          }
        : {}),
    }),
  );
  const oversized = items.flatMap((item) => {
    const bytes = sizeOf(item);
    return item.kind === "task" && bytes > ITEM_BYTES_MAX ? [{ name: item.name, bytes }] : [];
  });
  return { frames, oversized };
}

function taskItem(assignment: TaskAssignment): Item {
  const name = `a task of service ${assignment.task.serviceAnnotations.name}`;
  return { kind: "task", name, message: encodeAssignment(assignment) };
}

function payloadItem(kind: "secret" | "config", id: string, base64: string): Item {
  return { kind, id, data: Buffer.from(base64, "base64") };
}

/** An ID's data never changes. */
function diffPayloads(
  before: ReadonlyMap<string, string> | undefined,
  after: ReadonlyMap<string, string>,
) {
  const put = [...after].filter(([id]) => before?.has(id) !== true);
  return { put, remove: [...(before?.keys() ?? [])].filter((id) => !after.has(id)) };
}

function payloadsIn(
  chunk: readonly Item[],
  kind: "secret" | "config",
  templates: ReadonlySet<string>,
) {
  return chunk.flatMap((item) => {
    if (item.kind !== kind) return [];
    const { id, data } = item;
    return [{ id, data, isTemplate: templates.has(id) }];
  });
}

/** Bytes of the item in its frame, except for some dozens of IDs and lengths. */
function sizeOf(item: Item): number {
  if (item.kind !== "task") return item.data.length;
  const { task, registryAuth, volumes } = item.message;
  return [task, registryAuth ?? "", ...volumes].reduce((sum, { length }) => sum + length, 0);
}
