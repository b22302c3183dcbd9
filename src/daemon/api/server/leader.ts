/**
 * Forwards requests that only the leader can answer, on managers that do not lead. A handler throws NotLeaderError
 * before it has changed anything. The whole request then goes to the leader.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import { pipeline } from "node:stream/promises";
import { delay } from "../../../base/clock.ts";
import { SystemError, UnavailableError } from "../../../base/errors.ts";
import { MajorityWait } from "../../../manager/etcd/majority-wait.ts";
import { WARNING_HEADER } from "../../../shared/cluster/nodes/manager-warning.ts";
import { NotLeaderError } from "../../../shared/cluster/not-leader.ts";
import { jsonOf } from "../engine/engine-proxy.ts";
import type { Answer, ApiCall, ApiRoute } from "../request/call.ts";
import { readBody, sendError } from "../request/http.ts";
import { warnIfOutdated } from "./outdated.ts";

/** The header of requests from another manager. */
const FORWARDED_HEADER = "x-weft-forwarded";
/** The header of the leader's answers with the store's revision, for which the other manager waits. */
const REVISION_HEADER = "x-weft-revision";
/** The header of answers from a manager that does not lead. It has changed nothing. */
const NOT_LEADER_HEADER = "x-weft-not-leader";
/** The pause after the first refusal. It doubles up to RETRY_MS_MAX. In a planned change, the next leader is ready. */
const RETRY_MS = 5;
const RETRY_MS_MAX = 50;
/** The interval of the interim answers to a forwarded request. */
const PROCESSING_MS = 200;
/** Headers that belong to one connection, or that Node.js sets. */
const HOP_HEADERS = ["connection", "keep-alive", "transfer-encoding", "expect", "upgrade", "host"];

/** Handles the request here, or forwards it to the leader. */
export async function answerByLeader(
  {
    handle,
    isChange,
    needs,
    prepare,
    isSafeToRepeat,
  }: Pick<ApiRoute, "handle" | "isChange" | "isSafeToRepeat" | "needs" | "prepare">,
  call: ApiCall,
): Promise<Answer> {
  const { backend } = call.context;
  // The leader would answer a request from this manager with more than a worker may read.
  const isForwarded = isFromManager(call) || call.isFromWorker === true;
  const mayWait = !isForwarded && needs !== "nothing";
  if (isForwarded) reportProgress(call);
  else if (prepare !== undefined) await prepare(call);
  if (mayWait) await backend.life.settled();
  try {
    // This daemon is stopping, or has just started.
    if (isForwarded && backend.manager() === undefined) throw new NotLeaderError();
    // A change goes to the leader in any case. While the leader changes, etcd may take 0.5 s for the newest state.
    if (isChange === true && backend.manager()?.mayWrite === false) throw new NotLeaderError();
    if (mayWait) {
      await backend.refresh(needs);
      // The newest state may have this manager's demotion.
      await backend.life.settled();
      warnIfOutdated(call);
    }
    const answer = await handle(call);
    const revision = backend.manager()?.store.view().revision;
    if (isForwarded && !call.response.headersSent) {
      call.response.setHeader(REVISION_HEADER, String(revision ?? 0));
    }
    return answer;
  } catch (error) {
    if (!(error instanceof NotLeaderError) || call.response.headersSent) throw error;
    call.response.removeHeader(WARNING_HEADER);
    if (!isForwarded) return await passToLeader(call, isSafeToRepeat);
    refuseForwarded(call.response);
    return undefined;
  }
}

/** Refuses a forwarded request so that the other manager repeats it at the next leader. */
export function refuseForwarded(response: ServerResponse): void {
  response.setHeader(NOT_LEADER_HEADER, "1");
  sendError(response, new NotLeaderError());
}

/**
 * Sends "102 Processing" until the answer begins. After a handover, the other manager has no other sign that this one
 * is still there.
 */
function reportProgress({ response }: ApiCall): void {
  const timer = setInterval(() => {
    if (response.headersSent || response.destroyed) clearInterval(timer);
    else response.writeProcessing();
  }, PROCESSING_MS).unref();
}

/** Whether another manager has sent the request, for one of its clients. */
export function isFromManager({ request }: Pick<ApiCall, "request">): boolean {
  return request.headers[FORWARDED_HEADER] !== undefined;
}

/** The leader's answer to the same request, as JSON. */
export async function askLeader(call: ApiCall): Promise<unknown> {
  const answer = await sendToLeader(call);
  const body = Buffer.concat(await answer.toArray());
  return jsonOf({ body });
}

async function passToLeader(call: ApiCall, isSafeToRepeat = false): Promise<undefined> {
  const { response } = call;
  const answer = await sendToLeader(call, isSafeToRepeat);
  const headers = Object.entries(answer.headers).filter(([name]) => !HOP_HEADERS.includes(name));
  response.writeHead(answer.statusCode ?? 500, Object.fromEntries(headers));
  // A log may have no lines for long, and its reader waits for the headers.
  response.flushHeaders();
  await pipeline(answer, response);
  return undefined;
}

async function sendToLeader(
  { context, request, response, url, signal }: ApiCall,
  isSafeToRepeat = false,
): Promise<IncomingMessage> {
  const { backend, clock } = context;
  const body = await readBody(request, response);
  const sent = Object.entries(request.headers).filter(([name]) => !HOP_HEADERS.includes(name));
  const headers = { ...Object.fromEntries(sent), [FORWARDED_HEADER]: "1" };
  const wait = new MajorityWait(clock, () => backend.expectsLeader());
  for (let retryMs = RETRY_MS; ; retryMs = Math.min(2 * retryMs, RETRY_MS_MAX)) {
    try {
      const method = request.method ?? "GET";
      const answer = await backend.askLeader({ method, path: url, headers, body, signal });
      if (answer.headers[NOT_LEADER_HEADER] !== undefined) {
        answer.resume();
        throw new NotLeaderError();
      }
      // The client's next read must include its own change.
      await backend.caughtUp(Number(answer.headers[REVISION_HEADER] ?? 0));
      return answer;
    } catch (error) {
      const failure = wait.failure();
      const isLost = isSafeToRepeat && error instanceof UnavailableError && failure === undefined;
      if (!(error instanceof NotLeaderError) && !isLost) throw error;
      // Docker answers with status 500.
      if (failure !== undefined) throw new SystemError(failure.message, { cause: failure });
      await delay(clock, "leader", retryMs, signal);
    }
  }
}
