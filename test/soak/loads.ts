/** The loads that run during a soak: each kind of client against all hosts at once. */
import { hostOf, withPort } from "../../src/base/net/host-port.ts";
import {
  type Incident,
  type Load,
  type LoadCounts,
  type LoadInit,
  startLoad,
} from "../../src/lab/load.ts";
import type { Harm } from "./checks/harm.ts";
import {
  ALL_PORT,
  DNS_PORT,
  ECHO_PORT,
  NETWORK,
  type ServiceName,
  type SoakCluster,
  TALK_PORT,
  WEB_PORT,
} from "./cluster.ts";
import { clientBehindRouter, NAMESERVER, ROUTER_ADDRESS } from "./router.ts";

export const LOADS = [
  ...(["http fresh", "http kept", "tcp streams", "tcp long", "udp fresh", "udp kept"] as const),
  ...(["inner fresh", "inner kept", "inner tasks", "inner routed", "global"] as const),
] as const;
export type LoadName = (typeof LOADS)[number];

interface Kind extends Omit<LoadInit, "urls"> {
  readonly service: ServiceName;
  /** A port on every host, or a name in the service's network. */
  readonly at:
    | { readonly scheme: string; readonly port: number }
    | { readonly name: string; readonly isRouted?: true };
}

const UDP: Kind = {
  service: "dns",
  at: { scheme: "udp", port: DNS_PORT },
  connections: 2,
  pauseMs: 10,
  timeoutMs: 1_000,
};
const WEB: Kind = {
  service: "web",
  at: { scheme: "http", port: WEB_PORT },
  connections: 4,
  pauseMs: 20,
};
const ECHO: Kind = { service: "echo", at: { scheme: "tcp", port: ECHO_PORT } };
const INNER: Kind = {
  service: "inner",
  at: { name: "inner" },
  connections: 2,
  pauseMs: 20,
};
const KINDS: Readonly<Record<LoadName, Kind>> = {
  "http fresh": WEB,
  "http kept": { ...WEB, keepAlive: true },
  "tcp streams": { ...ECHO, connections: 4, streamMs: 750 },
  "tcp long": {
    service: "talk",
    at: { scheme: "tcp", port: TALK_PORT },
    connections: 3,
    streamMs: 4_000,
  },
  "udp fresh": UDP,
  "udp kept": { ...UDP, keepAlive: true },
  "inner fresh": INNER,
  "inner kept": { ...INNER, keepAlive: true },
  "inner tasks": { ...INNER, at: { name: "tasks.inner" } },
  "inner routed": { ...INNER, at: { name: "inner", isRouted: true }, keepAlive: true },
  global: { ...WEB, service: "all", at: { scheme: "http", port: ALL_PORT }, connections: 3 },
};

/** The results of one time span. */
export interface LoadSpan {
  readonly sent: number;
  readonly failed: number;
  readonly retried: number;
  readonly delayed: number;
  readonly slowestMs: number;
  readonly errors: Readonly<Record<string, number>>;
  readonly incidents: readonly Incident[];
}

export class Loads implements AsyncDisposable {
  readonly #loads: ReadonlyMap<LoadName, Load>;

  private constructor(loads: ReadonlyMap<LoadName, Load>) {
    this.#loads = loads;
  }

  /** `pace`: factor for the pauses between requests. `timeoutMs`: the timeout of loads without their own. */
  static async start(
    cluster: SoakCluster,
    { pace = 1, ...patience }: { readonly pace?: number; readonly timeoutMs?: number } = {},
  ): Promise<Loads> {
    const start = async (name: LoadName) => {
      const { service: _service, at, pauseMs, ...own } = KINDS[name];
      const others = { ...patience, ...own };
      const init = pauseMs === undefined ? others : { ...others, pauseMs: pauseMs * pace };
      if ("name" in at) {
        const [from, nameserver] = at.isRouted
          ? [await clientBehindRouter(cluster.manager, NETWORK), ROUTER_ADDRESS]
          : [await cluster.caller(), NAMESERVER];
        const inside = { ...init, urls: [`http://${at.name}/`], nameserver };
        return [name, await startLoad(from, inside)] as const;
      }
      const { hosts, lan } = cluster.lab;
      const addresses = hosts.flatMap(({ ip, ipv6 }) => (lan.ipv6 ? [ip, ipv6] : [ip]));
      const urls = addresses.map((address) => `${at.scheme}://${withPort(address, at.port)}/`);
      return [name, await startLoad(cluster.lab.client(), { ...init, urls })] as const;
    };
    const asked = LOADS.filter((name) => cluster.services.includes(KINDS[name].service));
    return new Loads(new Map(await Promise.all(asked.map(start))));
  }

  /**
   * Starts a span. The returned function ends it, once every load has made enough requests after the operation.
   */
  watch(): () => Promise<ReadonlyMap<LoadName, LoadSpan>> {
    const before = new Map([...this.#loads].map(([name, load]) => [name, marksOf(load)]));
    return async () => {
      await Promise.all([...this.#loads.values()].map((load) => load.more(ROUNDS)));
      const spans = [...this.#loads].map(([name, load]) => {
        return [name, spanOf(before.get(name) ?? NOTHING, marksOf(load))] as const;
      });
      return new Map(spans);
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#loads.values()].map((load) => load[Symbol.asyncDispose]()));
  }
}

export function harmsOf(
  { lab, manager }: SoakCluster,
  spans: ReadonlyMap<LoadName, LoadSpan>,
): readonly Harm[] {
  return [...spans].flatMap(([load, { incidents }]) =>
    incidents.map((incident) => {
      const address = hostOf(new URL(incident.url).host);
      // The clients of a name run in a container on the manager.
      const entry = lab.hosts.find(({ ip, ipv6 }) => [ip, ipv6].includes(address)) ?? manager;
      return { ...incident, load, service: KINDS[load].service, entry: entry.name };
    }),
  );
}

/** Each load finishes this many more requests before a span ends, so that each of its connections is used. */
const ROUNDS = 8;

interface Marks {
  readonly counts: LoadCounts;
  readonly incidents: readonly Incident[];
}

const NOTHING: Marks = {
  counts: { sent: 0, failed: 0, retried: 0, delayed: 0, errors: {}, answers: {}, slowestMs: 0 },
  incidents: [],
};

function marksOf(load: Load): Marks {
  return { counts: load.progress(), incidents: load.incidents() };
}

function spanOf(before: Marks, after: Marks): LoadSpan {
  const incidents = after.incidents.slice(before.incidents.length);
  const errors: Record<string, number> = {};
  for (const { error } of incidents) {
    if (error !== undefined) errors[error] = (errors[error] ?? 0) + 1;
  }
  return {
    sent: after.counts.sent - before.counts.sent,
    failed: after.counts.failed - before.counts.failed,
    retried: after.counts.retried - before.counts.retried,
    delayed: after.counts.delayed - before.counts.delayed,
    slowestMs: Math.max(0, ...incidents.map(({ tookMs }) => tookMs)),
    errors,
    incidents,
  };
}
