import assert from "node:assert/strict";
import { test } from "node:test";
import { SystemError } from "../../../base/errors.ts";
import type { NodeID, SecretID } from "../../../base/ids.ts";
import { eventually, LoopbackCluster } from "../../../daemon/testing/loopback-cluster.ts";
import type { SecretReference, Task, TaskState } from "../../../shared/cluster/objects.ts";
import { makeTask, makeTaskSpec } from "../../../shared/cluster/testing/factories.ts";
import type { Plugins } from "../../../shared/plugins/plugins.ts";
import { NO_PLUGINS } from "../../../shared/plugins/testing/no-plugins.ts";

const HUSH = "hush-hush";
const FILE = { name: "key", uid: "0", gid: "0", mode: 0o444 };
const REFERENCE: SecretReference = { secretID: "s1" as SecretID, secretName: "key", file: FILE };

type Request = Readonly<Record<string, unknown>>;

/** A plugin that gives each task another value. `answer` changes that. */
function pluginsWith(requests: Request[], answer?: () => unknown): Plugins {
  const call = async (_method: string, body: unknown) => {
    const request = body as Request;
    requests.push(request);
    const value = Buffer.from(`${HUSH} of ${String(request["TaskID"])}`).toString("base64");
    return answer?.() ?? { Value: value, DoNotReuse: true };
  };
  return { ...NO_PLUGINS, find: async () => ({ call }) };
}

async function clusterWith(plugins: Plugins) {
  const cluster = await LoopbackCluster.start({ plugins });
  const agent = await cluster.startAgent("n1");
  await cluster.store.update((tx) => {
    const driver = { name: "vault" };
    const spec = { name: "key", labels: { a: "b" }, data: "", driver };
    tx.put("secret", { id: REFERENCE.secretID, spec });
  });
  const assign = (id: string, state: TaskState = "assigned") =>
    cluster.store.update((tx) => tx.put("task", readerOn(agent.nodeID, id, state)));
  const stored = (id: string) => cluster.store.view().get("task", id);
  /** The text that a task on the node reads. */
  const textFor = (id: string) => {
    const task = agent.tasks.find((assigned) => assigned.task.id === id)?.task;
    const [reference] = task?.spec.containerSpec.secrets ?? [];
    const data = agent.payloads.secrets.get(reference?.secretID ?? "");
    return data && Buffer.from(data).toString("utf8");
  };
  return { cluster, agent, assign, stored, textFor };
}

function readerOn(nodeID: NodeID, id: string, state: TaskState): Task {
  const containerSpec = { image: "busybox", hostname: "host", secrets: [REFERENCE] };
  return makeTask({ id, nodeID, state, spec: makeTaskSpec({ containerSpec }) });
}

test("each task gets a value of its own from the driver, until it runs", async () => {
  const requests: Request[] = [];
  const { cluster, agent, assign, textFor } = await clusterWith(pluginsWith(requests));
  await using _ = cluster;
  await assign("t1");
  await assign("t2");
  await eventually("both tasks", () => agent.tasks.length === 2);
  assert.deepEqual(["t1", "t2"].map(textFor), [`${HUSH} of t1`, `${HUSH} of t2`]);
  const [request = {}] = requests;
  assert.deepEqual(
    ["SecretName", "SecretLabels", "ServiceHostname", "TaskImage", "NodeID"].map(
      (key) => request[key],
    ),
    ["key", { a: "b" }, "host", "busybox", agent.nodeID],
  );
  await assign("t1", "running");
  await eventually("one value", () => agent.payloads.secrets.size === 1);
  assert.deepEqual(["t1", "t2"].map(textFor), [undefined, `${HUSH} of t2`]);
  assert.equal(agent.tasks.length, 2);
  assert.equal(requests.length, 2);
  assert.doesNotMatch(cluster.logged.join("\n"), new RegExp(HUSH));
});

test("a task without its secret is rejected with the driver's reason", async () => {
  const answers = [{ Err: "sealed" }, { Value: "" }, { Value: "***" }];
  const { cluster, agent, assign, stored } = await clusterWith(
    pluginsWith([], () => answers.shift()),
  );
  await using _ = cluster;
  const reasons = ["sealed", /^secret data must be larger than 0/, /no base64 in Value$/];
  for (const [index, reason] of reasons.entries()) {
    const id = `t${index}`;
    await assign(id);
    await eventually(`rejected for ${reason}`, () => stored(id)?.status.state === "rejected");
    const [, why = ""] =
      /^secret key from driver vault: (.*)$/.exec(stored(id)?.status.err ?? "") ?? [];
    if (typeof reason === "string") assert.equal(why, reason);
    else assert.match(why, reason);
  }
  assert.deepEqual(agent.payloads.secrets, new Map());
});

test("a task that its node knows already is not rejected while the plugin is away", async () => {
  const find = () => Promise.reject(new SystemError("no plugin"));
  const { cluster, agent, assign, stored } = await clusterWith({ ...NO_PLUGINS, find });
  await using _ = cluster;
  await assign("t1", "preparing");
  await eventually("the task", () => agent.tasks.length === 1);
  await eventually("the warning", () => cluster.logged.some((line) => line.includes("no plugin")));
  assert.equal(stored("t1")?.status.state, "preparing");
});
