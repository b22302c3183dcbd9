import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:net";
import { test } from "node:test";
import { inspect } from "node:util";
import type { ConfigID, SecretID } from "../../../base/ids.ts";
import type { Transaction } from "../../../manager/store/store.ts";
import { NotLeaderError } from "../../../shared/cluster/not-leader.ts";
import type { Task } from "../../../shared/cluster/objects.ts";
import { makeTask, makeTaskSpec } from "../../../shared/cluster/testing/factories.ts";
import {
  eventually,
  type LoopbackAgent,
  LoopbackCluster,
  publish,
} from "../../testing/loopback-cluster.ts";
import { ask } from "../testing/fake-engine-api.ts";
import { FakeBackend } from "../testing/fake-manager.ts";
import { LoopbackApi } from "../testing/loopback-api.ts";
import { WORKERS_PATHS } from "./worker-view.ts";

/** Each planted text is "hush-" and its place, so a failure names the place. */
const MARKER = /hush-\w+/g;
const FILE = { name: "file", uid: "0", gid: "0", mode: 0o400 };
const SPEC = makeTaskSpec({
  containerSpec: {
    image: "web",
    command: ["server --password hush-command"],
    args: ["hush-argument"],
    env: ["PASSWORD=hush-variable", "DB=postgres://u:hush-url@localhost/db"],
    labels: { token: "hush-containerLabel" },
    healthcheck: { test: ["CMD", "check", "hush-check"] },
    mounts: [
      {
        type: "volume",
        source: "share",
        target: "/share",
        volumeOptions: { driverConfig: { name: "local", options: { o: "password=hush-mount" } } },
      },
    ],
    secrets: [{ secretID: "s" as SecretID, secretName: "s", file: FILE }],
    configs: [{ configID: "c" as ConfigID, configName: "c", file: FILE }],
  },
  logDriver: { name: "splunk", options: { "splunk-token": "hush-logOption" } },
});
const FAILURES: readonly Partial<Task["status"]>[] = [
  { state: "rejected", err: "failed to mount local volume: password=hush-mountError" },
  {
    state: "failed",
    err: 'starting container failed: exec: "hush-startError": executable file not found in $PATH',
  },
  { state: "failed", err: "hush-otherError" },
  {
    state: "failed",
    err: "task: non-zero exit (1)",
    findings: { logLines: ["open /hush-log: permission denied"], unresolved: ["hush-name"] },
  },
  { state: "failed", findings: { failedCheck: { exitCode: 1, output: "hush-checkOutput" } } },
  { state: "preparing", err: "hush-pullError" },
];

/** Gives the service of the running task a marker in each place, and a task for each failure. */
function plant(tx: Transaction, running: Task): void {
  const service = tx.get("service", running.serviceID) ?? assert.fail();
  const labels = { token: "hush-label", "weft.drain.timeout": "hush-wrongLabel" };
  const mode = { replicated: { replicas: 1 + FAILURES.length } };
  tx.put("secret", {
    id: "s" as SecretID,
    spec: { name: "s", labels: {}, data: btoa("hush-secret") },
  });
  tx.put("config", {
    id: "c" as ConfigID,
    spec: { name: "c", labels: {}, data: btoa("hush-config") },
  });
  tx.put("service", {
    ...service,
    spec: { ...service.spec, labels, mode, taskTemplate: SPEC },
    registryAuth: "hush-login",
    updateStatus: {
      state: "rollback_completed",
      message: "rollback completed",
      failure: { specVersion: 1, error: "hush-update" },
    },
  });
  const timestamp = new Date().toISOString();
  for (const [at, failure] of FAILURES.entries()) {
    const status = { ...running.status, ...failure, timestamp };
    tx.put("task", {
      ...makeTask({ serviceID: service.id, nodeID: running.nodeID ?? "", slot: at + 2 }),
      spec: SPEC,
      status,
    });
  }
}

function receivedBy({ tasks, payloads, mesh }: LoopbackAgent): string {
  const files = [...payloads.secrets.values(), ...payloads.configs.values()];
  return inspect([tasks, mesh, files.map((file) => Buffer.from(file).toString())], { depth: null });
}

/** Asks as a worker does on the managers' port. */
async function askAsWorker(manager: LoopbackApi, path: string): ReturnType<typeof ask> {
  const socket = `${manager.engine.directory}/workers.sock`;
  const port = createServer((connection) => manager.server.adopt(connection, "member"));
  await once(port.listen(socket), "listening");
  return await ask(`unix://${socket}`, path).finally(() => port.close());
}

test("no password of a failing service reaches a worker without its tasks", async () => {
  await using cluster = await LoopbackCluster.start();
  const [owner, other] = [await cluster.startAgent("n1"), await cluster.startAgent("n2")];
  const running = await publish(cluster, [owner, other]);
  await cluster.store.update((tx) => {
    plant(tx, running);
    tx.put("task", makeTask({ nodeID: other.nodeID }));
  });
  await eventually("the tasks", () => owner.tasks.length > 1 && other.tasks.length > 0);
  for (const place of ["secret", "config", "login", "mount"]) {
    assert.ok(receivedBy(owner).includes(`hush-${place}`), place);
  }
  assert.equal(receivedBy(other).match(MARKER), null);

  const backend = Object.assign(new FakeBackend(), { store: cluster.store, mesh: other.mesh });
  await using manager = await LoopbackApi.start({ backend });
  for (const path of WORKERS_PATHS) {
    const { status, text } = await askAsWorker(manager, `${path}?service=web`);
    assert.deepEqual([path, status, text.match(MARKER)], [path, 200, null]);
    if (path === "/weft/stats") continue;
    assert.match(text, /"Kind":"cannot-start"/);
    assert.match((await ask(manager.host, `${path}?service=web`)).text, /hush-mountError/);
  }
});

test("a manager does not ask the leader for a worker, because it would get a manager's answer", async () => {
  await using manager = await LoopbackApi.start();
  const backend = manager.backend.manager() ?? assert.fail();
  const requireLeadership = (): never => {
    throw new NotLeaderError();
  };
  manager.backend.manager = () => ({ ...backend, requireLeadership });
  const { headers } = await askAsWorker(manager, "/weft/overview");
  assert.equal(headers["x-weft-not-leader"], "1");
});
