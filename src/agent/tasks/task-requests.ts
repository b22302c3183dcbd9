/** Prepares a task's network namespace for its clients, and finds and closes connections without a request in progress. */
import { existsSync, readlinkSync } from "node:fs";
import { systemClock } from "../../base/clock.ts";
import { messageOf } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import type { IdleRule } from "../../cluster/service-labels.ts";
import { runIn, sandboxAccess } from "../../datapath/overlay/sandbox-access.ts";
import {
  closeAfterAnswers,
  connectionsOf,
  rememberAnswers,
  resetConnections,
} from "../../datapath/requests/connections.ts";
import { isIdle } from "../../datapath/requests/idle.ts";
import { runTool } from "../../datapath/run.ts";
import { type AnsweringTask, answerThroughMesh } from "../../datapath/task-answers.ts";
import { leaveUntracked, mayTranslate } from "../../datapath/task-conntrack.ts";

/** The task's port, then the client's address and port as in /proc/net/tcp: "80 0100007F:C350". */
export type ConnectionKey = string;

export interface IdleSearch {
  readonly rule: IdleRule;
  /** Time that a client has to read its answer before the connection counts as idle. */
  readonly gapMs: number;
  /** Resets the connections that are found. Their clients open new ones, which reach other tasks. */
  readonly closes: boolean;
}

export interface TaskRequests {
  /**
   * Prepares the kernel for the connections of a task that starts, given its first process. It records the responses, and
   * tracks no connections of `addresses`, which are the task's own for published ports.
   */
  observe(pid: number, addresses: readonly string[]): Promise<void>;
  /** Makes a task with other networks answer the clients of its published ports through the mesh. */
  routeAnswers(pid: number, task: AnsweringTask): Promise<void>;
  /** Makes the clients of a stopping task close their HTTP/1 connections after the next response. */
  closeAfterAnswers(pid: number): Promise<void>;
  /** The connections in `among` that have no request in progress. Empty if the kernel does not support this. */
  idle(
    pid: number,
    among: ReadonlySet<ConnectionKey>,
    search: IdleSearch,
  ): Promise<ReadonlySet<ConnectionKey>>;
}

export function connectionKey(localPort: number, remote: string): ConnectionKey {
  return `${localPort} ${remote}`;
}

/** Reads and resets the connections through this host's kernel. */
export function taskRequests(log: Logger, clock = systemClock): TaskRequests {
  const sandboxes = sandboxAccess(runTool, clock);
  let isNoted = false;
  const note = (error: unknown) => {
    // ENOENT: the process has ended.
    if (isNoted || (error as NodeJS.ErrnoException).code === "ENOENT") return;
    isNoted = true;
    log.info("stopping tasks wait until idle connections are closed", {
      reason: messageOf(error),
    });
  };
  const attach = async (pid: number, program: (namespace: string) => Promise<void>) => {
    try {
      const namespace = namespaceOf(pid);
      // A task in the host's network namespace has no links of its own.
      if (readlinkSync(namespace) === readlinkSync(namespaceOf(process.pid))) return;
      await program(namespace);
    } catch (error) {
      note(error);
    }
  };
  return {
    observe: async (pid, addresses) => {
      await attach(pid, rememberAnswers);
      if (addresses.length === 0) return;
      await attach(pid, async (namespace) => {
        if (await mayTranslate(pid)) return;
        const nft = sandboxes.nft(namespace, false);
        try {
          await leaveUntracked(nft, addresses);
        } finally {
          await nft.close();
        }
      });
    },
    routeAnswers: async (pid, task) => {
      const namespace = namespaceOf(pid);
      const nft = sandboxes.nft(namespace, false);
      try {
        await answerThroughMesh({ run: runIn(runTool, namespace), nft }, task);
      } catch (error) {
        // The process may have ended.
        if (!existsSync(namespace)) return;
        log.warn("a task cannot answer clients in the range of its networks", { error });
      } finally {
        await nft.close();
      }
    },
    closeAfterAnswers: (pid) => attach(pid, closeAfterAnswers),
    idle: async (pid, among, { rule, gapMs, closes }) => {
      try {
        const keyOf = ({ localPort, remote }: Ends) => connectionKey(localPort, remote);
        const open = await connectionsOf(namespaceOf(pid));
        const idle = open.filter((one) => among.has(keyOf(one)) && isIdle(one, rule, gapMs));
        if (!closes || idle.length === 0) return new Set(idle.map(keyOf));
        return new Set((await resetConnections(namespaceOf(pid), idle)).map(keyOf));
      } catch (error) {
        note(error);
        return new Set();
      }
    },
  };
}

interface Ends {
  readonly localPort: number;
  readonly remote: string;
}

function namespaceOf(pid: number): string {
  return `/proc/${pid}/ns/net`;
}
