import assert from "node:assert/strict";
import { constants } from "node:os";
import { test } from "node:test";
import type { Libc } from "../../../kernel/system/libc.ts";
import { bindSCTP, hasSCTP } from "./sctp-port.ts";

const { EADDRINUSE, EAFNOSUPPORT, EPROTONOSUPPORT } = constants.errno;

/** A kernel that answers `bind` with these results, one after the other. */
function kernel(socket: number, ...binds: readonly number[]) {
  const closed: number[] = [];
  const results = [...binds];
  const calls = {
    socket: () => socket,
    setsockopt: () => 0,
    bind: () => results.shift() ?? 0,
    close: (fd: number) => closed.push(fd),
  } as unknown as Libc;
  return { calls, closed };
}

test("a reserved SCTP port is bound until it is released", async () => {
  const { calls, closed } = kernel(7);
  const port = await bindSCTP(90, "::", calls);
  assert.deepEqual(closed, []);
  await port.close();
  assert.deepEqual(closed, [7]);
});

test("another process keeps its SCTP port", async () => {
  const { calls, closed } = kernel(7, -EADDRINUSE);
  await assert.rejects(bindSCTP(90, "::", calls), { code: "EADDRINUSE" });
  assert.deepEqual(closed, [7]);
});

test("a host without IPv6 says so, and one without SCTP has nothing to bind", async () => {
  await assert.rejects(bindSCTP(90, "::", kernel(-EAFNOSUPPORT).calls), { code: "EAFNOSUPPORT" });
  const without = kernel(-EPROTONOSUPPORT);
  await (await bindSCTP(90, "::", without.calls)).close();
  assert.deepEqual(without.closed, []);
});

test("a kernel has SCTP if it opens a socket", () => {
  const { calls, closed } = kernel(7);
  assert.equal(hasSCTP(calls), true);
  assert.deepEqual(closed, [7]);
  assert.equal(hasSCTP(kernel(-EPROTONOSUPPORT).calls), false);
});
