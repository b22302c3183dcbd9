/** The proxies' counts of requests, kept as series beside those of ports. Pure; the server and the page use this file. */
import type { OverviewAnswer } from "../../daemon/api/weft/reports/overview-answer.ts";
import { LATENCY_BOUNDS_MS, STATUS_CLASSES } from "../../shared/mesh/route-counts.ts";
import type { Carried, TrafficStep } from "./ui-state.ts";

/** The series of a service's requests: all of them, those of a status class, or those of a latency's bucket. */
export function requestKey(serviceID: string, part: string | number = "all"): string {
  return `http/${serviceID}/${part}`;
}

export function isRequestKey(key: string): boolean {
  return key.startsWith("http/");
}

/** The nodes' counters of ports, and those of requests. */
export function countersOf({ Traffic, Requests = {} }: OverviewAnswer): OverviewAnswer["Traffic"] {
  const counters = { ...Traffic };
  for (const [nodeID, services] of Object.entries(Requests)) {
    const series = Object.entries(services).flatMap(([id, { Statuses, Latencies }]) => {
      const all = Object.values(Statuses).reduce((sum, count) => sum + count, 0);
      const parts = [["all", all] as const, ...Object.entries(Statuses), ...Latencies.entries()];
      return parts.map(([part, count]): [string, Carried] => [requestKey(id, part), [count, 0]]);
    });
    counters[nodeID] = { ...Traffic[nodeID], ...Object.fromEntries(series) };
  }
  return counters;
}

/** As "2xx 1200 · 5xx 3". Empty without requests. */
export function statusText(serviceID: string, steps: readonly TrafficStep[]): string {
  return STATUS_CLASSES.flatMap((code) => {
    const count = sumOf(requestKey(serviceID, code), steps);
    return count === 0 ? [] : `${code === "other" ? "no response" : code} ${count}`;
  }).join(" · ");
}

const PERCENTILES = [50, 90, 99];

/** As "50 % ≤ 5 ms · 90 % ≤ 25 ms · 99 % ≤ 1 s". Empty without responses. */
export function latencyText(serviceID: string, steps: readonly TrafficStep[]): string {
  let all = 0;
  const below = [...LATENCY_BOUNDS_MS, Infinity].map((_bound, at) => {
    all += sumOf(requestKey(serviceID, at), steps);
    return all;
  });
  if (all === 0) return "";
  return PERCENTILES.map((percent) => {
    const bound = LATENCY_BOUNDS_MS[below.findIndex((count) => count * 100 >= all * percent)];
    const ms = bound ?? Math.max(...LATENCY_BOUNDS_MS);
    const time = ms < 1_000 ? `${ms} ms` : `${ms / 1_000} s`;
    return `${percent} % ${bound === undefined ? ">" : "≤"} ${time}`;
  }).join(" · ");
}

function sumOf(key: string, steps: readonly TrafficStep[]): number {
  return steps.reduce((sum, { ports }) => sum + (ports[key]?.[0] ?? 0), 0);
}
