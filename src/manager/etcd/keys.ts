/**
 * How the cluster's objects are kept in etcd, and how etcd's events become the store's. Pure.
 *
 *     w/o/<kind>/<id>   an object, as JSON
 *     w/p/<kind>/<id>   the same for later kinds (`isLaterKind`)
 *     w/head            the store's revision, and the token of the commit that wrote it
 *     w/leader          the node ID of the manager that leads
 *     w/s/<name>        a manager's secret, such as the CA's key
 *
 * Objects and secrets are encrypted with the managers' keys.
 */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { defined } from "../../base/data/defined.ts";
import { isLaterKind, type StoredObject, type Write } from "../store/driver.ts";
import { migratedObject } from "../store/object-migrations.ts";
import type { Change, Kind, Revision, StoreEvent } from "../store/store.ts";
import type { ValueCodec } from "../store/value-codec.ts";
import {
  Compare_CompareResult,
  Compare_CompareTarget,
  type CompareSchema,
  type Event,
  Event_EventType,
  type KeyValue,
  type RequestOpSchema,
} from "./gen/etcd_pb.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder();
export const bytesOf = (text: string): Uint8Array => encoder.encode(text);
export const textOf = (bytes: Uint8Array): string => decoder.decode(bytes);

export const ALL_KEYS = { key: bytesOf("w/"), rangeEnd: bytesOf("w0") } as const;
export const OBJECT_KEYS = { key: bytesOf("w/o/"), rangeEnd: bytesOf("w/p0") } as const;
export const SECRET_KEYS = { key: bytesOf("w/s/"), rangeEnd: bytesOf("w/s0") } as const;
export const HEAD_KEY = bytesOf("w/head");
export const LEADER_KEY = bytesOf("w/leader");
const SECRET_PREFIX = "w/s/";

export type Operation = MessageInitShape<typeof RequestOpSchema>;

export interface Head {
  readonly revision: Revision;
  /** A random value. A manager recognizes its own commit by it if the answer was lost. */
  readonly token: string;
}

export function headOf(kv: KeyValue): Head {
  return JSON.parse(textOf(kv.value)) as Head;
}

export function put(key: Uint8Array | string, value: string): Operation {
  const bytes = typeof key === "string" ? bytesOf(key) : key;
  return { request: { case: "requestPut", value: { key: bytes, value: bytesOf(value) } } };
}

export function putSecret(name: string, value: string, codec: ValueCodec): Operation {
  const key = `${SECRET_PREFIX}${name}`;
  return put(key, codec.seal(value, key));
}

export function putObject(stored: StoredObject, codec: ValueCodec): Operation {
  const key = keyOfObject(stored.kind, stored.object.id);
  return put(key, codec.seal(JSON.stringify(stored.object), key));
}

function keyOfObject(kind: string, id: string): string {
  return `${isLaterKind(kind) ? "w/p/" : "w/o/"}${kind}/${id}`;
}

/** The same value, encrypted with the current key. */
export function putAgain({ key, value }: KeyValue, codec: ValueCodec): Operation {
  const name = textOf(key);
  return put(key, codec.seal(codec.open(textOf(value), name), name));
}

export function removeObject({ kind, object }: StoredObject): Operation {
  const key = bytesOf(keyOfObject(kind, object.id));
  return { request: { case: "requestDeleteRange", value: { key } } };
}

/**
 * A comparison that succeeds if the key was last written at this etcd revision. 0 stands for a key that does not exist.
 */
export function isUnchanged(
  key: Uint8Array,
  modRevision: bigint,
): MessageInitShape<typeof CompareSchema> {
  return {
    key,
    target: Compare_CompareTarget.MOD,
    result: Compare_CompareResult.EQUAL,
    targetUnion: { case: "modRevision", value: modRevision },
  };
}

/**
 * Returns one operation for each changed object, with its last change. etcd accepts each key only once in a
 * transaction.
 */
export function operationsOf(transactions: readonly StoreEvent[], codec: ValueCodec): Operation[] {
  const last = new Map<string, { readonly change: Change; readonly isNew: boolean }>();
  for (const change of transactions.flatMap(({ changes }) => changes)) {
    const key = `${change.kind}/${change.object.id}`;
    last.set(key, { change, isNew: last.get(key)?.isNew ?? change.action === "create" });
  }
  return [...last.values()].flatMap(({ change, isNew }) => {
    if (change.action !== "remove") return [putObject(change, codec)];
    return isNew ? [] : [removeObject(change)];
  });
}

export function objectOf(kv: KeyValue, codec: ValueCodec): StoredObject {
  const name = textOf(kv.key);
  const [, , kind] = name.split("/");
  // Only `putObject` writes these values.
  return migratedObject(kind, JSON.parse(codec.open(textOf(kv.value), name)));
}

export function secretOf(kv: KeyValue, codec: ValueCodec): readonly [name: string, value: string] {
  const name = textOf(kv.key);
  return [name.slice(SECRET_PREFIX.length), codec.open(textOf(kv.value), name)];
}

/** The content of one etcd transaction. */
export interface Written {
  readonly modRevision: bigint;
  readonly head?: Head;
  readonly leader?: string;
  readonly secrets: readonly (readonly [name: string, value: string])[];
  /** Parsed on demand: a manager has its own changes already. */
  readonly changes: () => readonly Write[];
}

/**
 * Groups events by transaction. etcd delivers the events of a transaction together, and may deliver several
 * transactions in one message.
 */
export function writtenIn(events: readonly Event[], codec: ValueCodec): Written[] {
  const groups = Map.groupBy(events, ({ kv }) => kv?.modRevision ?? 0n);
  return [...groups].map(([modRevision, group]) => {
    const kvs = group.flatMap(({ kv }) => (kv === undefined ? [] : [kv]));
    const under = (prefix: string) => kvs.filter(({ key }) => textOf(key).startsWith(prefix));
    const [head] = under("w/head");
    const [leader] = under("w/leader");
    return {
      modRevision,
      secrets: under(SECRET_PREFIX).map((kv) => secretOf(kv, codec)),
      changes: () => group.flatMap((event) => writeOf(event, codec)),
      ...defined({ head: head && headOf(head), leader: leader && textOf(leader.value) }),
    };
  });
}

function writeOf({ type, kv }: Event, codec: ValueCodec): Write[] {
  if (kv === undefined) return [];
  const [, group, kind, ...id] = textOf(kv.key).split("/");
  if (group !== "o" && group !== "p") return [];
  if (type === Event_EventType.DELETE) {
    return [{ action: "remove", kind: kind as Kind, object: { id: id.join("/") } }];
  }
  return [{ action: kv.version === 1n ? "create" : "update", ...objectOf(kv, codec) }];
}
