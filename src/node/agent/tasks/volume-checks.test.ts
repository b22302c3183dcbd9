import assert from "node:assert/strict";
import { test } from "node:test";
import { makeTask } from "../../../shared/cluster/testing/factories.ts";
import { outdatedVolumeOf, requireSoleWriter } from "./volume-checks.ts";

const OLD = { type: "nfs", o: "addr=old" };
const STACK = { "com.docker.stack.namespace": "site" };

for (const [what, volumeOptions, labels, expected] of [
  ["another server", { driverConfig: { options: { ...OLD, o: "addr=new" } } }, {}, "files"],
  ["the same options", { driverConfig: { options: { o: OLD.o, type: "nfs" } } }, {}, undefined],
  ["options that its stack has removed", { labels: STACK }, STACK, "files"],
  ["no options for a volume that the user has made", { labels: STACK }, {}, undefined],
  ["an external volume", {}, STACK, undefined],
] as const) {
  test(`a mount with ${what} is ${expected ? "reported" : "accepted"}`, async () => {
    const engine = { inspectVolume: async () => ({ driver: "local", options: OLD, labels }) };
    const mount = { type: "volume", source: "files", target: "/files", volumeOptions } as const;
    assert.equal(await outdatedVolumeOf(engine, [mount]), expected);
  });
}

test("a writer waits only for a running writer of its program and volume that managers do not know", () => {
  const mounting = (source: string, readOnly = false) =>
    makeTask({
      state: "running",
      spec: {
        containerSpec: {
          image: "db",
          mounts: [{ type: "volume", source, target: "/d", readOnly }],
        },
      },
    });
  const other = (task = mounting("data"), isAssigned = false) => ({
    task,
    status: task.status,
    isAssigned,
  });
  const task = mounting("data");
  assert.throws(() => requireSoleWriter(task, [other()]), /still writes to volume data/);
  const ended = { ...other(), status: { ...task.status, state: "shutdown" } } as const;
  requireSoleWriter(task, [
    ended,
    other(task, true),
    other(mounting("logs")),
    other({
      ...task,
      serviceAnnotations: { name: "worker", labels: {} },
      spec: { ...task.spec, containerSpec: { ...task.spec.containerSpec, image: "worker" } },
    }),
    other(mounting("data", true)),
  ]);
  requireSoleWriter(mounting("data", true), [other()]);
});
