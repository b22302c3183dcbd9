import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { ConnectionState } from "../../datapath/requests/connection-state.ts";
import { httpConnection, tlsConnection } from "../testing/connection-states.ts";
import { IDLE_MS } from "./connection-use.ts";
import {
  CONSTANT_USE_MS,
  continuesSince,
  type History,
  historyWith,
  startDrain,
  stepDrain,
} from "./drain-step.ts";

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
    receivedSegments: count,
    sent: count * 900,
    sentSegments: count,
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

const RECORDS = [
  { protocol: "opaque", unansweredBytes: 0 },
  { protocol: "other", unansweredBytes: 0 },
  undefined,
] as const;

type Load = Readonly<Record<"asked" | "answered" | "everyMs" | "takesMs", number>>;

/** A query of `asked` bytes in every period. The last one began `agoMs` before the drain. */
const queries =
  (record: (typeof RECORDS)[number], { asked, answered, everyMs, takesMs }: Load, agoMs = 0) =>
  (ms: number) => {
    const receivedMs = (ms + agoMs) % everyMs;
    const isOpen = receivedMs < takesMs;
    const begun = 2 + Math.floor((ms + agoMs) / everyMs);
    const done = isOpen ? begun - 1 : begun;
    return tlsConnection({
      record: record && { ...record, unansweredBytes: isOpen ? asked : 0 },
      received: begun * asked,
      receivedSegments: begun,
      sent: done * answered,
      sentSegments: done,
      receivedMs,
      sentMs: receivedMs - takesMs + (isOpen ? everyMs + 1 : 0),
    });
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

  it("does not wait for data in both directions", () => {
    for (const record of RECORDS) {
      assert.equal(signalMs([(ms) => ({ ...flowing(1, 1)(ms), record })]), IDLE_MS);
    }
  });

  for (const record of RECORDS) {
    const protocol = record?.protocol ?? "an unseen protocol";

    it(`waits at most 3 s for a pool's short queries in ${protocol}`, () => {
      const sizes = [
        [30, 30],
        [30, 1_000],
        [1_000, 30],
        [200, 100_000],
        [100_000, 200],
        ...(record?.protocol === "opaque"
          ? []
          : ([
              [30, 3_000],
              [3_000, 30],
              [30, 100_000],
            ] as const)),
      ] as const;
      const paces = [
        [1, 1_000, 2],
        [1, 100, 2],
        [1, 70, 70],
        [10, 330, 120],
        [50, 5_000, 150],
      ] as const;
      for (const [asked, answered] of sizes) {
        for (const [count, everyMs, takesMs] of paces) {
          // Without a pause, so much data is a transfer.
          if (everyMs === takesMs && asked + answered > 100_000) continue;
          const pool = Array.from({ length: count }, (_, index) =>
            queries(record, { asked, answered, everyMs, takesMs }, (index * everyMs) / count + 33),
          );
          const ms = signalMs(pool);
          assert.ok(ms <= 3_000, `${ms} ms for ${[asked, answered, count, everyMs].join()}`);
        }
      }
    });

    it(`waits for a slow query and for its long answer beside such a pool in ${protocol}`, () => {
      const pool = queries(record, { asked: 90, answered: 90, everyMs: 100, takesMs: 2 }, 10);
      const slow: Course = (ms) => {
        const flowMs = Math.min(Math.max(ms - 5_000, 0), 3_000);
        return tlsConnection({
          record: record && { ...record, unansweredBytes: flowMs === 0 ? 90 : 0 },
          sent: 500 + flowMs * 10,
          receivedMs: ms,
          ...(flowMs > 0 && { sentMs: ms - 5_000 - flowMs }),
        });
      };
      assert.equal(signalMs([pool, slow]), 8_000 + IDLE_MS);
    });

    it(`waits for a download that follows short queries in ${protocol}`, () => {
      const pool = queries(record, { asked: 90, answered: 90, everyMs: 100, takesMs: 2 });
      const dump: Course = (ms) => {
        if (ms < 1_050) return pool(ms);
        const before = pool(1_050);
        const sent = before.sent + Math.min(ms, 7_000) - 1_000;
        return { ...before, sent, receivedMs: ms - 1_000, sentMs: Math.max(0, ms - 7_000) };
      };
      assert.equal(signalMs([dump]), 7_000 + IDLE_MS);
    });

    it(`waits for a transfer whose receiver acknowledges it in ${protocol}`, () => {
      for (const [asked, answered] of [
        [40, 65_536],
        [65_536, 40],
      ] as const) {
        const transfer = queries(record, { asked, answered, everyMs: 10, takesMs: 5 });
        assert.equal(signalMs([(ms) => (ms < 7_000 ? transfer(ms) : "closed")]), 7_000);
      }
    });
  }

  it("waits for the answer to an encrypted request", () => {
    const slow: Course = (ms) =>
      ms < 6_000 ? tlsConnection({ unansweredBytes: 150, receivedMs: ms + 3_000 }) : "closed";
    assert.equal(signalMs([slow]), 6_000);
    const unseen: Course = (ms) =>
      ms < 6_000 ? tlsConnection({ record: undefined, receivedMs: ms }) : "closed";
    assert.equal(signalMs([unseen]), 6_000);
  });

  it("waits for the answer to a short or an old request", () => {
    const other = { protocol: "other", unansweredBytes: 5 } as const;
    const requests = [
      (ms: number) => tlsConnection({ unansweredBytes: 40, receivedMs: ms, sentMs: ms + 900 }),
      (ms: number) => tlsConnection({ record: other, receivedMs: ms, sentMs: ms }),
      (ms: number) => tlsConnection({ unansweredBytes: 150, receivedMs: ms + TIMEOUT_MS - 1_000 }),
    ];
    for (const request of requests) {
      assert.equal(signalMs([(ms) => (ms < 6_000 ? request(ms) : "closed")]), 6_000);
    }
  });

  it("waits for a WebSocket's download, and not for an answer to its message", () => {
    const record = { protocol: "upgraded", unansweredBytes: 200 } as const;
    assert.equal(signalMs([(ms) => tlsConnection({ record, receivedMs: ms })]), IDLE_MS);
    assert.equal(signalMs([(ms) => ({ ...flowing(0, 50)(ms), record })]), 7_000 + IDLE_MS);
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
    let history: History | undefined;
    const continues = () => {
      const time = { ageMs, timeoutMs: TIMEOUT_MS };
      history = historyWith(history, course(ageMs), time);
      return continuesSince(history, time);
    };
    while (ageMs < TIMEOUT_MS && continues()) ageMs += 50;
    return ageMs;
  };

  it("serves until the request from before is answered, whatever follows it", () => {
    assert.equal(servesMs(http([-10, 3_000], [3_000, 9_000])), 3_000);
    assert.equal(servesMs(http([-20, -10], [100, 9_000])), 0);
    assert.equal(servesMs(busyHTTPS), 200);
  });

  it("serves no longer for a pool than until its next query", () => {
    const load = { asked: 90, answered: 90, everyMs: 500, takesMs: 2 };
    for (const record of RECORDS) assert.equal(servesMs(queries(record, load, 100)), 450);
  });

  it("serves until a transfer has ended", () => {
    assert.equal(servesMs(flowing(0, 10)), 7_000 + IDLE_MS);
  });
});
