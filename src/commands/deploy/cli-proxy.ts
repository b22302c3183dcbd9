/** A socket between `docker stack deploy` and the daemon. It holds back the CLI's writes, and so learns them. */
import { once } from "node:events";
import type { IncomingMessage, Server, ServerResponse } from "node:http";
import { buffer, json } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { type Json, listOf, recordOf, stringOf } from "../../base/data/decode.ts";
import { InvalidParameterError, messageOf } from "../../base/errors.ts";
import { newID } from "../../base/ids.ts";
import { createServer } from "../../base/net/node-http.ts";
import { isBuildName } from "../../shared/cluster/build-names.ts";
import { fullNameOf } from "../../shared/cluster/image-names.ts";
import { sendToDaemon } from "./daemon-socket.ts";
import { LOGIN_HEADER, type LookupAnswer, type RegistryLookups } from "./registry-lookups.ts";

/** The bodies of the creations and updates, by the first part of their path. */
export interface Writes extends Readonly<Record<Kind, Json[]>> {
  /** By the service's name, the registry login that its image needs. It is empty for an image that needs none. */
  readonly logins: Record<string, string>;
  /** Why a service may lack the login that it needs. */
  readonly loginWarning?: string;
}

type Kind = "networks" | "secrets" | "configs" | "services";

export interface CliProxyInit {
  readonly socketPath: string;
  readonly daemonSocketPath: string;
  readonly lookups: RegistryLookups;
  /** Gets the writes instead of the daemon. */
  readonly heldBack: Writes;
}

/** By the image's full name, the login with which its registry has answered. It is empty if the registry has asked for none. */
type Logins = Map<string, string>;

const PATH = /^(?:\/v[\d.]+)?\/(networks|secrets|configs|services)(\/[^?]*)?(?:\?|$)/;
const LOOKUP = /^(?:\/v[\d.]+)?\/distribution\/([^?]+)\/json(?:\?|$)/;
const JSON_TYPE = { "Content-Type": "application/json" };
const CREDENTIALS = ["password", "auth", "identitytoken", "registrytoken"];
/** A login can be a long token. The daemon has the same limit. */
const HEADER_BYTES_MAX = 1024 * 1024;

export async function startCliProxy(init: CliProxyInit): Promise<Server> {
  const logins: Logins = new Map();
  const server = createServer(
    { maxHeaderSize: HEADER_BYTES_MAX, keepAliveTimeout: 0 },
    (incoming, response) => {
      answer(init, logins, incoming, response).catch((error: unknown) => {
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
  logins: Logins,
  incoming: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { method = "", url = "", headers } = incoming;
  const body = await buffer(incoming);
  const [, name, rest] = PATH.exec(url) ?? [];
  const kind = name as Kind | undefined;
  const held = kind && init.heldBack[kind];
  if (method !== "GET" && method !== "HEAD") {
    if (held === undefined || method !== "POST")
      throw new InvalidParameterError(`a check cannot try ${method} ${url}`);
    const written = recordOf(JSON.parse(body.toString()));
    held.push(written);
    const login = kind === "services" ? loginOf(written, logins) : undefined;
    if (login !== undefined) init.heldBack.logins[String(written["Name"])] = login;
    const id = newID<string>();
    return reply(response, rest === "/create" ? 201 : 200, { ID: id, Id: id });
  }
  // The CLI skips a network that exists, and the plan has to compare it with the file.
  if (kind === "networks" && rest === undefined) return reply(response, 200, []);
  const image = LOOKUP.exec(url)?.[1];
  if (image !== undefined) {
    const login = String(headers[LOGIN_HEADER] ?? "");
    const found = await lookUp(init, logins, decodeURIComponent(image), login);
    return void response.writeHead(found.status, JSON_TYPE).end(found.body);
  }
  const passed = await sendToDaemon(
    { socketPath: init.daemonSocketPath, method, path: url, headers },
    body,
  );
  const isPayloadList = (kind === "secrets" || kind === "configs") && rest === undefined;
  if (held !== undefined && isPayloadList && passed.statusCode === 200) {
    // The CLI looks for the IDs of those that it has just created.
    const made = held.map(({ Name }) => ({ ID: newID<string>(), Spec: { Name } }));
    return reply(response, 200, [...listOf(await json(passed)), ...made]);
  }
  await pipeline(passed, response.writeHead(passed.statusCode ?? 500, passed.headers));
}

/** Asks without the login first. A personal token can often write too, and each node with a task would get it. */
async function lookUp(
  { lookups }: CliProxyInit,
  logins: Logins,
  image: string,
  login: string,
): Promise<LookupAnswer> {
  const anonymous = await lookups.ask(image);
  const used = anonymous.status === 200 || !hasCredentials(login) ? "" : login;
  const found = await lookups.ask(image, used);
  if (found.status === 200) logins.set(fullNameOf(image), used);
  return found;
}

/** Undefined if the registry has not answered. The service then keeps its login, which may be a colleague's. */
function loginOf({ Labels }: Json, logins: Logins): string | undefined {
  // The spec's own image has the digest by now.
  const image = stringOf(recordOf(Labels)["com.docker.stack.image"]) ?? "";
  if (isBuildName(image)) return "";
  return logins.get(fullNameOf(image));
}

function hasCredentials(login: string): boolean {
  try {
    const fields = recordOf(JSON.parse(Buffer.from(login, "base64url").toString()));
    return CREDENTIALS.some((key) => Boolean(fields[key]));
  } catch {
    return false;
  }
}

function reply(response: ServerResponse, status: number, body: unknown): void {
  response.writeHead(status, JSON_TYPE).end(JSON.stringify(body));
}
