import assert from "node:assert/strict";
import { test } from "node:test";
import { defined } from "../../../base/data/defined.ts";
import type { ConfigID } from "../../../base/ids.ts";
import type { ConfigReference, Mount } from "../objects.ts";
import { makeService, makeTask } from "../testing/factories.ts";
import { isTaskDirty } from "./task-dirty.ts";

function reference(name: string, mode = 0o444): ConfigReference {
  return {
    configID: "c1" as ConfigID,
    configName: "conf",
    file: { name, uid: "0", gid: "0", mode },
  };
}

test("the same configs in another order are no change, and other configs are", () => {
  const task = (configs: readonly ConfigReference[]) => ({
    containerSpec: { image: "nginx", configs },
  });
  const service = makeService({ task: task([reference("/a"), reference("/b")]) });
  const isDirty = (configs: readonly ConfigReference[]) => {
    const spec = { ...service.spec.taskTemplate, ...task(configs) };
    return isTaskDirty(service, makeTask({ spec, specVersion: { index: 0 } }), undefined);
  };
  assert.equal(isDirty([reference("/a"), reference("/b")]), false);
  assert.equal(isDirty([reference("/b"), reference("/a")]), false);
  assert.equal(isDirty([reference("/b"), reference("/a", 0o400)]), true);
  assert.equal(isDirty([reference("/b")]), true);
});

test("a bind mount's default propagation is no change, and another one is", () => {
  const task = (bindOptions: Mount["bindOptions"]) => ({
    containerSpec: {
      image: "nginx",
      mounts: [{ type: "bind", source: "/a", target: "/b", ...defined({ bindOptions }) } as const],
    },
  });
  const service = makeService({ task: task({ nonRecursive: true }) });
  const isDirty = (bindOptions: Mount["bindOptions"]) => {
    const spec = { ...service.spec.taskTemplate, ...task(bindOptions) };
    return isTaskDirty(service, makeTask({ spec, specVersion: { index: 0 } }), undefined);
  };
  assert.equal(isDirty({ nonRecursive: true, propagation: "rprivate" }), false);
  assert.equal(isDirty({ nonRecursive: true, propagation: "rshared" }), true);
  assert.equal(isDirty(undefined), true);
});
