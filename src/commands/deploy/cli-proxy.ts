/** A socket between `docker stack deploy` and the daemon. It can hold back the CLI's writes, and so learn them. */
import { once } from "node:events";
import type { IncomingHttpHeaders, IncomingMessage, Server, ServerResponse } from "node:http";
import { buffer, json } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { type Json, listOf, recordOf } from "../../base/data/decode.ts";
import { InvalidParameterError, messageOf, UnavailableError } from "../../base/errors.ts";
import { newID } from "../../base/ids.ts";
import { createServer, request } from "../../base/net/node-http.ts";

/** The bodies of the creations and updates, by the first part of their path. */
export type Writes = Readonly<Record<"networks" | "secrets" | "configs" | "services", Json[]>>;

export interface CliProxyInit {
  readonly socketPath: string;
  readonly daemonSocketPath: string;
  /** Gets the writes instead of the daemon. Without it, they pass. */
  readonly heldBack?: Writes | undefined;
  /** Whether the nodes may have to pull this service's image. */
  readonly needsLogin: (service: string) => boolean;
}

const PATH = /^(?:\/v[\d.]+)?\/(networks|secrets|configs|services)(\/[^?]*)?(?:\?|$)/;
const LOGIN_HEADER = "x-registry-auth";
const CREDENTIALS = ["password", "auth", "identitytoken", "registrytoken"];
/** A login can be a long token. The daemon has the same limit. */
const HEADER_BYTES_MAX = 1024 * 1024;

export async function startCliProxy(init: CliProxyInit): Promise<Server> {
  const server = createServer(
    { maxHeaderSize: HEADER_BYTES_MAX, keepAliveTimeout: 0 },
    (incoming, response) => {
      answer(init, incoming, response).catch((error: unknown) => {
        if (response.headersSent) response.destroy();
        else reply(response, 503, { message: messageOf(error) });
      });
    },
  );
  await once(server.listen(init.socketPath), "listening");
  return server;
}

async function answer(
  init: CliProxyInit,
  incoming: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { method = "", url = "" } = incoming;
  const body = await buffer(incoming);
  const [, name, rest] = PATH.exec(url) ?? [];
  const kind = name as keyof Writes | undefined;
  const written =
    kind !== undefined && method === "POST" ? recordOf(JSON.parse(body.toString())) : undefined;
  const held = kind && init.heldBack?.[kind];
  if (init.heldBack !== undefined && method !== "GET" && method !== "HEAD") {
    if (held === undefined || written === undefined)
      throw new InvalidParameterError(`a check cannot try ${method} ${url}`);
    held.push(written);
    const id = newID<string>();
    return reply(response, rest === "/create" ? 201 : 200, { ID: id, Id: id });
  }
  const { [LOGIN_HEADER]: login, ...others } = incoming.headers;
  // The CLI sends an empty login where the user has none. That would replace the one that a colleague has stored.
  const isSent =
    hasCredentials(login) && (written === undefined || init.needsLogin(String(written["Name"])));
  const passed = await pass(init, incoming, isSent ? incoming.headers : others, body);
  const isPayloadList = (kind === "secrets" || kind === "configs") && rest === undefined;
  if (held !== undefined && isPayloadList && passed.statusCode === 200) {
    // The CLI looks for the IDs of those that it has just created.
    const made = held.map(({ Name }) => ({ ID: newID<string>(), Spec: { Name } }));
    return reply(response, 200, [...listOf(await json(passed)), ...made]);
  }
  await pipeline(passed, response.writeHead(passed.statusCode ?? 500, passed.headers));
}

function pass(
  { daemonSocketPath: socketPath }: CliProxyInit,
  { method, url: path }: IncomingMessage,
  headers: IncomingHttpHeaders,
  body: Buffer,
): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    request({ socketPath, method, path, headers }, resolve)
      .on("error", (cause) =>
        reject(new UnavailableError(`the daemon did not answer: ${cause.message}`, { cause })),
      )
      .end(body);
  });
}

function hasCredentials(login: string | readonly string[] | undefined): boolean {
  try {
    const fields = recordOf(JSON.parse(Buffer.from(String(login), "base64url").toString()));
    return CREDENTIALS.some((key) => Boolean(fields[key]));
  } catch {
    return false;
  }
}

function reply(response: ServerResponse, status: number, body: unknown): void {
  response.writeHead(status, { "Content-Type": "application/json" }).end(JSON.stringify(body));
}
