/** Logs who has changed what, on the node that the client has called. No line has a value from a request's body. */
import { readFileSync } from "node:fs";
import type { IncomingMessage, RequestListener, Server } from "node:http";
import type { Socket } from "node:net";
import { unescape as unescapePath } from "node:querystring";
import type { Clock } from "../../../base/clock.ts";
import { defined } from "../../../base/data/defined.ts";
import type { LogFields, Logger } from "../../../base/logger.ts";
import { peerOf } from "../../../kernel/system/peer-credentials.ts";
import { clientOf } from "../relay/exec-record.ts";
import { clientSocketOf } from "../request/client-socket.ts";
import { unversioned } from "../server/router.ts";
import { changeOf } from "./changed-object.ts";

/** These answers have the join tokens or the cluster's keys. */
const KEY_PATHS = ["/swarm", "/swarm/unlockkey", "/weft/backup"];
/** Portainer polls `/swarm`. A client's same read has one line in this time. */
const REPEAT_MS = 10 * 60_000;
/** Frequent POST requests that only continue an operation. */
const CONTINUATION =
  /^POST \/((containers|exec)\/[^/]+\/(resize|wait)|weft\/volumes\/moves\/\w+|weft\/runs\/\w+\/\w+)$/;
/** A POST request that changes nothing. */
const PLAN = /^\/weft\/stacks\/[^/]+(\/rollback)?\/plan$/;
/** The parameters that name an object or an action. Others, such as a build's arguments, can hold passwords. */
const LOGGED_PARAMETER =
  /^(name|service|node|volume|address|force|rollback|rotate\w+)=(?!false$|none$)/;
/** The login UID of a process that no login has started. */
const NO_LOGIN = "4294967295";

type Request = Pick<IncomingMessage, "method" | "url" | "socket">;

export function logChanges(server: Server, log: Logger, clock: Clock): void {
  const isRepeated = repeatCheck(clock);
  const onRequest: RequestListener = (request, response) => {
    const { path } = targetOf(request);
    const isRead = request.method === "GET" || request.method === "HEAD" || PLAN.test(path);
    if (isRead ? !KEY_PATHS.includes(path) : CONTINUATION.test(`${request.method} ${path}`)) return;
    // The client's process may have ended when the answer is complete.
    const fields = describe(request);
    response.once("close", () => {
      const status = response.headersSent ? response.statusCode : "unknown";
      if (isRead && isRepeated(JSON.stringify([fields, status]))) return;
      log.info(isRead ? "read of keys" : "change", { ...fields, status, ...changeOf(response) });
    });
  };
  server.prependListener("request", onRequest).prependListener("checkContinue", onRequest);
  server.prependListener("upgrade", (request) => log.info("stream", describe(request)));
  // A build makes hundreds of calls to the same few methods.
  server.on("grpc", (call: Request) => {
    const fields = describe(call);
    if (!isRepeated(JSON.stringify(fields))) log.info("stream", fields);
  });
}

function repeatCheck(clock: Clock): (line: string) => boolean {
  const times = new Map<string, number>();
  return (line) => {
    for (const [old, time] of times) if (clock.monotonic() - time > REPEAT_MS) times.delete(old);
    if (times.has(line)) return true;
    times.set(line, clock.monotonic());
    return false;
  };
}

function describe(request: Request): LogFields {
  const { method } = request;
  const socket = clientSocketOf(request);
  const { path, query } = targetOf(request);
  const parameters = query.split("&").filter((parameter) => LOGGED_PARAMETER.test(parameter));
  return {
    client: clientOf(socket),
    ...processOf(socket),
    request: [method, path, ...parameters].join(" "),
  };
}

function targetOf({ url = "/" }: Request): {
  readonly path: string;
  readonly query: string;
} {
  const [path = "", query = ""] = unversioned(url).path.split("?", 2);
  return { path: unescapePath(path), query };
}

/** A local client's program, and the user who has logged in. `sudo` and `su` keep the login UID. */
function processOf(socket: Socket): LogFields {
  const directory = `/proc/${peerOf(socket)?.pid ?? 0}`;
  const uid = read(`${directory}/loginuid`) ?? NO_LOGIN;
  return defined({
    program: read(`${directory}/comm`),
    login: uid === NO_LOGIN ? undefined : userName(uid),
  });
}

/** The number stands for a user from a directory service. */
function userName(uid: string): string {
  const users = (read("/etc/passwd") ?? "").split("\n").map((line) => line.split(":"));
  return users.find((user) => user[2] === uid)?.[0] ?? uid;
}

function read(path: string): string | undefined {
  try {
    return readFileSync(path, "utf8").trim();
  } catch {
    return undefined;
  }
}
