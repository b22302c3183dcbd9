/** Messages stay short with ten thousand ports and a thousand nodes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { SystemError } from "../../base/errors.ts";
import { createLogger } from "../../base/logger.ts";
import { diagnoser } from "../../manager/causes/diagnosis.ts";
import { createMemoryStore } from "../../manager/store/testing/memory-store.ts";
import { makeNode, makePort, makeService } from "../../shared/cluster/testing/factories.ts";
import { statusMessage } from "./wire/node.ts";

const problems = (length: number, step: number, reasonOf = (_at: number) => "in use") =>
  Array.from({ length }, (_, at) => ({
    protocol: "udp" as const,
    publishedPort: 10_000 + at * step,
    reason: reasonOf(at),
  }));

test("a node names a few ports one by one, and many as ranges", () => {
  const messageOf = (...given: Parameters<typeof problems>) =>
    statusMessage({ ...makeNode(), portProblems: problems(...given) });
  assert.equal(messageOf(2, 1), "port 10000/udp: in use; port 10001/udp: in use");
  assert.equal(messageOf(10_000, 1), "ports 10000-19999/udp: in use");
  assert.match(messageOf(10_000, 2), /^ports 10000\/udp, .{50,100} and 9990 more: in use$/);
  assert.ok(messageOf(10_000, 1, (at) => `no interface eth${at}`).length < 1_000);
});

test("a task's error names ranges of ports, and the first nodes", async () => {
  const store = createMemoryStore();
  const busy = problems(200, 1);
  await store.update((tx) => {
    for (let at = 0; at < 100; at++) {
      tx.put("node", { ...makeNode({ hostname: `n${at}` }), portProblems: busy });
    }
  });
  const ports = busy.map(({ protocol, publishedPort }) => makePort({ protocol, publishedPort }));
  const service = {
    ...makeService(),
    endpoint: { spec: { mode: "vip", ports }, ports, virtualIPs: [] },
  } as const;
  const text = diagnoser(store.view(), 0)(service).causes[0]?.problem ?? "";
  assert.match(text, /^ports 10000-10199\/udp: in use on (n\d+, ){2}n\d+ and 97 more$/);
  await store.close();
});

test("a log line cuts a long value, and says how much is missing", () => {
  const lines: string[] = [];
  const long = "x".repeat(150_000);
  const log = createLogger({ write: (line) => lines.push(line) });
  for (const value of [long, new SystemError(long), [long]]) log.warn("failed", { value });
  assert.equal(lines.length, 3);
  for (const line of lines) assert.match(line, /^.{4000,4300}… \(14\d+ more characters\)"\n$/);
});
