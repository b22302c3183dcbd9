/** etcd's keys with all their earlier values. It forgets nothing: a compaction only changes what members answer. */
import { create } from "@bufbuild/protobuf";
import * as pb from "../../../../src/manager/etcd/gen/etcd_pb.ts";

interface KeyRange {
  readonly key: Uint8Array;
  /** Empty for a single key. */
  readonly rangeEnd: Uint8Array;
}

/** An empty store has this revision. */
const FIRST_REVISION = 1n;
const NO_END = new Uint8Array();

/** A text that sorts as the key's bytes do. */
function nameOf(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.length).toString("latin1");
}

function isIn({ key, rangeEnd }: KeyRange): (name: string) => boolean {
  const [from, to] = [nameOf(key), nameOf(rangeEnd)];
  return (name) => (to === "" ? name === from : name >= from && name < to);
}

export class Keyspace {
  /** The changes of each key, the oldest first. */
  readonly #byKey = new Map<string, pb.Event[]>();
  /** The changes of each revision after the first. */
  readonly #byRevision: pb.Event[][] = [];

  get revision(): bigint {
    return FIRST_REVISION + BigInt(this.#byRevision.length);
  }

  range(request: KeyRange & { readonly limit?: bigint }, revision: bigint): pb.RangeResponse {
    const { key, rangeEnd, limit = 0n } = request;
    const names =
      rangeEnd.length === 0 ? [nameOf(key)] : [...this.#byKey.keys()].filter(isIn(request)).sort();
    const all = names.flatMap((name) => this.#valueOf(name, revision) ?? []);
    const kvs = limit === 0n ? all : all.slice(0, Number(limit));
    const [more, count] = [kvs.length < all.length, BigInt(all.length)];
    return create(pb.RangeResponseSchema, { kvs, more, count });
  }

  /** The changes from one revision up to another, both included. */
  events(range: KeyRange, from: bigint, to: bigint): pb.Event[] {
    const at = (revision: bigint) => Math.max(0, Number(revision - FIRST_REVISION));
    const isWatched = isIn(range);
    const events = this.#byRevision.slice(at(from - 1n), at(to)).flat();
    return events.filter(({ kv }) => isWatched(nameOf(kv?.key ?? NO_END)));
  }

  /** The size of the values that a compaction at this revision leaves. */
  bytesSince(compacted: bigint): number {
    let bytes = 0;
    for (const [name, events] of this.#byKey) {
      bytes += this.#valueOf(name, compacted)?.value.length ?? 0;
      for (const { kv } of events) if (kv && kv.modRevision > compacted) bytes += kv.value.length;
    }
    return bytes;
  }

  /** A transaction that changes something gets one new revision. */
  transact({ compare, success, failure }: pb.TxnRequest): pb.TxnResponse {
    const succeeded = compare.every((each) => this.#holds(each));
    const revision = this.revision + 1n;
    const events: pb.Event[] = [];
    const responses = (succeeded ? success : failure).map(({ request }) => {
      if (request.case === "requestRange") {
        const value = this.range(request.value, revision);
        return { response: { case: "responseRange", value } } as const;
      }
      if (request.case === "requestPut") {
        events.push(this.#put(request.value, revision));
        return { response: { case: "responsePut", value: {} } } as const;
      }
      const removed = request.value === undefined ? [] : this.range(request.value, revision).kvs;
      for (const { key } of removed) {
        events.push(this.#record(pb.Event_EventType.DELETE, { key, modRevision: revision }));
      }
      return { response: { case: "responseDeleteRange", value: {} } } as const;
    });
    if (events.length > 0) this.#byRevision.push(events);
    return create(pb.TxnResponseSchema, { succeeded, responses });
  }

  #holds({ key, result, targetUnion }: pb.Compare): boolean {
    if (result !== pb.Compare_CompareResult.EQUAL || targetUnion.case !== "modRevision") {
      throw new Error("the model of etcd only compares a key's last revision for equality");
    }
    return (this.#valueOf(nameOf(key), this.revision)?.modRevision ?? 0n) === targetUnion.value;
  }

  #put({ key, value }: pb.PutRequest, modRevision: bigint): pb.Event {
    const { createRevision = modRevision, version = 0n } =
      this.#valueOf(nameOf(key), modRevision) ?? {};
    const kv = { key, value, createRevision, modRevision, version: version + 1n };
    return this.#record(pb.Event_EventType.PUT, kv);
  }

  #record(type: pb.Event_EventType, kv: Pick<pb.KeyValue, "key" | "modRevision">): pb.Event {
    const event = create(pb.EventSchema, { type, kv });
    const name = nameOf(kv.key);
    const events = this.#byKey.get(name) ?? [];
    this.#byKey.set(name, events);
    events.push(event);
    return event;
  }

  #valueOf(name: string, revision: bigint): pb.KeyValue | undefined {
    const last = this.#byKey.get(name)?.findLast(({ kv }) => kv && kv.modRevision <= revision);
    return last?.type === pb.Event_EventType.PUT ? last.kv : undefined;
  }
}
