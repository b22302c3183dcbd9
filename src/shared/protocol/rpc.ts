/**
 * Connects the descriptors of protobuf-es with grpc-js: service definitions for the server, a typed client for the nodes,
 * and the translation of errors.
 */

import type { DescMethod, DescService, MessageShape } from "@bufbuild/protobuf";
import {
  ChannelCredentials,
  type ChannelOptions,
  Client,
  type ClientDuplexStream,
  type ClientWritableStream,
  Metadata,
  type MethodDefinition,
  type ServiceDefinition,
  type ServiceError,
  status,
} from "@grpc/grpc-js";
import { defined } from "../../base/data/defined.ts";
import { messageWithPlace } from "../../base/error-place.ts";
import {
  ConflictError,
  ForbiddenError,
  InvalidParameterError,
  messageOf,
  NotFoundError,
  NotImplementedError,
  SystemError,
  UnauthorizedError,
  UnavailableError,
  WeftError,
} from "../../base/errors.ts";
import { deserializer, requestDeserializer, serializer } from "./message-codec.ts";

/** A larger message ends the call. Weft's own messages are far smaller, so its sender is broken or hostile. */
export const MESSAGE_BYTES_MAX = 16 * 1024 * 1024;
/** Sets are split into frames of about this size, so that heartbeats never wait long behind one. */
export const FRAME_BYTES_MAX = 1024 * 1024;
/** A single item that is larger cannot be sent: with the rest of its frame it might exceed MESSAGE_BYTES_MAX. */
export const ITEM_BYTES_MAX = MESSAGE_BYTES_MAX - 2 * FRAME_BYTES_MAX;

type Input<M extends DescMethod> = MessageShape<M["input"]>;
type Output<M extends DescMethod> = MessageShape<M["output"]>;

export function serviceDefinition(service: DescService): ServiceDefinition {
  return Object.fromEntries(
    service.methods.map((method) => [method.localName, methodDefinition(method)]),
  );
}

export interface RpcClientInit {
  /** As "192.168.99.100:2377". */
  readonly addr: string;
  readonly credentials: ChannelCredentials;
  /** The name in the server's certificate. */
  readonly serverName: string;
  /** The largest accepted message. MESSAGE_BYTES_MAX when absent. */
  readonly receiveBytesMax?: number;
  /** The pause between attempts to connect, during which calls fail. Without it the pause grows from 1 s to 2 min. */
  readonly reconnectMs?: number;
  /** The interval of pings during calls. The connection ends if an answer takes as long. No pings when absent. */
  readonly pingMs?: number;
}

/** One connection to one server. */
export class RpcClient {
  readonly #addr: string;
  readonly #client: Client;

  constructor(init: RpcClientInit) {
    const options: ChannelOptions = {
      "grpc.ssl_target_name_override": init.serverName,
      "grpc.default_authority": init.serverName,
      "grpc.max_receive_message_length": init.receiveBytesMax ?? MESSAGE_BYTES_MAX,
      // Shared subchannels would outlive a renewed certificate, and pass one caller's backoff to the next.
      "grpc.use_local_subchannel_pool": 1,
      "grpc.enable_retries": 0,
      "grpc.service_config_disable_resolution": 1,
      "grpc.enable_http_proxy": 0,
      ...defined({
        "grpc.initial_reconnect_backoff_ms": init.reconnectMs,
        "grpc.max_reconnect_backoff_ms": init.reconnectMs,
        "grpc.keepalive_time_ms": init.pingMs,
        "grpc.keepalive_timeout_ms": init.pingMs,
      }),
    };
    this.#addr = init.addr;
    this.#client = new Client(init.addr, init.credentials, options);
  }

  unary<M extends DescMethod>(
    method: M,
    request: Input<M>,
    init: { readonly deadlineMs: number; readonly signal?: AbortSignal | undefined },
  ): Promise<Output<M>> {
    const { path, requestSerialize, responseDeserialize } = methodDefinition(method);
    return new Promise((resolve, reject) => {
      const deadline = Date.now() + init.deadlineMs;
      const call = this.#client.makeUnaryRequest<Input<M>, Output<M>>(
        path,
        requestSerialize,
        responseDeserialize,
        request,
        new Metadata(),
        { deadline },
        (error, response) => {
          init.signal?.removeEventListener("abort", cancel);
          if (error !== null) reject(this.error(error));
          else if (response !== undefined) resolve(response);
        },
      );
      const cancel = () => call.cancel();
      init.signal?.addEventListener("abort", cancel, { once: true });
    });
  }

  duplex<M extends DescMethod>(method: M): ClientDuplexStream<Input<M>, Output<M>> {
    const { path, requestSerialize, responseDeserialize } = methodDefinition(method);
    return this.#client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize);
  }

  writable<M extends DescMethod>(
    method: M,
    onEnd: (error: Error | undefined) => void,
  ): ClientWritableStream<Input<M>> {
    const { path, requestSerialize, responseDeserialize } = methodDefinition(method);
    return this.#client.makeClientStreamRequest(
      path,
      requestSerialize,
      responseDeserialize,
      new Metadata(),
      (error: ServiceError | null) => onEnd(error === null ? undefined : this.error(error)),
    );
  }

  /** The call's error in Weft's classes, with Docker's text. */
  error(error: unknown): WeftError {
    return fromGrpcError(error, this.#addr);
  }

  close(): void {
    this.#client.close();
  }
}

/**
 * The server's answer to an error. Docker's text travels in a header. A text that was cut within a character is repaired,
 * because grpc-js throws an uncaught error for it.
 */
export function toGrpcError(error: unknown): Partial<ServiceError> & { code: status } {
  const code = error instanceof WeftError ? STATUS_OF_CODE[error.code] : status.INTERNAL;
  return { code, details: messageWithPlace(error).toWellFormed() };
}

const STATUS_OF_CODE: Record<WeftError["code"], status> = {
  not_found: status.NOT_FOUND,
  invalid_parameter: status.INVALID_ARGUMENT,
  conflict: status.FAILED_PRECONDITION,
  unauthorized: status.UNAUTHENTICATED,
  forbidden: status.PERMISSION_DENIED,
  unavailable: status.UNAVAILABLE,
  not_implemented: status.UNIMPLEMENTED,
  system: status.INTERNAL,
};

const HANDSHAKE_FAILED = "authentication handshake failed: ";

/** Whether the connection failed because one side rejects the other's certificate. */
export function isTrustError({ code, message }: WeftError): boolean {
  return code === "unauthorized" || after(message, HANDSHAKE_FAILED).includes("certificate");
}

/**
 * The text after the first occurrence of `mark`, or "". The other side decides how long the text is, and an expression
 * such as /mark.*word/ would take quadratic time.
 */
function after(text: string, mark: string): string {
  const at = text.indexOf(mark);
  return at === -1 ? "" : text.slice(at + mark.length);
}

/** Docker's users see the names that Go prints. */
const GO_NAMES: Readonly<Record<number, string>> = {
  [status.CANCELLED]: "Canceled",
  [status.INVALID_ARGUMENT]: "InvalidArgument",
  [status.DEADLINE_EXCEEDED]: "DeadlineExceeded",
  [status.NOT_FOUND]: "NotFound",
  [status.ALREADY_EXISTS]: "AlreadyExists",
  [status.PERMISSION_DENIED]: "PermissionDenied",
  [status.RESOURCE_EXHAUSTED]: "ResourceExhausted",
  [status.FAILED_PRECONDITION]: "FailedPrecondition",
  [status.ABORTED]: "Aborted",
  [status.UNIMPLEMENTED]: "Unimplemented",
  [status.INTERNAL]: "Internal",
  [status.UNAVAILABLE]: "Unavailable",
  [status.UNAUTHENTICATED]: "Unauthenticated",
};

/** The host is up, and nothing listens on the port. */
export class RefusedConnectionError extends UnavailableError {}

function fromGrpcError(error: unknown, addr: string): WeftError {
  const { code, details } = error as Partial<ServiceError>;
  if (code === undefined) return new SystemError(messageOf(error), { cause: error });
  const text =
    code === status.UNAVAILABLE ? connectionText(details ?? "", addr) : (details ?? "unknown");
  const message = `rpc error: code = ${GO_NAMES[code] ?? "Unknown"} desc = ${text}`;
  const isRefused = code === status.UNAVAILABLE && dialErrorOf(details ?? "") === "ECONNREFUSED";
  const make = isRefused ? RefusedConnectionError : (ERROR_OF_STATUS[code] ?? SystemError);
  return new make(message, { cause: error });
}

type ErrorClass = new (message: string, options?: ErrorOptions) => WeftError;

/** Errors that a caller can handle. All others are faults of the server. */
const ERROR_OF_STATUS: Readonly<Record<number, ErrorClass>> = {
  [status.UNAVAILABLE]: UnavailableError,
  [status.DEADLINE_EXCEEDED]: UnavailableError,
  [status.CANCELLED]: UnavailableError,
  [status.INVALID_ARGUMENT]: InvalidParameterError,
  [status.NOT_FOUND]: NotFoundError,
  [status.FAILED_PRECONDITION]: ConflictError,
  [status.UNAUTHENTICATED]: UnauthorizedError,
  [status.PERMISSION_DENIED]: ForbiddenError,
  [status.UNIMPLEMENTED]: NotImplementedError,
};

const SYSCALL_TEXTS: Readonly<Record<string, string>> = {
  ECONNREFUSED: "connect: connection refused",
  EHOSTUNREACH: "connect: no route to host",
  ENETUNREACH: "connect: network is unreachable",
  ETIMEDOUT: "i/o timeout",
};

/** The system's error code of a failed connection, from the text of grpc-js. */
function dialErrorOf(details: string): string | undefined {
  return /connect (E[A-Z]+)/.exec(after(details, "Last error:"))?.[1];
}

/** The text of a failed connection in Docker's form (as in 20.10). */
function connectionText(details: string, addr: string): string {
  const dial = dialErrorOf(details);
  if (dial !== undefined) {
    const why = SYSCALL_TEXTS[dial] ?? `connect: ${dial}`;
    return `connection error: desc = "transport: Error while dialing dial tcp ${addr}: ${why}"`;
  }
  // grpc-js may append the time, which would make each message different.
  const [, account = ""] = details.split("Last error: ", 2);
  const [last = "", ...notes] = account.split("Resolution note", 2);
  const handshake = last.trimEnd().replace(/(?: \(\d{4}-[^()]*\))?\.?$/, "");
  if (notes.length > 0 && handshake !== "null") {
    return `connection error: desc = "transport: ${HANDSHAKE_FAILED}${handshake}"`;
  }
  return details;
}

function methodDefinition<M extends DescMethod>(method: M): MethodDefinition<Input<M>, Output<M>> {
  const kind = method.methodKind;
  return {
    path: `/${method.parent.typeName}/${method.name}`,
    requestStream: kind === "client_streaming" || kind === "bidi_streaming",
    responseStream: kind === "server_streaming" || kind === "bidi_streaming",
    requestSerialize: serializer<Input<M>>(method.input),
    requestDeserialize: requestDeserializer<Input<M>>(method.input),
    responseSerialize: serializer<Output<M>>(method.output),
    responseDeserialize: deserializer<Output<M>>(method.output),
  };
}
