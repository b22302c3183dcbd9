/** The input and output of the API's handlers, which are independent of any HTTP framework. */

import type { IncomingMessage, ServerResponse } from "node:http";
import type { Clock } from "../../../base/clock.ts";
import { InvalidParameterError } from "../../../base/errors.ts";
import type { Logger } from "../../../base/logger.ts";
import type { Codec } from "../../../shared/cluster/objects/schema.ts";
import type { EngineProxy, ForwardOptions } from "../engine/engine-proxy.ts";
import type { ImageLookups } from "../engine/image-lookups.ts";
import type { ImagePorts } from "../engine/image-ports.ts";
import type { NetworkIdentities } from "../engine/network-identities.ts";
import type { ClusterEvents } from "../system/cluster-events.ts";
import { decodeText } from "../wire/parse-json.ts";
import type { NodeBackend, Prerequisite } from "./backend.ts";
import { readBody } from "./http.ts";

/** The parts that all handlers share. */
export interface ApiContext {
  readonly backend: NodeBackend;
  readonly engine: EngineProxy;
  readonly images: ImagePorts;
  readonly networkIdentities: NetworkIdentities;
  readonly lookups: ImageLookups;
  readonly events: ClusterEvents;
  readonly clock: Clock;
  readonly log: Logger;
}

/** A handler's result. `undefined`: the handler has written the answer itself. */
export type Answer = { readonly status: number; readonly body?: unknown } | undefined;

export type Handler = (call: ApiCall) => Promise<Answer> | Answer;

/** One request for one of Weft's paths. */
export interface ApiCall {
  readonly context: ApiContext;
  /** The path's variables, decoded. */
  readonly params: Readonly<Record<string, string>>;
  readonly query: URLSearchParams;
  /** Path and query as the client sent them, including the version. */
  readonly url: string;
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  /** Whether a worker has sent it to this manager. `server/worker-view.ts` limits the answer. */
  readonly isFromWorker?: boolean;
  /** Aborted when the client disconnects. */
  readonly signal: AbortSignal;
}

/** Returns a variable of the path. The route's pattern guarantees that it exists. */
export function param(call: ApiCall, name: string): string {
  return call.params[name] ?? "";
}

export function bodyOf(call: ApiCall): Promise<Buffer> {
  return readBody(call.request, call.response);
}

/** Decodes the request's body. Errors have Docker's text. */
export async function readRequest<T>(call: ApiCall, codec: Codec<T>): Promise<T> {
  return decodeText(codec, (await bodyOf(call)).toString("utf8"));
}

/** Adds a value to the request, for the leader's handler. */
export function attachValue<T>(
  { request }: ApiCall,
  header: string,
  codec: Codec<T>,
  value: T,
): void {
  request.headers[header] = encodeURIComponent(JSON.stringify(codec.encode(value)));
}

/** Decodes the value that `attachValue` has added, here or on another manager. */
export function attachedValue<T>({ request }: ApiCall, header: string, codec: Codec<T>): T {
  return decodeText(codec, decodeURIComponent(String(request.headers[header] ?? "")));
}

export interface PassOnOptions extends ForwardOptions {
  readonly url?: string;
}

/** Forwards the request to the local Engine, with another URL if `url` is set. */
export async function passOn(
  { context, request, response, url }: ApiCall,
  options: PassOnOptions = {},
): Promise<undefined> {
  await context.engine.forward(request, response, options.url ?? url, options);
}

/** Reads a flag as most of Docker's paths do: any value but "", "0", "no", "false" and "none" is true. */
export function boolParam(query: URLSearchParams, name: string): boolean {
  const value = (query.get(name) ?? "").trim().toLowerCase();
  return !["", "0", "no", "false", "none"].includes(value);
}

/** Reads a flag as Go's strconv.ParseBool does. A terse error omits the reason, as on some of Docker's paths. */
export function strictBoolParam(query: URLSearchParams, name: string, isTerse = false): boolean {
  const value = query.get(name) ?? "";
  if (["", "0", "f", "F", "FALSE", "false", "False"].includes(value)) return false;
  if (["1", "t", "T", "TRUE", "true", "True"].includes(value)) return true;
  const why = `: strconv.ParseBool: parsing ${JSON.stringify(value)}: invalid syntax`;
  throw new InvalidParameterError(`invalid value for ${name}: ${value}${isTerse ? "" : why}`);
}

/** The object version in a write request. `what` is part of the error, as in "invalid service version". */
export function versionParam(query: URLSearchParams, what: string): number {
  const text = query.get("version") ?? "";
  const version = Number(text);
  if (/^\d+$/.test(text) && Number.isSafeInteger(version)) return version;
  const reason = /^\d+$/.test(text) ? "value out of range" : "invalid syntax";
  throw new InvalidParameterError(
    `invalid ${what} version '${text}': strconv.ParseUint: parsing ${JSON.stringify(text)}: ${reason}`,
  );
}

export interface ApiRoute {
  readonly method: "GET" | "HEAD" | "POST" | "PUT" | "DELETE";
  /** The path without its version. `:name` is a variable, and `:name+` is a variable that may contain slashes. */
  readonly path: string;
  readonly owner: "weft" | "merged";
  /** One line for the documentation. */
  readonly does: string;
  /** Whether it changes only the cluster's state, which the leader does. */
  readonly isChange?: true;
  /** Whether a request that has reached no manager, or has lost its answer, is sent again for a few seconds. */
  readonly isSafeToRepeat?: true;
  readonly needs: Prerequisite;
  /** Prepares the request. It runs first, and only on the node that the client has called. It may add headers for the leader. */
  readonly prepare?: (call: ApiCall) => Promise<void>;
  readonly handle: Handler;
}
