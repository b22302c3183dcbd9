/** The keeper's server for the daemon: HTTP with JSON on a unix socket. protocol.ts describes the calls. */

import type { IncomingMessage, Server, ServerResponse } from "node:http";
import { isIPv4 } from "node:net";
import { type Json } from "../../base/data/decode.ts";
import { InvalidParameterError, NotFoundError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { statusOf } from "../../base/net/http-status.ts";
import { createServer } from "../../base/net/node-http.ts";
import type { PluginRecords } from "../../shared/plugins/network-plugin.ts";
import type { AddressHolder } from "./address-holder.ts";
import { decodeNameSetChange, type NameSetChange, nameSetID } from "./dns/name-sets.ts";
import { decodeHeldAddresses } from "./held-file.ts";
import { errorBody, readBody, sendJSON } from "./http-body.ts";
import {
  anyText,
  decode,
  list,
  object,
  parseObject,
  text,
  textThatIs,
  unlessEmpty,
} from "./json-fields.ts";
import { decodePorts } from "./keeper-state.ts";
import type { AppliedEndpoints } from "./plugin/applied-endpoints.ts";
import { decodeRecords } from "./plugin/restore.ts";
import { type ProbeListener } from "./probe-listener.ts";
import type { KeeperEvent, KeeperStatus, PortRequest, PortResult } from "./protocol.ts";
import type { SignalLog } from "./signal-log.ts";

/**
 * A reader with more unread bytes than this is disconnected, and gets the whole state when it reconnects. All
 * ports of a host take less, and each change sends all of them.
 */
const EVENTS_BYTES_MAX = 16 * 1024 * 1024;

export interface ControlServerComponents {
  readonly log: Logger;
  readonly status: () => KeeperStatus;
  readonly reservePorts: (ports: readonly PortRequest[]) => Promise<readonly PortResult[]>;
  /** Both resolve when containers and load balancers get the new answers. */
  readonly changeNames: (change: NameSetChange) => Promise<void>;
  readonly keepNames: (sets: readonly string[]) => Promise<void>;
  readonly restore: (records: PluginRecords) => Promise<void>;
  readonly expectStop: (sandboxKey: string) => void;
  readonly applied: Pick<AppliedEndpoints, "confirm" | "noteDaemon">;
  readonly probes: Pick<ProbeListener, "listenAt">;
  readonly signals: Pick<SignalLog, "follow">;
  readonly addresses: Pick<AddressHolder, "held" | "hold">;
  /** Resolves when another keeper, started with this command, has taken over. */
  readonly handOver: (command: readonly string[]) => Promise<void>;
  /** Sends the answer first, then stops the keeper. */
  readonly stop: () => void;
}

const probes = object({ address: unlessEmpty(textThatIs("an IPv4 address", isIPv4)) });

type Handler = (body: Json, response: ServerResponse) => Promise<void> | void;

export class ControlServer {
  readonly server: Server;
  readonly #components: ControlServerComponents;
  readonly #readers = new Set<ServerResponse>();
  readonly #handlers: Readonly<Record<string, Handler>> = {
    "GET /status": (_body, response) => sendJSON(response, 200, this.#components.status()),
    "PUT /ports": async (body, response) => {
      sendJSON(response, 200, { ports: await this.#components.reservePorts(decodePorts(body)) });
    },
    "PUT /names": async (body, response) => {
      await this.#components.changeNames(decodeNameSetChange(body));
      sendJSON(response, 200, {});
    },
    "PUT /name-sets": async (body, response) => {
      await this.#components.keepNames(decode(list(anyText), body["sets"], "sets").map(nameSetID));
      sendJSON(response, 200, {});
    },
    "POST /records": async (body, response) => {
      await this.#components.restore(decodeRecords(body));
      sendJSON(response, 200, {});
    },
    "PUT /applied-endpoints": (body, response) => {
      this.#components.applied.confirm(decode(list(text), body["endpointIDs"], "endpointIDs"));
      sendJSON(response, 200, {});
    },
    "POST /expected-stop": (body, response) => {
      this.#components.expectStop(decode(text, body["sandboxKey"], "sandboxKey"));
      sendJSON(response, 200, {});
    },
    "PUT /probes": async (body, response) => {
      await this.#components.probes.listenAt(decode(probes, body).address);
      sendJSON(response, 200, {});
    },
    "POST /signals": async (body, response) => {
      const signals = await this.#components.signals.follow(
        decode(text, body["engineSocket"], "engineSocket"),
      );
      sendJSON(response, 200, { signals });
    },
    "GET /addresses": (_body, response) =>
      sendJSON(response, 200, { addresses: this.#components.addresses.held }),
    "PUT /addresses": async (body, response) => {
      await this.#components.addresses.hold(decodeHeldAddresses(body));
      sendJSON(response, 200, {});
    },
    "GET /events": (_body, response) => this.#startEvents(response),
    "POST /handover": async (body, response) => {
      await this.#components.handOver(decodeCommand(body));
      response.on("finish", () => this.#components.stop());
      sendJSON(response, 200, {});
    },
    "POST /stop": (_body, response) => {
      response.on("finish", () => this.#components.stop());
      sendJSON(response, 200, {});
    },
  };

  constructor(components: ControlServerComponents) {
    this.#components = components;
    this.server = createServer((request, response) => void this.#serve(request, response));
    this.server.keepAliveTimeout = 0;
  }

  /** Sends an event to all readers. */
  publish(event: KeeperEvent): void {
    const line = lineOf(event);
    for (const reader of this.#readers) {
      if (reader.writableLength + line.length > EVENTS_BYTES_MAX) reader.destroy();
      else reader.write(line);
    }
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const route = `${request.method} ${request.url}`;
    try {
      const handler = Object.hasOwn(this.#handlers, route) ? this.#handlers[route] : undefined;
      if (handler === undefined) throw new NotFoundError(`the keeper has no ${route}`);
      await handler(parseObject(await readBody(request), "the request"), response);
    } catch (error) {
      this.#components.log.warn("refused a call from the daemon", { route, error });
      // A partial answer cannot be replaced, and a second header would throw.
      if (response.headersSent) response.destroy();
      else sendJSON(response, statusOf(error), errorBody(error));
    }
  }

  #startEvents(response: ServerResponse): void {
    const { status, applied } = this.#components;
    const { ports, endpoints } = status();
    response.writeHead(200, { "Content-Type": "application/jsonl" });
    response.write(lineOf({ kind: "ports", ports }) + lineOf({ kind: "endpoints", endpoints }));
    this.#readers.add(response);
    applied.noteDaemon(true);
    response.on("close", () => {
      this.#readers.delete(response);
      applied.noteDaemon(this.#readers.size > 0);
    });
  }
}

/** No command of Weft has more arguments. */
const ARGUMENTS_MAX = 64;

function decodeCommand(body: Json): readonly string[] {
  const command = decode(list(anyText), body["command"], "command");
  if (command.length === 0 || command.length > ARGUMENTS_MAX) {
    throw new InvalidParameterError("command is empty or too long");
  }
  return command;
}

function lineOf(event: KeeperEvent): string {
  return `${JSON.stringify(event)}\n`;
}
