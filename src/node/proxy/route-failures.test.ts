import assert from "node:assert/strict";
import { test } from "node:test";
import { FAILURE_MEMORY_MS, RouteFailures } from "./route-failures.ts";

test("failures count until a response, another task, or a long silence", () => {
  const failures = new RouteFailures();
  const look = (answered: number, unanswered: number, address = "10.0.0.1", now = 0) => {
    const servers = [{ address, port: 80, state: "live", share: 1 }] as const;
    const counts = new Map([["web", { answered, unanswered, rejected: 0, erred: 0 }]]);
    return failures.look([{ serviceID: "web", hosts: [], tls: "off", servers }], counts, now)[0]
      ?.kind;
  };
  assert.deepEqual([look(0, 5), look(0, 6), look(0, 6)], [undefined, "unanswered", "unanswered"]);
  assert.deepEqual([look(1, 7), look(1, 9), look(1, 10)], [undefined, undefined, "lapsed"]);
  assert.deepEqual([look(1, 11, "10.0.0.2"), look(1, 12, "10.0.0.2")], [undefined, "unanswered"]);
  assert.equal(look(1, 12, "10.0.0.2", FAILURE_MEMORY_MS), undefined);
});

for (const [outcome, kind] of [
  ["rejected", "rejected"],
  ["erred", "erring"],
] as const) {
  test(`a route is ${kind} after five such responses, until another response`, () => {
    const failures = new RouteFailures();
    const servers = [{ address: "10.0.0.1", port: 80, state: "live", share: 1 }] as const;
    const look = (count: number, answered = 0) => {
      const outcomes = { answered, unanswered: 0, rejected: 0, erred: 0, [outcome]: count };
      const route = { serviceID: "web", hosts: [], tls: "off", servers } as const;
      return failures.look([route], new Map([["web", outcomes]]), 0)[0]?.kind;
    };
    assert.deepEqual(
      [look(0), look(1), look(4), look(5), look(50, 1)],
      [undefined, undefined, undefined, kind, undefined],
    );
  });
}
