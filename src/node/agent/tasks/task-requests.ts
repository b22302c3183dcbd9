/** Prepares a task's network namespace for its clients, and reads the state of its connections. */

import { existsSync, readlinkSync } from "node:fs";
import { resetConnections } from "../../../kernel/sockets/tcp-connections.ts";
import {
  type AnsweringTask,
  type BoundPort,
  type Connection,
  type ConnectionState,
  closeAfterAnswers,
  connectionsOf,
  followRequests,
  hasNetAdmin,
  leaveUntracked,
  type PublishingTask,
  REROUTING_AUDIT_MS,
  type Repair,
  redirectToBound,
  routeAnswers,
  TaskAudit,
  type TaskAuditComponents,
} from "../../datapath/index.ts";
import { clientOf } from "./task-sockets.ts";

/** The task's port, then the client's address and port as in /proc/net/tcp: "80 0100007F:C350". */
export type ConnectionKey = string;

export interface TaskRequests {
  /**
   * Prepares the kernel for the connections of a task that starts, given its first process. It counts the requests, and
   * tracks no connections to published ports.
   */
  observe(pid: number, task: PublishingTask): Promise<void>;
  /** Makes a task answer each client by the link of its request. */
  routeAnswers(pid: number, task: Omit<AnsweringTask, "mayReroute">): Promise<void>;
  /** Gives a published port's packets to a server at another address of the task. Resolves with its success. */
  redirect(pid: number, bound: BoundPort): Promise<boolean>;
  /** Makes the clients of a stopping task close their HTTP/1 connections after the next response. */
  closeAfterAnswers(pid: number): Promise<void>;
  /** The task's established TCP connections. Empty if the kernel does not list them. */
  connections(pid: number): Promise<ReadonlyMap<ConnectionKey, ConnectionState>>;
  /** Resets the connections that `isWanted` chooses. Their clients open new ones, which reach other tasks. */
  reset(
    pid: number,
    isWanted: (key: ConnectionKey, connection: ConnectionState) => boolean,
  ): Promise<void>;
}

export function connectionKey(localPort: number, remote: string): ConnectionKey {
  return `${localPort} ${remote}`;
}

export function endsOf(key: ConnectionKey): {
  readonly localPort: number;
  readonly client: string;
} {
  const [port, remote = ""] = key.split(" ");
  return { localPort: Number(port), client: clientOf(remote) };
}

/** Works through this host's kernel, and repairs what it has written until the task ends. */
export function taskRequests(components: TaskAuditComponents): TaskRequests {
  const { log } = components;
  const audit = new TaskAudit(components);
  const reroutingAudit = new TaskAudit(components, REROUTING_AUDIT_MS);
  let isNoted = false;
  const note = (error: unknown) => {
    // ENOENT: the process has ended.
    if (isNoted || (error as NodeJS.ErrnoException).code === "ENOENT") return;
    isNoted = true;
    log.info("the kernel cannot follow the requests of tasks", {
      reason: error,
    });
  };
  const attach = async (
    pid: number,
    program: (namespace: string) => Promise<Repair | undefined>,
  ) => {
    try {
      const namespace = namespaceOf(pid);
      // A task in the host's network namespace has no links of its own.
      if (readlinkSync(namespace) === readlinkSync(namespaceOf(process.pid))) return;
      const repair = await program(namespace);
      if (repair !== undefined) audit.add(namespace, repair);
    } catch (error) {
      note(error);
    }
  };
  const listed = (pid: number): Promise<readonly Connection[]> =>
    connectionsOf(namespaceOf(pid)).catch((error: unknown) => {
      note(error);
      return [];
    });
  return {
    observe: async (pid, task) => {
      await attach(pid, followRequests);
      if (task.addresses.length === 0) return;
      await attach(pid, async (namespace) =>
        (await hasNetAdmin(pid)) ? undefined : await leaveUntracked(namespace, task),
      );
    },
    routeAnswers: async (pid, task) => {
      const namespace = namespaceOf(pid);
      try {
        const mayReroute = await hasNetAdmin(pid);
        const repair = await routeAnswers(namespace, { ...task, mayReroute });
        (mayReroute ? reroutingAudit : audit).add(namespace, repair);
      } catch (error) {
        // The process may have ended.
        if (!existsSync(namespace)) return;
        log.warn("a task has no routes for its answers, so some clients may get none", { error });
      }
    },
    redirect: async (pid, bound) => {
      const namespace = namespaceOf(pid);
      try {
        audit.add(namespace, await redirectToBound(namespace, bound));
        return true;
      } catch (error) {
        if (existsSync(namespace)) log.warn("a task's port cannot be redirected", { error });
        return false;
      }
    },
    closeAfterAnswers: (pid) => attach(pid, closeAfterAnswers),
    connections: async (pid) => new Map((await listed(pid)).map((one) => [keyOf(one), one])),
    reset: async (pid, isWanted) => {
      const wanted = (await listed(pid)).filter((one) => isWanted(keyOf(one), one));
      if (wanted.length > 0) await resetConnections(namespaceOf(pid), wanted).catch(note);
    },
  };
}

function keyOf({ localPort, remote }: Connection): ConnectionKey {
  return connectionKey(localPort, remote);
}

function namespaceOf(pid: number): string {
  return `/proc/${pid}/ns/net`;
}
