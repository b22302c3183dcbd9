/** A node's relayed connections: those to its own tasks, and on a manager those of its API to any task. */
import type { Duplex } from "node:stream";
import { NotFoundError, NotImplementedError, UnavailableError } from "../../../base/errors.ts";
import type { TaskAccess } from "../../../shared/protocol/assignment.ts";
import { type AskRelay, Dispatcher } from "../../../shared/protocol/gen/weft_pb.ts";
import { RelayStream, relayFrame } from "../../../shared/protocol/relay-stream.ts";
import type { RpcClient } from "../../../shared/protocol/rpc.ts";

/**
 * Calls at a time. A further request is refused. A connection has room for 1,024 calls, and the session and its logs
 * need some.
 */
const CALLS_MAX = 700;

/** Belongs to one session, and uses its connection. HTTP/2's window of 64 KiB limits what a heartbeat waits behind. */
export class TaskRelays {
  readonly #client: RpcClient;
  readonly #access: TaskAccess | undefined;
  /** The function that ends each call: by relay ID for this node's tasks, by stream for its API. */
  readonly #calls = new Map<string | Duplex, () => void>();

  constructor(client: RpcClient, access: TaskAccess | undefined) {
    this.#client = client;
    this.#access = access;
  }

  /** Opens a connection to a task on any node. The leader accepts this only from a manager. */
  reach(taskID: string): Duplex {
    if (this.#calls.size >= CALLS_MAX) throw tooMany();
    const { stream, close } = this.#open(Dispatcher.method.reachTask, taskID);
    this.#calls.set(stream, close);
    stream.once("close", () => this.end(stream));
    return stream;
  }

  /** Opens the connection that the leader asks for. The leader ends it when the client has read everything. */
  serve({ relayId, taskId }: AskRelay): void {
    if (this.#access === undefined || this.#calls.has(relayId)) return;
    const { stream, close } = this.#open(Dispatcher.method.serveTask, relayId);
    this.#calls.set(relayId, close);
    const containerID = this.#access.containerOf(taskId);
    if (this.#calls.size > CALLS_MAX) stream.destroy(tooMany());
    else if (containerID === undefined) {
      stream.destroy(new NotFoundError(`task ${taskId} has no container on its node`));
    } else this.#access.serve(stream, containerID);
  }

  end(key: string | Duplex): void {
    this.#calls.get(key)?.();
    this.#calls.delete(key);
  }

  stop(): void {
    for (const key of this.#calls.keys()) this.end(key);
  }

  #open(method: typeof Dispatcher.method.reachTask, id: string) {
    const call = this.#client.duplex(method);
    call.write(relayFrame({ case: "open", value: id }));
    const stream = new RelayStream(call, (cause) => this.#lost(cause));
    const close = () => {
      stream.destroy(this.#lost());
      call.cancel();
    };
    return { stream, close };
  }

  #lost(cause?: unknown) {
    if (cause !== undefined && this.#client.error(cause) instanceof NotImplementedError) {
      return new NotImplementedError(
        "the leading manager's version of Weft cannot reach tasks on other nodes: upgrade it, or run the command on the task's node",
      );
    }
    return new UnavailableError("the connection to the leading manager was lost", { cause });
  }
}

function tooMany(): UnavailableError {
  return new UnavailableError(`a node has ${CALLS_MAX} connections to tasks, which is the maximum`);
}
