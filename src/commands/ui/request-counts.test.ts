import assert from "node:assert/strict";
import { test } from "node:test";
import { carriedSince } from "./cluster-feed.ts";
import { countersOf, latencyText, requestKey, statusText } from "./request-counts.ts";

/** Two nodes, each with these counts for the service s1. */
function counters(ok: number, failed: number, Latencies: readonly number[]) {
  const services = { s1: { Statuses: { "2xx": ok, "5xx": failed }, Latencies } };
  const rest = { At: 0, Nodes: [], Services: [], Tasks: [], Traffic: {}, Marks: [] };
  return countersOf({ ...rest, Requests: { n1: services, n2: services } });
}

test("the page sums the new requests of all nodes, and names their statuses and latency", () => {
  const first = [10, ...Array<number>(14).fill(0)];
  const slowest = [...Array<number>(11).fill(0), 2];
  const ports = carriedSince(counters(10, 0, first), counters(108, 2, [60, 0, 48, ...slowest]));
  assert.deepEqual(ports[requestKey("s1")], [200, 0]);
  const steps = [{ at: 0, countedMs: 1_000, ports }];
  assert.equal(statusText("s1", steps), "2xx 196 · 5xx 4");
  assert.equal(latencyText("s1", steps), "50 % ≤ 1 ms · 90 % ≤ 5 ms · 99 % > 30 s");
  assert.deepEqual([statusText("s2", steps), latencyText("s2", steps)], ["", ""]);
});

test("the counts of a proxy that answers again are no new requests", () => {
  assert.deepEqual(carriedSince({ n1: {}, n2: {} }, counters(5_000, 0, [5_000])), {});
});
