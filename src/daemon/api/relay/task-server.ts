/**
 * The node's end of a relayed request. It builds the Engine's URL itself, from a fixed list of operations and the
 * container of the task that the leader has named.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Duplex } from "node:stream";
import { ForbiddenError, NotFoundError, UnavailableError } from "../../../base/errors.ts";
import { createServer } from "../../../base/net/node-http.ts";
import { decodeExec } from "../../../shared/docker/engine-objects.ts";
import { errorHead, jsonOf } from "../engine/engine-proxy.ts";
import { type EngineVersionCache, nearestVersion } from "../engine/engine-version.ts";
import { inspectContainer } from "../networks/containers.ts";
import { type ApiContext, passOn } from "../request/call.ts";
import { MAX_HEADER_BYTES, sendError, sendJson } from "../request/http.ts";
import { refuseCopyOfEnded } from "./ended-copies.ts";
import { isStream, type Operation, operationOf, urlOf } from "./operations.ts";
import { taskVolumes } from "./task-volumes.ts";

export class TaskServer {
  readonly #context: ApiContext;
  readonly #engineVersion: EngineVersionCache;
  readonly #connections = new Set<Duplex>();

  constructor(context: ApiContext, engineVersion: EngineVersionCache) {
    this.#context = context;
    this.#engineVersion = engineVersion;
  }

  /** Answers the requests on a connection that may reach only this container. */
  serve(connection: Duplex, containerID: string): void {
    this.#connections.add(connection);
    connection.once("close", () => this.#connections.delete(connection));
    const answer = (request: IncomingMessage, response: ServerResponse) => {
      this.#answer(request, response, containerID).catch((error) => sendError(response, error));
    };
    createServer({
      maxHeaderSize: MAX_HEADER_BYTES,
      requestTimeout: 0,
      shouldUpgradeCallback: (request) => isStream(operationOf(request)),
    })
      .on("request", answer)
      .on("checkContinue", answer)
      .on("upgrade", (request: IncomingMessage, socket: Duplex, head: Buffer) => {
        socket.on("error", () => {});
        this.#allowed(request, containerID).then(
          (operation) => this.#context.engine.splice(request, socket, head, urlOf(operation)),
          (error: unknown) => socket.end(errorHead(error)),
        );
      })
      .emit("connection", connection);
  }

  /** Ends the running execs with an error. Without one, a client would take its output for complete. */
  stop(): void {
    const error = new UnavailableError("the daemon on the task's node has stopped");
    for (const connection of this.#connections) connection.destroy(error);
  }

  async #answer(request: IncomingMessage, response: ServerResponse, containerID: string) {
    const gone = new AbortController();
    response.once("close", () => gone.abort());
    const operation = await this.#allowed(request, containerID);
    if (operation.path === "/containers/:id/volumes")
      return sendJson(response, 200, await taskVolumes(this.#context.engine, containerID));
    await refuseCopyOfEnded(this.#context.engine, request, operation);
    const handle = operation.path === "/containers/:id/json" ? inspectContainer : passOn;
    const answer = await handle({
      context: this.#context,
      params: {},
      query: new URLSearchParams(operation.query),
      url: urlOf(operation),
      request,
      response,
      signal: gone.signal,
    });
    if (answer !== undefined) sendJson(response, answer.status, answer.body);
  }

  /** The operation for this node's Engine. The client has agreed on its version with another Engine. */
  async #allowed(request: IncomingMessage, containerID: string): Promise<Operation> {
    const asked = operationOf(request);
    if (asked === undefined || (asked.isForOneOffs && !this.#isOneOff(containerID)))
      throw new ForbiddenError("this request is not relayed to tasks");
    const engine = await this.#engineVersion.current();
    const version = asked.version && engine ? nearestVersion(asked.version, engine) : asked.version;
    if (!asked.isOfExec) return { ...asked, version, id: containerID };
    if ((await this.#containerOfExec(asked.id)) === containerID) return { ...asked, version };
    throw new NotFoundError(`No such exec instance: ${asked.id}`);
  }

  #isOneOff(containerID: string): boolean {
    const tasks = this.#context.backend.member()?.agent.facts.now.tasks.values() ?? [];
    return [...tasks].some(
      ({ task, status }) =>
        task.oneOff !== undefined && status.containerStatus?.containerID === containerID,
    );
  }

  async #containerOfExec(execID: string): Promise<string | undefined> {
    if (!/^[0-9a-f]{64}$/.test(execID)) return undefined;
    const answer = await this.#context.engine.get(`/exec/${execID}/json`);
    return answer.status === 200 ? decodeExec(jsonOf(answer)).ContainerID : undefined;
  }
}
