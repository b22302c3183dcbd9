import assert from "node:assert/strict";
import { test } from "node:test";
import type { RowResult, Update } from "./drains.ts";
import type { Row } from "./rows.ts";
import { renderDrains, summarizeDrains } from "./table.ts";

const counts = (lost: number) => ({
  sent: 200,
  losses: lost === 0 ? {} : { "curl error 52": lost },
});
const update = (near: number, far: number, tookMs: number): Update => ({
  near: counts(near),
  far: counts(far),
  tookMs,
});
const result = (row: Partial<Row>, drained: Update): RowResult => ({
  row: { protocol: "HTTP/1.1", server: "Caddy", stop: "exits", promised: [], ...row },
  drained,
  atOnce: update(7, 9, 2_500),
});

test("Weft's default stands beside the signal at once, and each protocol is named once", () => {
  const rows = [
    result({ server: "nginx", stop: "graceful", promised: ["near", "far"] }, update(0, 0, 3_940)),
    result({}, update(0, 3, 6_000)),
    result({ protocol: "gRPC" }, update(1, 2, 12_000)),
  ];
  assert.deepEqual(renderDrains({ rows }).split("\n").slice(2, 7), [
    "                           | Weft's default                   | signal at once",
    "          server           |        near  80 ms away    time  |      near  80 ms away   time",
    "HTTP/1.1  nginx, graceful  |  * 0 of 200  * 0 of 200   3.9 s  |  7 of 200    9 of 200  2.5 s",
    "          Caddy, exits     |    0 of 200    3 of 200   6.0 s  |  7 of 200    9 of 200  2.5 s",
    "gRPC      Caddy, exits     |    1 of 200    2 of 200  12.0 s  |  7 of 200    9 of 200  2.5 s",
  ]);
});

test("only a promised client's loss with Weft's default is above the limit", () => {
  const rows = [result({ balancer: "HAProxy", promised: ["near"] }, update(2, 3, 4_000))];
  const lines = renderDrains({ rows }).split("\n");
  assert.deepEqual(
    lines.filter((line) => line.includes("above")),
    ["HTTP/1.1 behind HAProxy, Caddy, exits, near: 2 lost is above the limit of 0"],
  );
});

test("the manual has the distant clients without a balancer, and no limits", () => {
  const rows = [
    result({ balancer: "HAProxy" }, update(4, 5, 4_000)),
    result({ promised: ["far"] }, update(0, 3, 4_000)),
    result({ server: "nginx" }, update(0, 1, 4_000)),
  ];
  assert.deepEqual(summarizeDrains({ rows }).split("\n").slice(2), [
    "          server  Weft's default  signal at once",
    "HTTP/1.1  exits         4 of 400       18 of 400",
  ]);
});

test("the long form says which client lost requests, and how", () => {
  const rows = [result({}, update(0, 3, 4_000))];
  assert.deepEqual(renderDrains({ rows }).split("\n").slice(-4), [
    "Losses by client:",
    "  HTTP/1.1, Caddy, exits, Weft's default, 80 ms away: 3 curl error 52",
    "  HTTP/1.1, Caddy, exits, signal at once, near: 7 curl error 52",
    "  HTTP/1.1, Caddy, exits, signal at once, 80 ms away: 9 curl error 52",
  ]);
});
