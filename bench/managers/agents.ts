/**
 * `node agents.ts NODES DIRECTORY TOKEN MANAGER…`, run in a client: joins this many nodes and keeps their sessions. Their tasks
 * run as soon as they are assigned. Prints the time of each assignment of a probe's task, and a line of totals each second.
 */
import { join } from "node:path";
import { systemClock } from "../../src/base/clock.ts";
import { silentLogger } from "../../src/base/logger.ts";
import { Meters } from "../../src/base/metrics/meters.ts";
import { systemRandom } from "../../src/base/random.ts";
import { LONE_SESSION } from "../../src/daemon/testing/lone-parts.ts";
import { describeHost } from "../../src/daemon/testing/loopback-cluster.ts";
import { AgentSession } from "../../src/node/agent/session/agent-session.ts";
import { joinCluster } from "../../src/shared/certificates/join.ts";
import type { SessionHandler, TaskAssignment } from "../../src/shared/protocol/assignment.ts";
import { PROBE } from "./lines.ts";

const JOINS_AT_A_TIME = 8;
const JOIN_TRIES_MAX = 10;
const TOTALS_MS = 1_000;

const [nodes = "0", directory = "", token = "", ...managers] = process.argv.slice(2);
const say = (line: object) => void process.stdout.write(`${JSON.stringify(line)}\n`);
const heartbeats: number[] = [];
const meters = new Meters();
meters.heartbeat.observe = (ms) => void heartbeats.push(ms);
let [connected, running] = [0, 0];

class SimulatedNode implements SessionHandler {
  readonly #session: AgentSession;
  readonly #running = new Set<string>();

  constructor(certificates: Awaited<ReturnType<typeof joinCluster>>, addr: string, name: string) {
    this.#session = new AgentSession(
      {
        certificates,
        handler: this,
        clock: systemClock,
        random: systemRandom,
        log: silentLogger,
        meters,
      },
      {
        ...LONE_SESSION,
        managers,
        description: { ...describeHost(name), addresses: [addr] },
        advertiseAddr: () => addr,
        reconnectSpreadMs: () => 2 * Number(nodes),
        onConnected: (isConnected) => {
          connected += isConnected ? 1 : -1;
        },
      },
    );
    this.#session.start();
  }

  onTasks(assignments: readonly TaskAssignment[]): void {
    const at = Date.now();
    const present = new Set<string>();
    for (const { task } of assignments) {
      present.add(task.id);
      const isWanted = task.desiredState === "running";
      if (isWanted === this.#running.has(task.id)) continue;
      if (isWanted) this.#running.add(task.id);
      else this.#running.delete(task.id);
      running += isWanted ? 1 : -1;
      const { name } = task.serviceAnnotations;
      if (isWanted && name.startsWith(PROBE)) say({ probe: name, at });
      const state = isWanted ? "running" : "shutdown";
      const status = { timestamp: new Date().toISOString(), state, message: "simulated" } as const;
      this.#session.reportStatus({ taskID: task.id, status });
    }
    for (const id of this.#running) {
      if (present.has(id)) continue;
      this.#running.delete(id);
      running -= 1;
    }
  }
  onMesh({ revision }: { readonly revision: number }): void {
    this.#session.reportApplied(revision);
  }
  async *onLogs(): AsyncIterable<never> {}
  onInspect(): Promise<never> {
    return new Promise(() => {});
  }
  onTrace(): Promise<never> {
    return new Promise(() => {});
  }
  onRemoved(): void {}
  onRole(): void {}
}

/** A busy manager may take longer than one join waits. The same node then tries again. */
async function joined(advertiseAddr: string, dataDir: string) {
  for (let tries = 1; ; tries++) {
    try {
      return await joinCluster({
        remoteAddrs: managers,
        token,
        availability: "active",
        advertiseAddr,
        dataDir,
        clock: systemClock,
      });
    } catch (error) {
      if (tries === JOIN_TRIES_MAX) throw error;
    }
  }
}

let next = 0;
async function joinSome(): Promise<void> {
  for (let at = next++; at < Number(nodes); at = next++) {
    const addr = `10.77.${Math.floor(at / 250)}.${(at % 250) + 1}`;
    const certificates = await joined(addr, join(directory, String(at)));
    new SimulatedNode(certificates, addr, `simulated-${at}`);
  }
}

setInterval(() => {
  say({ connected, running, heartbeats: heartbeats.splice(0) });
}, TOTALS_MS);
await Promise.all(Array.from({ length: JOINS_AT_A_TIME }, joinSome));
