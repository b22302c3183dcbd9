/** The daemon's client for the keeper's control socket. */

import type { IncomingMessage } from "node:http";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";
import * as v from "valibot";
import { type Json } from "../../base/data/decode.ts";
import { whole } from "../../base/data/every-field.ts";
import { errorOfCode, SystemError, UnavailableError, type WeftError } from "../../base/errors.ts";
import { request as httpRequest } from "../../base/net/node-http.ts";
import type { PluginRecords } from "../../shared/plugins/network-plugin.ts";
import type { NameSetChange } from "./dns/name-sets.ts";
import { decodeHeldAddresses } from "./held-file.ts";
import { BODY_BYTES_MAX } from "./http-body.ts";
import { decode, list, object, optionalText, parseObject, text } from "./json-fields.ts";
import { ENDPOINT_FIELDS, PORT_FIELDS } from "./keeper-state.ts";
import type {
  HeldAddress,
  KeeperClient,
  KeeperEvent,
  KeeperStatus,
  PortRequest,
  PortResult,
  TaskSignal,
} from "./protocol.ts";
import { KEEPER_SOCKET } from "./protocol.ts";
import { decodeSignals } from "./signal-log.ts";

/** The keeper answers in milliseconds. A call that takes this long fails. */
const CALL_TIMEOUT_MS = 10_000;

/** A new process has to start within this time. */
const HANDOVER_TIMEOUT_MS = 45_000;

/** Interval between checks whether a stopping keeper has exited. */
const STOP_POLL_MS = 10;

export interface KeeperClientInit {
  readonly socketPath?: string;
  /** The Docker Engine's socket, which `followSignals` needs. */
  readonly engineSocket?: string | undefined;
}

interface Call {
  readonly method: "GET" | "PUT" | "POST";
  readonly path: string;
  readonly body?: unknown;
  readonly signal?: AbortSignal | undefined;
}

/** Each call uses a new connection, so a replaced keeper leaves no stale one. */
export class HTTPKeeperClient implements KeeperClient {
  readonly #socketPath: string;
  readonly #engineSocket: string | undefined;

  constructor(init: KeeperClientInit = {}) {
    this.#socketPath = init.socketPath ?? KEEPER_SOCKET;
    this.#engineSocket = init.engineSocket;
  }

  async status(): Promise<KeeperStatus> {
    return decodeStatus(await this.#call({ method: "GET", path: "/status" }));
  }

  async reservePorts(ports: readonly PortRequest[]): Promise<readonly PortResult[]> {
    const answer = await this.#call({ method: "PUT", path: "/ports", body: { ports } });
    return decode(portResults, answer["ports"], "ports");
  }

  async changeNames(change: NameSetChange): Promise<void> {
    await this.#call({ method: "PUT", path: "/names", body: change });
  }

  async keepNames(sets: readonly string[]): Promise<void> {
    await this.#call({ method: "PUT", path: "/name-sets", body: { sets } });
  }

  async restore(records: PluginRecords): Promise<void> {
    await this.#call({ method: "POST", path: "/records", body: records });
  }

  async confirmEndpoints(endpointIDs: readonly string[]): Promise<void> {
    await this.#call({ method: "PUT", path: "/applied-endpoints", body: { endpointIDs } });
  }

  async expectStop(sandboxKey: string): Promise<void> {
    await this.#call({ method: "POST", path: "/expected-stop", body: { sandboxKey } });
  }

  async followSignals(): Promise<readonly TaskSignal[]> {
    const body = { engineSocket: this.#engineSocket };
    return decodeSignals(await this.#call({ method: "POST", path: "/signals", body }));
  }

  async answerProbes(address: string | undefined): Promise<void> {
    await this.#call({ method: "PUT", path: "/probes", body: { address } });
  }

  async holdAddresses(addresses: readonly HeldAddress[]): Promise<void> {
    await this.#call({ method: "PUT", path: "/addresses", body: { addresses } });
  }

  async heldAddresses(): Promise<readonly HeldAddress[]> {
    return decodeHeldAddresses(await this.#call({ method: "GET", path: "/addresses" }));
  }

  /** Asks the keeper to hand over to a new one started with this command. Resolves when that one is up. */
  async handOver(command: readonly string[]): Promise<void> {
    await this.#call({ method: "POST", path: "/handover", body: { command } }, HANDOVER_TIMEOUT_MS);
  }

  async stop(): Promise<void> {
    await this.#call({ method: "POST", path: "/stop" });
    const deadline = performance.now() + CALL_TIMEOUT_MS;
    while (await this.#answers()) {
      if (performance.now() > deadline) throw new SystemError("the keeper does not exit");
      await pause(STOP_POLL_MS);
    }
  }

  async *events(signal: AbortSignal): AsyncGenerator<KeeperEvent> {
    if (signal.aborted) return;
    try {
      const stream = await this.#open({ method: "GET", path: "/events", signal });
      for await (const line of createInterface({ input: stream, crlfDelay: Infinity })) {
        yield decodeEvent(parseObject(line, "an event"));
      }
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }

  async #answers(): Promise<boolean> {
    try {
      await this.status();
      return true;
    } catch (error) {
      if (error instanceof UnavailableError) return false;
      throw error;
    }
  }

  async #call(call: Call, timeoutMs = CALL_TIMEOUT_MS): Promise<Json> {
    const signal = AbortSignal.timeout(timeoutMs);
    const response = await this.#open({ ...call, signal });
    return parseObject(await textOf(response), "the keeper's answer");
  }

  /** Resolves with a successful response, and rejects otherwise. */
  async #open({ method, path, body, signal }: Call): Promise<IncomingMessage> {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const request = httpRequest({
        socketPath: this.#socketPath,
        method,
        path,
        agent: false,
        signal,
      });
      request.on("response", resolve);
      request.on("error", (cause) => {
        const text = `the keeper at ${this.#socketPath} does not answer: ${cause.message}`;
        reject(new UnavailableError(text, { cause }));
      });
      request.end(body === undefined ? undefined : JSON.stringify(body));
    });
    if (response.statusCode === 200) return response;
    throw refusal(await textOf(response));
  }
}

async function textOf(response: IncomingMessage): Promise<string> {
  let text = "";
  response.setEncoding("utf8");
  for await (const chunk of response as AsyncIterable<string>) {
    text += chunk;
    if (text.length > BODY_BYTES_MAX) throw new SystemError("the keeper's answer is too long");
  }
  return text;
}

const portResults = list(
  v.union(
    [
      object({ ...PORT_FIELDS, state: v.literal("held") }),
      object({ ...PORT_FIELDS, state: v.literal("busy"), reason: text }),
    ],
    "is not a held or busy port",
  ),
);
const endpoints = list(object(ENDPOINT_FIELDS));
const keeperStatus = object({
  version: text,
  pid: v.number("is not a number"),
  networkNamespace: text,
  dataDir: text,
  ports: portResults,
  endpoints,
});
const keeperError = object({ code: optionalText, message: text });

function refusal(answer: string): WeftError {
  const { code = "", message } = decode(keeperError, parseObject(answer, "the keeper's answer"));
  return errorOfCode(code, message);
}

function decodeStatus(answer: Json): KeeperStatus {
  return whole<KeeperStatus>()(decode(keeperStatus, answer));
}

function decodeEvent(event: Json): KeeperEvent {
  const { kind } = event;
  if (kind === "ports") return { kind, ports: decode(portResults, event[kind], kind) };
  if (kind === "endpoints") return { kind, endpoints: decode(endpoints, event[kind], kind) };
  throw new SystemError(`the keeper sent an event of kind ${String(kind)}`);
}
