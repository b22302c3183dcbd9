/** Small clusters, in which members take turns to ping. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Random } from "../../base/random.ts";
import { seededRandom } from "../../base/testing/seeded-random.ts";
import { OUR_VERSIONS } from "./messages.ts";
import { step } from "./swim.ts";
import { initialState, nextDeadline, type SwimEvent, type SwimState } from "./swim-state.ts";
import { TIMINGS } from "./timings.ts";

const RUNS = 20;
const LATENCY_MS = 1;
const SETTLED_MS = 5_000;
const COUNTED_S = 20;
const NOTICED_MS_MAX = 2_850;

const addressOf = (node: string) => ({ host: node, port: 7946 });

interface Arrival {
  readonly at: number;
  readonly to: string;
  readonly event: SwimEvent;
}

function introductions(nodes: readonly string[]): Arrival[] {
  return nodes.flatMap((node) => {
    const address = addressOf(node);
    const alive = { kind: "alive", node, incarnation: 1, address } as const;
    const messages = [{ ...alive, meta: Buffer.alloc(0), versions: OUR_VERSIONS }];
    const event = { kind: "packet", from: address, messages } as const;
    return nodes.filter((to) => to !== node).map((to) => ({ at: 0, to, event }));
  });
}

/** A member crashes. Returns the cluster's pings in a second before that, and the time until all others declare it dead. */
function crash(size: number, random: Random) {
  const nodes = Array.from({ length: size }, (_, index) => `n${index + 1}`);
  const victim = random.next() < 0.5 ? "n1" : "n2";
  const countedUntil = SETTLED_MS + COUNTED_S * 1_000;
  const crashAt = countedUntil + random.next() * 2_000;
  const states = new Map<string, SwimState>(
    nodes.map((node) => [
      node,
      initialState({ node, address: addressOf(node), timings: TIMINGS }, 0, random),
    ]),
  );
  const arrivals = introductions(nodes);
  let pings = 0;
  for (let now = 0; now < crashAt + 10_000;) {
    const ticks = [...states].map(
      ([to, state]): Arrival => ({ at: nextDeadline(state, now), to, event: { kind: "tick" } }),
    );
    const next = [...arrivals, ...ticks].reduce((a, b) => (b.at < a.at ? b : a));
    if (arrivals.includes(next)) arrivals.splice(arrivals.indexOf(next), 1);
    now = Math.max(now, next.at);
    if (now >= crashAt) states.delete(victim);
    const state = states.get(next.to);
    if (state === undefined) continue;
    const result = step(state, next.event, now, random);
    states.set(next.to, result.state);
    if ([...states.values()].every(({ members }) => members.get(victim)?.state === "dead")) {
      return { pingsPerS: pings / COUNTED_S, noticedMs: now - crashAt };
    }
    for (const effect of result.effects) {
      if (effect.kind !== "packet") continue;
      const { messages, to } = effect;
      if (now >= SETTLED_MS && now < countedUntil && messages[0]?.kind === "ping") pings += 1;
      const event = { kind: "packet", from: addressOf(next.to), messages } as const;
      arrivals.push({ at: now + LATENCY_MS, to: to.host, event });
    }
  }
  return assert.fail(`${victim} is not declared dead`);
}

for (const size of [2, 3, 5]) {
  // One ping for each two members.
  const expected = (size * (size - 1)) / 2;
  test(`${size} members notice a crash in time, with ${expected} pings a second`, () => {
    const random = seededRandom(size);
    for (let run = 0; run < RUNS; run++) {
      const { pingsPerS, noticedMs } = crash(size, random);
      assert.ok(noticedMs > 0 && noticedMs <= NOTICED_MS_MAX, `noticed after ${noticedMs} ms`);
      assert.ok(Math.abs(pingsPerS - expected) <= expected * 0.1, `${pingsPerS} pings a second`);
    }
  });
}
