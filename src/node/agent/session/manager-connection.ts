/** One attempt at a session with a manager, from connecting to its end. */

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import type { ClientDuplexStream } from "@grpc/grpc-js";
import type { Clock, Timer } from "../../../base/clock.ts";
import type { WeftError } from "../../../base/errors.ts";
import type { Logger } from "../../../base/logger.ts";
import type { Meters } from "../../../base/metrics/meters.ts";
import { memberCredentials } from "../../../shared/certificates/client.ts";
import { MANAGER_SERVER_NAME } from "../../../shared/certificates/identity.ts";
import type { NodeCertificates } from "../../../shared/certificates/node-certificates.ts";
import type { SessionHandler, TaskAccess } from "../../../shared/protocol/assignment.ts";
import {
  type AgentFrame,
  AgentFrameSchema,
  Dispatcher,
  type HelloSchema,
  type ManagerFrame,
} from "../../../shared/protocol/gen/weft_pb.ts";
import { RelayStream } from "../../../shared/protocol/relay-stream.ts";
import { RpcClient } from "../../../shared/protocol/rpc.ts";
import { LogPublisher } from "./log-publisher.ts";
import { SessionPulse } from "./pulse.ts";
import { TaskRelays } from "./task-relays.ts";

type FrameKind = NonNullable<MessageInitShape<typeof AgentFrameSchema>["kind"]>;

export interface ManagerConnectionComponents {
  readonly certificates: NodeCertificates;
  readonly handler: SessionHandler;
  readonly access?: TaskAccess | undefined;
  readonly clock: Clock;
  readonly log: Logger;
  readonly meters?: Meters | undefined;
}

export interface ManagerConnectionInit {
  /** The manager's address, as "192.168.99.100:2377". */
  readonly addr: string;
  readonly hello: MessageInitShape<typeof HelloSchema>;
  /** Earlier failed attempts, if there are other managers to try. */
  readonly failures: number | undefined;
  /** See `TaskRelaysInit`. */
  readonly lastingRelays: Set<RelayStream>;
  readonly onFrame: (frame: ManagerFrame) => void;
  readonly onError: (error: WeftError) => void;
  /** The manager has ended the session, or does not answer. */
  readonly onEnd: (why: string) => void;
  /** A heartbeat was sent. */
  readonly onHeartbeat: () => void;
}

export class ManagerConnection {
  readonly addr: string;
  /** The address that the node gave this manager. */
  readonly advertised: string;
  readonly logs: LogPublisher;
  readonly relays: TaskRelays;
  readonly pulse: SessionPulse;
  readonly startedAt: number;
  /** The manager's version of Weft, for messages. */
  version = "an unknown version";
  /** Fires when the session has lasted. */
  settled: Timer | undefined;
  /** The session has brought a mesh. The node confirms only such a mesh. */
  hasMesh = false;
  readonly #client: RpcClient;
  readonly #stream: ClientDuplexStream<AgentFrame, ManagerFrame>;
  #isClosed = false;

  constructor(components: ManagerConnectionComponents, init: ManagerConnectionInit) {
    const { certificates, handler, access, clock, meters, log } = components;
    const { addr, hello, failures, onFrame, onError, onEnd, onHeartbeat } = init;
    this.addr = addr;
    this.advertised = hello.advertiseAddr ?? "";
    this.startedAt = clock.monotonic();
    const client = new RpcClient({
      addr,
      credentials: memberCredentials(certificates.material),
      serverName: MANAGER_SERVER_NAME,
    });
    this.#client = client;
    this.#stream = client.duplex(Dispatcher.method.session);
    this.logs = new LogPublisher({ client, handler, log });
    this.relays = new TaskRelays({ addr, client, access, lasting: init.lastingRelays, log });
    this.pulse = new SessionPulse({
      clock,
      meters,
      onSilent: onEnd,
      sendHeartbeat: () => {
        this.send({ case: "heartbeat", value: { clockMs: BigInt(Math.round(clock.now())) } });
        onHeartbeat();
      },
    });
    this.pulse.start(failures);
    this.#stream.on("data", onFrame);
    this.#stream.on("error", (error) => onError(client.error(error)));
    this.#stream.on("end", () => onEnd("the manager ended the session"));
    this.send({ case: "hello", value: hello });
  }

  /** Sends a frame, unless the connection is closed. */
  send(kind: FrameKind): void {
    if (!this.#isClosed) this.#stream.write(create(AgentFrameSchema, { kind }));
  }

  close(): void {
    this.#isClosed = true;
    this.settled?.cancel();
    this.pulse.stop();
    this.logs.stop();
    this.relays.stop();
    // Cancelling raises an error that has no reader.
    this.#stream.removeAllListeners();
    this.#stream.on("error", () => {});
    this.#stream.cancel();
    this.#client.close();
  }
}
