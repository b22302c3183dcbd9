/** A member's watches. They may lag behind the member, and end when the changes that they need are compacted. */
import type { Duplex } from "node:stream";
import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { status } from "@grpc/grpc-js";
import * as pb from "../../../../src/manager/etcd/gen/etcd_pb.ts";
import { currentProcess } from "../world/process.ts";
import type { State } from "./commands.ts";
import { Refusal } from "./errors.ts";
import type { Keyspace } from "./keyspace.ts";

/** etcd sends up to so many missed revisions in one message. */
const REVISIONS_MAX = 1_000n;

interface Watch {
  readonly stream: Duplex;
  readonly range: pb.WatchCreateRequest;
  /** The first revision that it has not sent. */
  next: bigint;
}

export class Watches {
  /** The time from a change until the watches send it. */
  lagMs = 0;
  readonly #process = currentProcess();
  readonly #keys: Keyspace;
  readonly #state: () => State;
  readonly #watches = new Set<Watch>();
  #isDue = false;

  constructor(keys: Keyspace, state: () => State) {
    this.#keys = keys;
    this.#state = state;
  }

  serve(stream: Duplex): void {
    stream.on("data", ({ requestUnion: { value: range } }: pb.WatchRequest) => {
      if (range === undefined) return;
      const watch = { stream, range, next: range.startRevision || this.#state().revision + 1n };
      this.#watches.add(watch);
      stream.once("close", () => this.#watches.delete(watch));
      this.#send(watch, { created: true });
      this.onChange();
    });
  }

  onChange(): void {
    if (this.#isDue) return;
    this.#isDue = true;
    this.#process.post(this.lagMs, () => {
      this.#isDue = false;
      for (const watch of this.#watches) this.#catchUp(watch);
    });
  }

  /** Ends the streams, as a lost connection does. */
  break(): void {
    const error = new Refusal(status.UNAVAILABLE, "transport is closing");
    for (const { stream } of this.#watches) stream.emit("error", error);
    this.#watches.clear();
  }

  #catchUp(watch: Watch): void {
    const { revision, compacted } = this.#state();
    if (watch.next < compacted) {
      this.#watches.delete(watch);
      return this.#send(watch, { canceled: true, compactRevision: compacted });
    }
    while (watch.next <= revision) {
      const last =
        watch.next + REVISIONS_MAX > revision ? revision : watch.next + REVISIONS_MAX - 1n;
      const events = this.#keys.events(watch.range, watch.next, last);
      watch.next = last + 1n;
      if (events.length > 0) this.#send(watch, { events });
    }
  }

  #send({ stream }: Watch, fields: MessageInitShape<typeof pb.WatchResponseSchema>): void {
    if (stream.writable) stream.write(create(pb.WatchResponseSchema, fields));
  }
}
