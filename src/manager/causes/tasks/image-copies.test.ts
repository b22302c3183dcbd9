import assert from "node:assert/strict";
import { test } from "node:test";
import type { Task } from "../../../shared/cluster/objects.ts";
import { makeNode, makeService, makeTask } from "../../../shared/cluster/testing/factories.ts";
import { decodeFindings, encodeFindings } from "../../../shared/protocol/wire/findings.ts";
import { createMemoryStore } from "../../store/testing/memory-store.ts";
import { diagnoser } from "../diagnosis.ts";
import { taskErrors } from "../task-errors.ts";
import { imageCauses } from "./image-copies.ts";

async function errorOf(task: Task): Promise<string | undefined> {
  const [store, node] = [createMemoryStore(), makeNode()];
  await store.update((tx) => tx.put("node", node));
  return taskErrors(store.view(), 0)({ ...task, nodeID: node.id });
}

test("a preparing task shows the progress that its node has reported", async () => {
  const copying = (receivedBytes: number) => {
    const imageCopy = { receivedBytes, sizeBytes: 5 * 2 ** 30 };
    const findings = decodeFindings(encodeFindings({ imageCopy }));
    return errorOf(makeTask({ state: "preparing", status: { findings } }));
  };
  assert.equal(await copying(2 * 2 ** 30), "copying the image: 40% of 5 GiB");
  assert.equal(await copying(6 * 2 ** 30), "copying the image: 6 GiB");
});

test("a service's summary counts the tasks that wait for a copy", async () => {
  const [store, service] = [createMemoryStore(), makeService({ replicas: 1 })];
  const status = { findings: { imageCopy: { receivedBytes: 0, sizeBytes: 1 } } };
  const task = makeTask({ serviceID: service.id, slot: 1, state: "preparing", status });
  await store.update((tx) => tx.put("task", task));
  const { summary } = diagnoser(store.view(), 0)(service);
  assert.equal(summary, "0 of 1 task running, 1 copying the image");
});

test("a stopped service reports its lost image, and that of its rollback", () => {
  const specOf = (id: string) => {
    const pinnedImage = { id, content: id, architecture: "amd64" };
    return makeService({ replicas: 0, task: { containerSpec: { image: "app" }, pinnedImage } })
      .spec;
  };
  const service = { ...makeService(), spec: specOf("new"), previousSpec: specOf("old") };
  const problemsOf = (lost: string, previousSpec = service.previousSpec) => {
    const examined = { ...service, previousSpec, imageProblems: { [lost]: "lost" as const } };
    return diagnoser(createMemoryStore().view(), 0)(examined).causes.map(({ problem }) => problem);
  };
  const present = ["no reachable node has the image app, which new tasks need"];
  assert.deepEqual([problemsOf("new"), problemsOf("new", service.spec)], [present, present]);
  assert.deepEqual(problemsOf("old"), [
    "no reachable node has the earlier image app, which a rollback needs",
  ]);
  assert.deepEqual(problemsOf("replaced"), []);
  const [lost] = imageCauses({ ...service, imageProblems: { new: "lost" } });
  assert.match(lost?.fix ?? "", new RegExp(`update --image app ${service.spec.name}'`));
});
