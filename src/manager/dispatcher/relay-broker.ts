/**
 * Joins a manager's call for a task with a call from the task's node, and passes the frames of one to the other.
 * A slow reader slows the writer down.
 */
import type { Readable, Writable } from "node:stream";
import type { ServerDuplexStream } from "@grpc/grpc-js";
import type { Clock, Timer } from "../../base/clock.ts";
import {
  ForbiddenError,
  NotFoundError,
  NotImplementedError,
  UnavailableError,
} from "../../base/errors.ts";
import { newID } from "../../base/ids.ts";
import type { NodeIdentity } from "../../shared/certificates/identity.ts";
import type { RelayFrame } from "../../shared/protocol/gen/weft_pb.ts";
import { failureFrame } from "../../shared/protocol/relay-stream.ts";
import { toGrpcError } from "../../shared/protocol/rpc.ts";
import { memberOf } from "../ca/node-ca.ts";
import type { Store } from "../store/store.ts";
import type { NodeSession } from "./node-session.ts";

export type RelayedCall = ServerDuplexStream<RelayFrame, RelayFrame>;

/** A node that has not opened its call after this time counts as silent, and the client gets an error. */
const ANSWER_MS_MAX = 5_000;

interface Relay {
  readonly id: string;
  readonly asking: RelayedCall;
  readonly session: NodeSession;
  readonly hostname: string;
  readonly late: Timer;
  serving?: RelayedCall;
}

export interface RelayBrokerComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly sessionOf: (nodeID: string) => NodeSession | undefined;
}

export class RelayBroker {
  readonly #components: RelayBrokerComponents;
  readonly #relays = new Map<string, Relay>();

  constructor(components: RelayBrokerComponents) {
    this.#components = components;
  }

  /** Takes a manager's call. Its first frame names the task. */
  reach(identity: NodeIdentity, call: RelayedCall): void {
    onOpen(call, (taskID) => {
      try {
        this.#requireManager(identity);
        this.#ask(taskID, call);
      } catch (error) {
        fail(call, error);
      }
    });
  }

  /** Takes a node's call. Its first frame names the relay that the node was asked for. */
  serve({ nodeID }: NodeIdentity, call: RelayedCall): void {
    onOpen(call, (id) => {
      const relay = this.#relays.get(id);
      if (relay?.session.nodeID !== nodeID || relay.serving !== undefined) {
        call.emit("error", toGrpcError(new ForbiddenError("this node was not asked for that")));
        return;
      }
      relay.late.cancel();
      relay.serving = call;
      onOver(call, () => this.#end(relay));
      pass(relay.asking, call);
      pass(call, relay.asking);
    });
  }

  /** Ends the relays to a node. */
  sessionClosed(nodeID: string): void {
    for (const relay of this.#relays.values()) {
      if (relay.session.nodeID === nodeID) this.#end(relay);
    }
  }

  stop(): void {
    for (const relay of this.#relays.values())
      this.#end(relay, "cannot be reached while the leader changes");
  }

  /** A demoted manager's certificate is still valid, so the store must agree. */
  #requireManager(identity: NodeIdentity): void {
    const node = memberOf(this.#components.store.view(), identity);
    if (identity.role === "manager" && node.spec.role === "manager") return;
    throw new ForbiddenError("only a manager can reach tasks on other nodes");
  }

  #ask(taskID: string, asking: RelayedCall): void {
    const { store, clock, sessionOf } = this.#components;
    const snapshot = store.view();
    const node = snapshot.get("node", snapshot.get("task", taskID)?.nodeID ?? "");
    if (node === undefined) throw new NotFoundError(`task ${taskID} is on no node`);
    const hostname = node.description?.hostname ?? node.id;
    const session = sessionOf(node.id);
    if (session === undefined || session.isEnded) {
      const state = node.status.state === "down" ? "is down" : "has no session with the managers";
      throw new UnavailableError(`the task's node ${hostname} ${state}`);
    }
    if (!session.servesTasks) {
      throw new NotImplementedError(
        `the task's node ${hostname} runs Weft ${session.version}, which cannot relay: upgrade it, or run the command there`,
      );
    }
    const late = clock.timer("relay", ANSWER_MS_MAX, () => this.#end(relay, "does not answer"));
    const relay: Relay = { id: newID(), asking, session, hostname, late };
    this.#relays.set(relay.id, relay);
    onOver(asking, () => this.#end(relay));
    session.askRelay(relay.id, taskID);
  }

  /** Both callers cancel their calls. The manager ignores the failure if it has the node's whole answer. */
  #end(relay: Relay, why = "has lost its connection"): void {
    if (!this.#relays.delete(relay.id)) return;
    relay.late.cancel();
    relay.serving?.unpipe().resume();
    relay.session.endRelay(relay.id);
    fail(relay.asking, new UnavailableError(`the task's node ${relay.hostname} ${why}`));
  }
}

/** Reads the first frame, and pauses the call. */
function onOpen(call: RelayedCall, handle: (id: string) => void): void {
  // A failed call is also cancelled. Without a listener the error would end the process.
  call.on("error", () => {});
  call.once("data", ({ kind }: RelayFrame) => {
    call.pause();
    handle(kind.case === "open" ? kind.value : "");
  });
}

function pass(from: Readable, to: Writable): void {
  from.pipe(to, { end: false });
}

function onOver(call: RelayedCall, handle: () => void): void {
  call.once("cancelled", handle).once("end", handle);
}

function fail(call: RelayedCall, error: unknown): void {
  call.unpipe().resume();
  if (!call.cancelled) call.write(failureFrame(error));
}
