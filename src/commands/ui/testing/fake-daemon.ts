/** A daemon that answers the page's requests on a socket, from values that a test sets. */
import { once } from "node:events";
import type { ServerResponse } from "node:http";
import { createServer } from "../../../base/net/node-http.ts";
import { frame } from "../../../daemon/api/services/service-logs.ts";
import type { MeshAnswer } from "../../../daemon/api/weft/mesh/mesh-answer.ts";
import type {
  OverviewAnswer,
  OverviewNode,
  OverviewService,
  OverviewTask,
} from "../../../daemon/api/weft/reports/overview-answer.ts";
import type { StatsAnswer } from "../../../daemon/api/weft/reports/stats-answer.ts";
import type { TraceAnswer } from "../../../daemon/api/weft/trace/trace.ts";

/** Each node counts this many connections a second, for each port and for each task. */
export const CONNECTIONS_PER_SECOND = 5;
/** Each overview advances the clock by this much, so that charts get their steps soon. */
const OVERVIEW_MS = 4_000;

export class FakeDaemon {
  nodes: readonly OverviewNode[] = [];
  services: readonly OverviewService[] = [];
  tasks: readonly OverviewTask[] = [];
  releases: OverviewAnswer["Releases"] = {};
  upkeep: Pick<OverviewAnswer, "Maintenance" | "Snapshots"> = {};
  /** These nodes count further, and do not answer. */
  silentNodes: readonly string[] = [];
  readonly #socketPath: string;
  readonly #startedAt = Date.now();
  readonly #logs = new Set<ServerResponse>();
  #passedMs = 0;
  readonly #server = createServer(({ url = "" }, response) => {
    const { pathname, searchParams } = new URL(url, "http://daemon");
    if (!pathname.endsWith("/logs")) {
      return void response.end(JSON.stringify(this.#answer(pathname, searchParams)));
    }
    response.flushHeaders();
    this.#logs.add(response.once("close", () => this.#logs.delete(response)));
  });

  constructor(socketPath: string) {
    this.#socketPath = socketPath;
  }

  async start(): Promise<void> {
    await once(this.#server.listen(this.#socketPath), "listening");
  }

  async stop(): Promise<void> {
    const closed = once(this.#server.close(), "close");
    this.#server.closeAllConnections();
    await closed;
  }

  now(): number {
    return this.#startedAt + this.#passedMs;
  }

  skip(ms: number): void {
    this.#passedMs += ms;
  }

  get openLogs(): number {
    return this.#logs.size;
  }

  /** Adds lines to all open logs. */
  print(text: string, count = 1): void {
    const line = frame("stdout", Buffer.from(`${new Date(this.now()).toISOString()} ${text}\n`));
    for (const log of this.#logs) log.write(Buffer.concat(Array(count).fill(line)));
  }

  #answer(path: string, query: URLSearchParams): unknown {
    if (path === "/weft/overview") return this.#overview();
    if (path === "/weft/stats") return this.#stats();
    if (path === "/weft/mesh") return this.#mesh(query.get("service"));
    if (path === "/weft/trace") return this.#trace(query);
    if (path === "/weft/why") return { Services: [] };
    if (path === "/weft/acme") return { Certificates: [] };
    if (path === "/weft/volumes") return { Volumes: [], Unlisted: [] };
    return { Spec: { Name: "", TaskTemplate: { ContainerSpec: {} } } };
  }

  #answering(): readonly string[] {
    return this.nodes.map(({ ID }) => ID).filter((id) => !this.silentNodes.includes(id));
  }

  #overview(): OverviewAnswer {
    this.skip(OVERVIEW_MS);
    const At = this.now();
    const count = ((At - this.#startedAt) / 1_000) * CONNECTIONS_PER_SECOND;
    const ports = this.services.flatMap(({ Ports }) => Ports);
    const counters = Object.fromEntries(
      ports.map(({ PublishedPort }) => [`tcp/${PublishedPort}`, [count, count * 900] as const]),
    );
    return {
      At,
      Nodes: this.nodes,
      Services: this.services,
      Tasks: this.tasks,
      Releases: this.releases ?? {},
      ...this.upkeep,
      Traffic: Object.fromEntries(this.#answering().map((id) => [id, counters])),
      Marks: [],
    };
  }

  #stats(): StatsAnswer {
    const used = { Tasks: 1, Restarts: 0, CPUPercent: 12, MemoryBytes: 99 * 2 ** 20 };
    const host = { CPUs: 2, MemoryTotalBytes: 2 ** 32, MemoryAvailableBytes: 2 ** 31 };
    return {
      At: this.now(),
      Services: this.services.map(({ ID, Name }) => ({ ID, Name, ...used })),
      Tasks: [],
      Nodes: this.nodes.map(({ ID, Hostname }) => ({ ID, Hostname, ...used, ...host })),
    };
  }

  #mesh(serviceID: string | null): MeshAnswer {
    // The counters are old, so a missing one that counts as 0 gives a high rate.
    const Opened = (Date.now() / 1_000) * CONNECTIONS_PER_SECOND;
    const kernel = { State: "live", Connections: 1, Opened } as const;
    const Kernels = Object.fromEntries(this.#answering().map((id) => [id, kernel]));
    const Endpoints = this.tasks
      .filter(({ ServiceID }) => ServiceID === serviceID)
      .map(({ ID, NodeID, Slot = 1 }) => ({
        TaskID: ID,
        NodeID,
        Slot,
        Address: "",
        Wanted: "live",
        Kernels,
      }));
    return {
      Revision: 1,
      Nodes: this.nodes.map(({ ID, Hostname }) => ({
        ID,
        Hostname,
        Answered: ID in Kernels,
        Revision: 1,
      })),
      Services: this.services
        .filter(({ ID }) => ID === serviceID)
        .map(({ ID, Name, Ports }) => ({
          ID,
          Name,
          Ports: Ports.map((port) => ({ ...port, Endpoints })),
        })),
    };
  }

  #trace(query: URLSearchParams): TraceAnswer {
    const Client = query.get("client") ?? "";
    const Port = Number(query.get("port"));
    const Notes = this.tasks.map(({ ID }) => `served by ${ID}`);
    return { Client, Entry: Client, Destination: Client, Port, Protocol: "tcp", Notes, Ways: [] };
  }
}
