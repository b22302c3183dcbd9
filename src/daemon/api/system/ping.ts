/** `/_ping`: Docker's CLI asks here before each command, and speaks the API version that it reads. */
import { COMMON_API_VERSION } from "../engine/engine-version.ts";
import type { LocalNodeStatus } from "../request/backend.ts";
import { type Answer, type ApiCall, passOn } from "../request/call.ts";

/** Docker's CLI waits two seconds for a ping. An Engine that needs longer than this is answered for. */
const ENGINE_ANSWER_MS_MAX = 1_000;

/** Headers of the Engine's answer that do not fit an answer written here. */
const FRAMING = new Set(["connection", "keep-alive", "transfer-encoding", "content-length"]);

/**
 * The Engine's answer, with this node's state in the cluster. CLI 29 takes the API version only from a 200 answer. So
 * a member answers 200 even while its Engine is slow or stopped. The cluster's commands work, and others report the
 * problem.
 */
export async function ping(call: ApiCall): Promise<Answer> {
  const { backend } = call.context;
  const status = backend.status();
  // Outside a cluster every command needs the Engine.
  if (status.state === "inactive") return await passOn(call, { editHeaders: withSwarm(status) });
  const answer = await askEngine(call);
  const { response } = call;
  if (answer === undefined) writeOwnHeaders(call);
  else {
    for (const [name, value = ""] of Object.entries(answer.headers)) {
      if (!FRAMING.has(name)) response.setHeader(name, value);
    }
  }
  response.setHeader("Swarm", swarmHeader(backend.status()));
  response.writeHead(200).end("OK");
  return undefined;
}

/** Undefined when the Engine is stopped, too slow or not healthy. */
async function askEngine({ context, url, request, signal }: ApiCall) {
  const late = new AbortController();
  const timer = context.clock.timer("engine ping", ENGINE_ANSWER_MS_MAX, () => late.abort());
  try {
    const until = AbortSignal.any([signal, late.signal]);
    const answer = await context.engine.askIfRunning(request.method ?? "GET", url, until);
    return answer.status === 200 ? answer : undefined;
  } catch (error) {
    context.log.debug("the local Docker Engine does not answer a ping", {
      error,
    });
    return undefined;
  } finally {
    timer.cancel();
  }
}

/** As an Engine's. The server has set the last known API version, if there is one. */
function writeOwnHeaders({ response }: ApiCall): void {
  if (!response.hasHeader("Api-Version")) response.setHeader("Api-Version", COMMON_API_VERSION);
  response.setHeader("Docker-Experimental", "false");
  response.setHeader("Cache-Control", "no-cache, no-store, must-revalidate");
  response.setHeader("Pragma", "no-cache");
  response.setHeader("Content-Type", "text/plain; charset=utf-8");
}

/** The header since API 1.42: the node's state, and the role of an active node. */
function swarmHeader(status: LocalNodeStatus): string {
  if (status.state !== "active") return status.state;
  return status.controlAvailable ? "active/manager" : "active/worker";
}

function withSwarm(status: LocalNodeStatus): (rawHeaders: readonly string[]) => readonly string[] {
  return (rawHeaders) => {
    const kept: string[] = [];
    for (let at = 0; at + 1 < rawHeaders.length; at += 2) {
      const header = rawHeaders[at] ?? "";
      if (header.toLowerCase() !== "swarm") kept.push(header, rawHeaders[at + 1] ?? "");
    }
    return [...kept, "Swarm", swarmHeader(status)];
  };
}
