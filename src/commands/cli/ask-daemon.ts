/** Calls a daemon's API. */

import type { IncomingMessage, RequestOptions } from "node:http";
import type { Duplex } from "node:stream";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { recordOf, stringOf } from "../../base/data/decode.ts";
import { NotFoundError, UnavailableError } from "../../base/errors.ts";
import { withoutRpcWords } from "../../base/text/rpc-words.ts";
import { WARNING_HEADER } from "../../shared/cluster/nodes/manager-warning.ts";
import { type DaemonLink, send, upgrade } from "./connection/daemon-request.ts";
import { environmentFor } from "./connection/docker-cli.ts";
import { findDaemon } from "./connection/find-daemon.ts";
import { UsageError } from "./usage-error.ts";
import { warnOnce } from "./warn-once.ts";

const TIMEOUT_MS = 10_000;
/**
 * The time after which a patient question fails. That outlasts a restart, an election, and the pause after a failed SSH
 * login.
 */
const SILENCE_MS_MAX = 60_000;
const REPEAT_MS = 500;
/** A daemon's answer to a path that it does not have, in Docker's words. */
const NO_ROUTE = "page not found";
const OLDER_DAEMON =
  "the daemon does not know this request. If 'weft nodes' shows an older version than 'weft version', upgrade the nodes";

/**
 * The link to the daemon, by the value of --host. A command chooses its daemon once, so all its requests reach the same
 * cluster.
 */
const links = new Map<string | undefined, Promise<DaemonLink>>();

interface AskOptions {
  /** The request's body. */
  readonly json?: unknown;
  readonly timeoutMs?: number;
}

/** Resolves with the decoded JSON of a successful answer; rejects with the daemon's error message. */
export async function askDaemon(
  host: string | undefined,
  path: string,
  method: "GET" | "POST" = "GET",
  { json, timeoutMs = TIMEOUT_MS }: AskOptions = {},
): Promise<unknown> {
  const link = await linkTo(host);
  const options: RequestOptions = { path, method, signal: AbortSignal.timeout(timeoutMs) };
  const answer = await send(link, options, json === undefined ? undefined : JSON.stringify(json));
  warnOnce(answer.headers[WARNING_HEADER.toLowerCase()]);
  const body = await text(await successful(answer)).catch((cause: unknown) => {
    throw new UnavailableError(`${link.name}: the daemon's answer has ended early`, { cause });
  });
  return body === "" ? undefined : (JSON.parse(body) as unknown);
}

/** A question of a command that runs for long. It is repeated while the daemon is away. */
export async function askPatiently(host: string | undefined, path: string): Promise<unknown> {
  const endMs = performance.now() + SILENCE_MS_MAX;
  await linkTo(host);
  for (;;) {
    try {
      return await askDaemon(host, path);
    } catch (error) {
      if (!(error instanceof UnavailableError) || performance.now() > endMs) throw error;
    }
    await sleep(REPEAT_MS);
  }
}

/** Resolves with a successful answer whose body is still to be read. It has no time limit but the signal. */
export async function streamFromDaemon(
  host: string | undefined,
  path: string,
  signal: AbortSignal,
): Promise<IncomingMessage> {
  return await successful(await send(await linkTo(host), { path, signal }));
}

/** Resolves with the connection of a POST that the daemon has upgraded. Each direction ends by itself. */
export async function upgradeAtDaemon(host: string | undefined, path: string): Promise<Duplex> {
  const { answer, connection } = await upgrade(await linkTo(host), path);
  if (connection === undefined) throw new UnavailableError(await refusalOf(answer));
  return connection;
}

/**
 * The environment for a child `docker`, which then reaches this command's daemon over the same SSH login. This process
 * relays the child's connections, so it must not block while the child runs.
 */
export async function dockerEnvironment(host: string | undefined): Promise<NodeJS.ProcessEnv> {
  return environmentFor(await linkTo(host));
}

/** The daemon as the user has chosen it, such as "the Docker context shop (ssh://root@n1)". */
export async function daemonName(host: string | undefined): Promise<string> {
  return (await linkTo(host)).name;
}

function linkTo(host: string | undefined): Promise<DaemonLink> {
  const link = links.get(host) ?? findDaemon(host);
  links.set(host, link);
  return link;
}

async function successful(answer: IncomingMessage): Promise<IncomingMessage> {
  const status = answer.statusCode;
  if (status === 200 || status === 204) return answer;
  const reason = await refusalOf(answer);
  if (status === 404) throw new NotFoundError(reason === NO_ROUTE ? OLDER_DAEMON : reason);
  throw status === 400 ? new UsageError(reason) : new UnavailableError(reason);
}

/** The message of an answer that is no success. */
export async function refusalOf(answer: IncomingMessage): Promise<string> {
  const body = await text(answer);
  const whole = `status ${answer.statusCode}: ${body.trim()}`;
  try {
    return withoutRpcWords(stringOf(recordOf(JSON.parse(body))["message"]) ?? whole);
  } catch {
    // A proxy in front of the daemon does not answer in JSON.
    return whole;
  }
}
