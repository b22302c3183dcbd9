import assert from "node:assert/strict";
import { test } from "node:test";
import { fromBinary, toBinary } from "@bufbuild/protobuf";
import { FINDING_LIMITS, type TaskFindings } from "../../cluster/objects.ts";
import { TaskStatusReportSchema } from "../gen/weft_pb.ts";
import { decodeStatus, encodeStatus } from "./status.ts";

function received(findings: unknown): TaskFindings | undefined {
  const status = {
    timestamp: "2026-01-02T03:04:05.000Z",
    state: "failed",
    message: "started",
    findings: findings as TaskFindings,
  } as const;
  const bytes = toBinary(TaskStatusReportSchema, encodeStatus({ taskID: "t1", status }));
  return decodeStatus(fromBinary(TaskStatusReportSchema, bytes)).status.findings;
}

const range = { protocol: "tcp", first: 80, last: 90 } as const;
const listener = { protocol: "udp", port: 53 } as const;

test("findings come as they were sent", () => {
  const findings: TaskFindings = {
    listening: {
      served: [range],
      unserved: [{ protocol: "sctp", first: 9, last: 9 }],
      instead: [listener, { protocol: "tcp", port: 9, onlyAt: "::1" }],
      afterMs: 0,
    },
    outOfMemory: true,
    paused: true,
    disconnected: ["net1"],
    failedCheck: { exitCode: -1, output: "" },
    logLines: ["größe 🙂", "two"],
    missing: "device",
    waiting: { step: "networks", error: "in use" },
    unresolved: ["db"],
    unreached: [{ address: "10.0.1.2", port: 80 }],
    refusing: { listeners: [] },
    throttled: true,
    needsManager: true,
    outdatedVolume: "site_files",
    imageVolume: "/var/lib/data",
    strandedVolume: "/var/lib/data",
    declaredMounts: { targets: ["/var/lib/db"] },
  };
  assert.deepEqual(received(findings), findings);
  const none = { declaredMounts: { targets: [] } };
  assert.deepEqual(received(none), none);
  assert.deepEqual(received({ missing: "image" }), { missing: "image" });
});

test("the manager cuts long findings and removes control characters", () => {
  const many = <Item>(item: Item) => Array.from({ length: 100 }, () => item);
  const text = `\u001b[2Ja${"🙂".repeat(1_000)}`;
  const { listening, failedCheck, logLines, unresolved, disconnected, declaredMounts } = received({
    declaredMounts: { targets: many("/data") },
    disconnected: many("net1"),
    unresolved: many("db"),
    listening: { served: many(range), unserved: many(range), instead: many(listener) },
    failedCheck: { exitCode: 1, output: text },
    logLines: many(text),
  }) as Required<TaskFindings>;
  assert.deepEqual(
    {
      networks: disconnected.length,
      mounts: declaredMounts.targets.length,
      peers: unresolved?.length,
      ranges: Math.max(listening.served.length, listening.unserved.length),
      listeners: listening.instead.length,
      logLines: logLines.length,
      lineLength: logLines[0]?.length,
      outputLength: failedCheck.output.length,
    },
    FINDING_LIMITS,
  );
  for (const kept of [failedCheck.output, ...logLines])
    assert.ok(kept.startsWith(" [2Ja") && kept.isWellFormed());
});

test("the manager drops invalid and unknown findings, and keeps the others", () => {
  const ranges = [{ protocol: "quic" }, { first: 0 }, { first: 91 }, { last: 65_536 }, {}];
  const listeners = [{ protocol: "" }, { port: 0 }, { onlyAt: "here" }, { onlyAt: "::1%lo" }, {}];
  const findings = received({
    listening: {
      served: [],
      unserved: ranges.map((change) => ({ ...range, ...change })),
      instead: listeners.map((change) => ({ ...listener, ...change })),
    },
    missing: "luck",
    unresolved: ["$(reboot)"],
    unreached: [{ address: "db", port: 80 }],
    waiting: { step: "luck" },
  });
  assert.deepEqual(findings, { listening: { served: [], unserved: [range], instead: [listener] } });
});
