import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { ConnectionState } from "../../datapath/requests/connection-state.ts";
import { httpConnection, tlsConnection } from "../testing/connection-states.ts";
import { IDLE_MS } from "./connection-use.ts";
import { CONSTANT_USE_MS, continuesSince, startDrain, stepDrain } from "./drain-step.ts";

const TIMEOUT_MS = 30_000;
/** A connection's state at each time of the drain. */
type Course = (ms: number) => ConnectionState | "closed" | undefined;

/** The time of the stop signal. */
function signalMs(courses: readonly Course[], checkMs = 50): number {
  let drain = startDrain(TIMEOUT_MS);
  for (let ageMs = 0; ageMs < TIMEOUT_MS; ageMs += checkMs) {
    const open = courses.flatMap((course, index) => {
      const state = course(ageMs);
      return state === "closed" ? [] : [[`${index}`, state] as const];
    });
    const { state, delays } = stepDrain(drain, { ageMs, connections: new Map(open) });
    if (delays.size === 0) return ageMs;
    drain = state;
  }
  return TIMEOUT_MS;
}

/** HTTP/1 requests as pairs of start and end. */
const http =
  (...requests: readonly (readonly [number, number])[]) =>
  (ms: number) => {
    const passed = (at: 0 | 1) => requests.filter((times) => times[at] <= ms).length;
    const lastMs = Math.max(-60_000, ...requests.flat().filter((time) => time <= ms));
    return httpConnection(passed(0), passed(1), ms - lastMs);
  };
/** Requests of `takesMs` that begin every `everyMs`. */
const repeated = (takesMs: number, everyMs = takesMs, firstMs = -10) =>
  Array.from({ length: TIMEOUT_MS / everyMs + 1 }, (_, index) => {
    const startMs = firstMs + index * everyMs;
    return [startMs, startMs + takesMs] as const;
  });
/** Encrypted requests of 200 ms, one after the other. */
const busyHTTPS = (ms: number) => {
  const count = Math.floor(ms / 200);
  const times = { receivedMs: ms % 200, sentMs: ms % 200 };
  return tlsConnection({
    received: count * 300,
    sent: count * 900,
    unansweredBytes: 300,
    ...times,
  });
};
/** So many bytes in each millisecond, until 7 s. */
const flowing = (received: number, sent: number) => (ms: number) => {
  const flowMs = Math.min(ms, 7_000);
  const times = { receivedMs: ms - flowMs, sentMs: ms - flowMs };
  return tlsConnection({ received: flowMs * received, sent: flowMs * sent, ...times });
};

describe("the stop signal", () => {
  it("comes at once beside idle connections of any protocol", () => {
    const pong = tlsConnection({ unansweredBytes: 35, receivedMs: 5_000, sentMs: 5_080 });
    const unseen = tlsConnection({ record: undefined });
    assert.equal(signalMs([http([-9_000, -8_000]), () => pong, () => unseen]), 0);
  });

  it("waits for a client that may use its kept connection again", () => {
    assert.equal(signalMs([http([-600, -500])]), IDLE_MS - 500);
    const leaving: Course = (ms) => (ms < 400 ? http([-50, 0], [300, 350])(ms) : "closed");
    assert.equal(signalMs([leaving]), 400);
  });

  it("waits for an HTTP/1 request, however long it is silent", () => {
    assert.equal(signalMs([http([-50_000, 12_000])]), 12_000);
  });

  it("waits for a request that a kept connection sends late in the drain", () => {
    assert.equal(signalMs([http([-10, 5_000]), http([-9_000, -8_000], [4_900, 5_300])]), 5_300);
  });

  it("waits for a slow request after quick ones", () => {
    assert.equal(signalMs([http([-10, 10], [20, 30], [40, 50], [1_900, 8_000])]), 8_000);
  });

  it("waits for a response that the client has not read, and for a request that the task has not", () => {
    for (const queue of ["unsentBytes", "unreadBytes"]) {
      assert.equal(signalMs([(ms) => tlsConnection({ [queue]: ms < 6_000 ? 9 : 0 })]), 6_000);
    }
  });

  it("takes a pause between the requests of a client that stays", () => {
    const ms = signalMs([http(...repeated(200, 300, 1_900 - 7 * 300))]);
    assert.equal(ms, 2_100);
  });

  for (const checkMs of [50, 1_500]) {
    it(`does not wait for the timeout beside connections in constant use, with a check every ${checkMs} ms`, () => {
      const ms = signalMs([http(...repeated(200)), http(...repeated(70)), busyHTTPS], checkMs);
      assert.ok(ms >= CONSTANT_USE_MS && ms <= CONSTANT_USE_MS + Math.max(250, checkMs), `${ms}`);
    });
  }

  it("waits for a slow request beside such connections", () => {
    const ms = signalMs([http(...repeated(200)), http([-10, 6_000])]);
    assert.ok(ms >= 6_000 && ms <= 6_250, `${ms}`);
  });

  it("waits until the timeout while slow requests overlap", () => {
    const slow = [http(...repeated(3_000)), http(...repeated(3_000, 3_000, -1_500))];
    assert.equal(signalMs(slow), TIMEOUT_MS);
  });

  it("waits for a download or an upload of another protocol", () => {
    for (const transfer of [flowing(0, 1), flowing(1, 0), flowing(1, 80), flowing(450, 1)]) {
      assert.equal(signalMs([transfer]), 7_000 + IDLE_MS);
    }
  });

  it("distinguishes large answers from a download by the size of the client's messages", () => {
    const answered = (messageBytes: number) => (ms: number) => {
      const count = Math.floor(Math.min(ms, 7_000) / 200);
      const silentMs = ms - count * 200;
      const bytes = { received: count * messageBytes, sent: count * 100_000 };
      return tlsConnection({
        ...bytes,
        receivedSegments: 1 + count,
        receivedMs: silentMs,
        sentMs: silentMs,
      });
    };
    assert.equal(signalMs([answered(200)]), IDLE_MS);
    assert.equal(signalMs([answered(35)]), 7_000 + IDLE_MS);
  });

  it("waits for data in both directions only in an unknown protocol", () => {
    const other = { protocol: "other", unansweredBytes: 0 } as const;
    for (const record of [other, undefined]) {
      assert.equal(signalMs([(ms) => ({ ...flowing(1, 1)(ms), record })]), 7_000 + IDLE_MS);
    }
    assert.equal(signalMs([flowing(1, 1)]), IDLE_MS);
  });

  it("waits for the answer to an encrypted request", () => {
    const slow: Course = (ms) =>
      ms < 6_000 ? tlsConnection({ unansweredBytes: 150, receivedMs: ms + 3_000 }) : "closed";
    assert.equal(signalMs([slow]), 6_000);
    const unseen: Course = (ms) =>
      ms < 6_000 ? tlsConnection({ record: undefined, receivedMs: ms }) : "closed";
    assert.equal(signalMs([unseen]), 6_000);
  });

  it("waits for the answer to a short or an old request", () => {
    const other = { protocol: "other", unansweredBytes: 9 } as const;
    const requests = [
      (ms: number) => tlsConnection({ unansweredBytes: 40, receivedMs: ms, sentMs: ms + 900 }),
      (ms: number) => tlsConnection({ record: other, receivedMs: ms, sentMs: ms }),
      (ms: number) => tlsConnection({ unansweredBytes: 150, receivedMs: ms + TIMEOUT_MS - 1_000 }),
    ];
    for (const request of requests) {
      assert.equal(signalMs([(ms) => (ms < 6_000 ? request(ms) : "closed")]), 6_000);
    }
  });

  it("waits for a WebSocket's download, and not for its messages", () => {
    const record = { protocol: "upgraded", unansweredBytes: 200 } as const;
    const webSocket = (received: number, sent: number) => (ms: number) => ({
      ...flowing(received, sent)(ms),
      record,
    });
    assert.equal(signalMs([webSocket(0, 1), webSocket(1, 0)]), IDLE_MS);
    assert.equal(signalMs([webSocket(0, 50)]), 7_000 + IDLE_MS);
  });

  it("does not wait for a message that has had no answer for longer than the timeout", () => {
    assert.equal(signalMs([() => tlsConnection({ unansweredBytes: 9_000 })]), 0);
  });

  it("waits for connections about which nothing is certain", () => {
    const record = { protocol: "unsure", unansweredBytes: 0 } as const;
    assert.equal(signalMs([() => undefined]), TIMEOUT_MS);
    assert.equal(signalMs([(ms) => ({ ...flowing(1, 1)(ms), record })]), TIMEOUT_MS);
  });
});

describe("the only task of a service", () => {
  const servesMs = (course: (ms: number) => ConnectionState) => {
    let ageMs = 0;
    const continues = () =>
      continuesSince(course(0), course(ageMs), { ageMs, timeoutMs: TIMEOUT_MS });
    while (ageMs < TIMEOUT_MS && continues()) ageMs += 50;
    return ageMs;
  };

  it("serves until the request from before is answered, whatever follows it", () => {
    assert.equal(servesMs(http([-10, 3_000], [3_000, 9_000])), 3_000);
    assert.equal(servesMs(http([-20, -10], [100, 9_000])), 0);
    assert.equal(servesMs(busyHTTPS), IDLE_MS);
  });

  it("serves until a transfer has ended", () => {
    assert.equal(servesMs(flowing(0, 10)), 7_000 + IDLE_MS);
  });
});
