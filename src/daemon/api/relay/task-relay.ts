/**
 * Lets a manager's clients name a task on any node in place of a container. Requests for other names reach the local
 * Engine unchanged. Decision 24 has the reasons.
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import type { Duplex } from "node:stream";
import { recordOf } from "../../../base/data/decode.ts";
import { messageOf, NotFoundError, UnavailableError } from "../../../base/errors.ts";
import { newID } from "../../../base/ids.ts";
import { commandLine } from "../../../base/text/shell-command.ts";
import type { Snapshot } from "../../../manager/store/store.ts";
import type { Service, Task } from "../../../shared/cluster/objects.ts";
import { taskName } from "../../../shared/cluster/tasks/task-names.ts";
import { decodeCreated, decodeRefusal } from "../../../shared/docker/engine-objects.ts";
import { errorHead, jsonOf } from "../engine/engine-proxy.ts";
import type { ApiContext } from "../request/call.ts";
import { clientSocketOf } from "../request/client-socket.ts";
import { readBody, sendError, sendJson } from "../request/http.ts";
import { encodeService, withDefaults } from "../services/service-view.ts";
import { describeTask } from "../services/tasks.ts";
import { refuseCopyOfEnded } from "./ended-copies.ts";
import { clientOf, programOf } from "./exec-record.ts";
import { isLocalContainer, namesakeOf, refuseNameAsID } from "./local-names.ts";
import { isStream, type Operation, operationOf, urlOf } from "./operations.ts";
import { askOver, forwardOver, spliceOver, type TaskAnswer } from "./task-client.ts";
import { lookUp, type Named, readyTasks } from "./task-lookup.ts";

/** The number of broken execs that are remembered. Beyond this the oldest is forgotten. */
const BROKEN_MAX = 10_000;
/** The time for the container's description. After it, `docker inspect` shows the service or the task alone. */
const INSPECT_MS_MAX = 5_000;

/** The characters of a node's ID and of a daemon's run in an exec's ID. */
const MARK_LENGTH = 8;

interface Exchange {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  readonly operation: Operation;
  readonly snapshot: Snapshot;
}

export class TaskRelay {
  readonly #context: ApiContext;
  /** The task that each service's name stands for while it is ready, so that all calls of a command reach it. */
  readonly #chosen = new Map<string, string>();
  /** The errors of execs and one-off tasks whose stream broke, by ID. The Engine would report an exit code of 0. */
  readonly #broken = new Map<string, Error>();
  /** The mark of this daemon's run. It differs after a restart of the daemon, which cuts all execs and forgets `#broken`. */
  readonly #run = newID().slice(0, MARK_LENGTH);
  /** The clients of running execs. */
  readonly #upgraded = new Set<Duplex>();

  constructor(context: ApiContext) {
    this.#context = context;
  }

  /** Answers a request for a task's container. Resolves with false if the request is not for a task. Never rejects. */
  async answer(request: IncomingMessage, response: ServerResponse): Promise<boolean> {
    const operation = operationOf(request);
    const snapshot = this.#context.backend.manager()?.store.view();
    const { engine } = this.#context;
    try {
      if (operation !== undefined && snapshot !== undefined) {
        const exchange = { request, response, operation, snapshot };
        if (await this.#relay(exchange)) return true;
      }
      if (snapshot !== undefined) await refuseNameAsID(engine, snapshot, request.url ?? "");
      if (operation !== undefined) await refuseCopyOfEnded(engine, request, operation);
      return false;
    } catch (error) {
      sendError(response, error);
      return true;
    }
  }

  /** The same for an upgraded connection. */
  splice(request: IncomingMessage, client: Duplex, head: Buffer): boolean {
    const operation = operationOf(request);
    const snapshot = this.#context.backend.manager()?.store.view();
    if (!isStream(operation) || snapshot === undefined) return false;
    const target = operation.isOfExec ? relayedExec(operation) : oneOffIn(snapshot, operation);
    if (target === undefined) return false;
    this.#upgraded.add(client);
    client.on("error", () => {}).once("close", () => this.#upgraded.delete(client));
    try {
      spliceOver(this.#reach(operation, target.taskID), { request, client, head }, target.url);
    } catch (error) {
      client.end(errorHead(error)).resume();
    }
    return true;
  }

  stop(): void {
    for (const client of this.#upgraded) client.destroy();
  }

  #relay(exchange: Exchange): Promise<boolean> {
    if (exchange.operation.isForOneOffs) return this.#forOneOff(exchange);
    return exchange.operation.isOfExec ? this.#forExec(exchange) : this.#forContainer(exchange);
  }

  async #forOneOff({ request, response, operation, snapshot }: Exchange): Promise<boolean> {
    const broken = this.#broken.get(operation.id);
    if (broken !== undefined) throw new UnavailableError(broken.message);
    const target = oneOffIn(snapshot, operation);
    if (target === undefined) return false;
    // The client only asks whether its stream was complete. The node may still lack a session after a short cut.
    if (operation.path === "/containers/:id/wait") sendJson(response, 200, {});
    else await forwardOver(this.#reach(operation, target.taskID), request, response, target.url);
    return true;
  }

  async #forExec({ request, response, operation }: Exchange): Promise<boolean> {
    const exec = relayedExec(operation);
    if (exec === undefined) return false;
    const isOfEarlierRun = exec.manager === this.#manager && exec.run !== this.#run;
    const broken = isOfEarlierRun
      ? "this manager's daemon has restarted"
      : this.#broken.get(operation.id)?.message;
    if (broken !== undefined) {
      throw new UnavailableError(
        `${broken}. The command may still run, and its input or output may be incomplete`,
      );
    }
    await forwardOver(this.#reach(operation, exec.taskID), request, response, exec.url);
    return true;
  }

  get #manager(): string {
    return this.#context.backend.status().nodeID.slice(0, MARK_LENGTH);
  }

  #reach(operation: Operation, taskID: string): Duplex {
    const connection = this.#context.backend.reachTask(taskID);
    if (!isStream(operation)) return connection;
    return connection.once("error", (error) => {
      const [oldest = ""] = this.#broken.keys();
      if (this.#broken.size >= BROKEN_MAX) this.#broken.delete(oldest);
      this.#broken.set(operation.id, error);
    });
  }

  async #forContainer(exchange: Exchange): Promise<boolean> {
    const { request, response, operation, snapshot } = exchange;
    const { backend, engine } = this.#context;
    const named = lookUp(snapshot, operation.id);
    if (named === undefined || this.#isOwnContainerID(named, operation.id)) return false;
    // Without its Engine this host cannot tell, and the client gets the usual error.
    if (await isLocalContainer(engine, operation.id).catch(() => true)) return false;
    if (operation.path === "/containers/:id/json" && named.kind !== "container") {
      await this.#inspectObject(exchange, named);
      return true;
    }
    const task = this.#taskOf(snapshot, named);
    if (operation.path === "/containers/:id/exec") await this.#createExec(exchange, task);
    else await forwardOver(backend.reachTask(task.id), request, response, urlOf(operation));
    return true;
  }

  /** Whether the reference is the ID of a task's container on this node, or its beginning. */
  #isOwnContainerID(named: Named, reference: string): boolean {
    if (named.kind !== "container") return false;
    const { nodeID, status } = named.task;
    const isOwn = nodeID === this.#context.backend.status().nodeID;
    return isOwn && status.containerStatus?.containerID?.startsWith(reference) === true;
  }

  #taskOf(snapshot: Snapshot, named: Named): Task {
    return named.kind === "service" ? this.#choose(snapshot, named.service) : named.task;
  }

  #choose(snapshot: Snapshot, service: Service): Task {
    const ready = readyTasks(snapshot, service);
    const task = ready.find(({ id }) => id === this.#chosen.get(service.id)) ?? ready[0];
    if (task === undefined) {
      const { name } = service.spec;
      throw new NotFoundError(
        `service ${name} has no ready task: name one of those in "${commandLine("docker", "service", "ps", name)}"`,
      );
    }
    for (const id of this.#chosen.keys()) if (!snapshot.get("service", id)) this.#chosen.delete(id);
    this.#chosen.set(service.id, task.id);
    return task;
  }

  /**
   * Creates an exec in a task. Its ID gets the task's ID in front, so that each manager finds its node. It ends with this
   * daemon's marks.
   */
  async #createExec({ request, response, operation, snapshot }: Exchange, task: Task) {
    const client = clientOf(clientSocketOf(request));
    const body = await readBody(request, response);
    const answer = await askOver(this.#context.backend.reachTask(task.id), urlOf(operation), body);
    if (answer.status !== 201) return send(response, answer);
    this.#context.log.info("exec in a task", {
      client,
      service: task.serviceAnnotations.name,
      task: taskName(task),
      node: snapshot.get("node", task.nodeID ?? "")?.description?.hostname,
      program: programOf(body),
    });
    const id = decodeCreated(jsonOf(answer)).Id;
    sendJson(response, 201, { Id: [task.id, id, this.#manager, this.#run].join(".") });
  }

  /**
   * Describes a service or task that a client has named as a container. `docker exec web` and `docker inspect web` both
   * begin with this request, and the second prints its answer. So the answer has the fields of the container and those of
   * the service or task. After a 404, `docker inspect` goes on to the other kinds of objects.
   */
  async #inspectObject({ response, operation, snapshot }: Exchange, named: Named): Promise<void> {
    const { backend, engine, clock } = this.#context;
    const { id } = operation;
    try {
      const namesake = named.kind === "service" && (await namesakeOf(engine, snapshot, id));
      if (namesake) {
        throw new NotFoundError(
          `it is the name of a service and of ${namesake}: name one of the tasks in "${commandLine("docker", "service", "ps", id)}"`,
        );
      }
      const connection = backend.reachTask(this.#taskOf(snapshot, named).id);
      const late = clock.timer("task inspect", INSPECT_MS_MAX, () =>
        connection.destroy(new UnavailableError("the task's node does not answer")),
      );
      const asked = askOver(connection, urlOf(operation), undefined);
      const answer = await asked.finally(() => late.cancel());
      if (answer.status !== 200) throw new Error(decodeRefusal(jsonOf(answer)).message);
      send(response, {
        status: 200,
        body: withFields(answer.body, fieldsOf(snapshot, named, clock.now())),
      });
    } catch (error) {
      throw new NotFoundError(`No such container: ${id} (${messageOf(error)})`, { cause: error });
    }
  }
}

/** The target of a request for a task of `weft run`. Undefined unless the client has named such a task by its ID. */
function oneOffIn(snapshot: Snapshot, operation: Operation) {
  const task = snapshot.get("task", operation.id);
  return task?.oneOff && { taskID: task.id, url: urlOf(operation) };
}

/** The target of a request for a relayed exec. Undefined for an exec of the local Engine, whose ID has no dot. */
function relayedExec(operation: Operation) {
  const [taskID = "", id, manager, run] = operation.id.split(".");
  return id === undefined ? undefined : { taskID, manager, run, url: urlOf({ ...operation, id }) };
}

/**
 * The fields of the service or task. The usual optional ones get their zero values, because a CLI's template fails without
 * them.
 */
function fieldsOf(snapshot: Snapshot, named: Named, nowMs: number): object {
  if (named.kind === "service") {
    const service = recordOf(encodeService(withDefaults(named.service), snapshot));
    return { PreviousSpec: null, UpdateStatus: null, ...service };
  }
  const task = recordOf(describeTask(snapshot, named.task, nowMs));
  return { Slot: 0, ...task, Status: { Err: "", ...recordOf(task["Status"]) } };
}

/**
 * Adds fields to a container's JSON. It joins the texts, because JavaScript would round 64-bit numbers. Go reads `Id` and
 * `ID` as one field, and keeps the last.
 */
function withFields(container: Buffer, fields: object): Buffer {
  const open = container.subarray(0, container.lastIndexOf("}"));
  return Buffer.concat([open, Buffer.from(`,${JSON.stringify(fields).slice(1)}\n`)]);
}

function send(response: ServerResponse, { status, body }: TaskAnswer): void {
  const headers = { "Content-Type": "application/json", "Content-Length": body.length };
  response.writeHead(status, headers).end(body);
}
