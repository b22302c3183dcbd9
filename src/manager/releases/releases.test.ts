/** Releases in a simulated cluster: their results, the undo, and `weft rollback`. */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import type { PayloadKind } from "../../shared/cluster/objects.ts";
import { isStopFirst } from "../../shared/cluster/services/update-config.ts";
import { encodePack, packSource } from "../../shared/cluster/tasks/packs.ts";
import { makePort } from "../../shared/cluster/testing/factories.ts";
import { UNNAMED_LABEL } from "../../shared/cluster/volumes/project-mounts.ts";
import { diagnoser } from "../causes/diagnosis.ts";
import { setPayload } from "../control/payloads/payload-writes.ts";
import { promoteCanary } from "../control/services/canary-writes.ts";
import { isCurrent, versionsOf } from "../store/queries/payload-versions.ts";
import { deleteRelease, RELEASES_KEPT, releasesOf } from "../store/records/releases.ts";
import { putRestores, type Restore } from "../store/records/snapshot-records.ts";
import { withCurrentPayloads } from "./stack-writes.ts";
import { body, ReleasedStack, STACK_LABELS } from "./testing/released-stack.ts";

const port = (PublishedPort: number, more = {}) => ({
  EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort, ...more }] },
});
const TWO = { Mode: { Replicated: { Replicas: 2 } } };
const DATA = { container: { Mounts: [{ Type: "volume", Source: "data", Target: "/data" }] } };
const AFTER_MIGRATION = { labels: { "weft.after": "migrate" } };
const web = (image: string, more = {}) => body("web", image, { ...port(8080), ...more });
const worker = (image: string, more = {}) => body("worker", image, more);
const db = (image: string) => body("db", image, DATA);
const migrate = (image: string, more = {}) =>
  body("migrate", image, {
    Mode: { ReplicatedJob: {} },
    task: { RestartPolicy: { Condition: "none" } },
    ...more,
  });
const stays = (stack: ReleasedStack) =>
  stack.releases[0]?.Failure?.Stayed.map(({ Service, As }) => `${Service} ${As}`);

/** The images with which the migration has had a task. */
const jobRuns = (stack: ReleasedStack) =>
  stack.cluster.store
    .view()
    .tasksOfService(stack.service("migrate").id)
    .map(({ spec }) => spec.containerSpec.image)
    .sort();

/** A version with a config and a secret of its own. */
function withFiles(image: string, text: string) {
  const payload = (Name: string) => [{ Name, Labels: STACK_LABELS, Data: btoa(text) }];
  const container = {
    Configs: [{ ConfigID: "x", ConfigName: "page", File: { Name: "/page" } }],
    Secrets: [{ SecretID: "x", SecretName: "key", File: { Name: "key" } }],
  };
  return [
    [web(image, { container })],
    { Configs: payload("page"), Secrets: payload("key") },
  ] as const;
}

/** The content that the web service has, and the current one. */
function contentOf(stack: ReleasedStack, kind: PayloadKind): readonly string[] {
  const snapshot = stack.cluster.store.view();
  const { configs, secrets } = stack.service("web").spec.taskTemplate.containerSpec;
  const id = kind === "config" ? configs?.[0]?.configID : secrets?.[0]?.secretID;
  const current = versionsOf(snapshot, kind, kind === "config" ? "page" : "key").find(isCurrent);
  return [snapshot.get(kind, id ?? ""), current].map((payload) => atob(payload?.spec.data ?? ""));
}

it("the plan refuses a mount that every Engine would reject", async () => {
  await using stack = await ReleasedStack.start();
  const commit = (mount: object) =>
    stack.commit([body("db", "v1", { container: { Mounts: [{ Type: "volume", ...mount }] } })]);
  await assert.rejects(commit({ Source: "v", Target: "/data" }), /volume v needs a name of/);
  await assert.rejects(commit({ Target: "v:/data" }), /volume v needs a name of/);
  await assert.rejects(commit({ Source: "rows", Target: "data" }), /data is no absolute path/);
  await commit({ Source: "v", Target: "/data", VolumeOptions: { DriverConfig: { Name: "nas" } } });
});

it("a release gets no verdict while a restore keeps its service without tasks", async () => {
  await using stack = await ReleasedStack.start();
  await stack.deploy([db("db:1")]);
  const copies = [{ volume: "data", users: [] }];
  const restore = { snapshotID: "a1", copies, spared: [], written: [], state: { kind: "running" } };
  await stack.cluster.store.update((tx) => putRestores(tx, [restore as unknown as Restore]));
  await stack.deploy([db("crash")]);
  assert.equal(stack.results, "2 under way *, 1 good");
});

describe("a passed health check", () => {
  async function checkedStack(): Promise<ReleasedStack> {
    const stack = await ReleasedStack.start();
    stack.cluster.checked.add("v1").add("v2");
    return stack;
  }

  /** The whole seconds until the last release has its result. */
  async function secondsOf(stack: ReleasedStack, commit: Promise<unknown>): Promise<number> {
    await commit;
    let seconds = 0;
    for (await stack.wait(0); stack.releases[0]?.Result === "under way" && seconds < 60; seconds++)
      await stack.wait(1);
    assert.equal(stack.releases[0]?.Result, "good");
    return seconds;
  }

  it("ends the wait of a first deploy, an update and a rollback", async () => {
    await using stack = await checkedStack();
    assert.equal(await secondsOf(stack, stack.commit([web("v1", TWO)])), 0);
    assert.equal(await secondsOf(stack, stack.commit([web("v2", TWO)])), 0);
    assert.equal(await secondsOf(stack, stack.commitRollback()), 0);
    assert.deepEqual(stack.running, { web: "v1 v1" });
  });

  it("does not end the wait for a service without one, or for the file's monitor", async () => {
    await using stack = await checkedStack();
    assert.equal(await secondsOf(stack, stack.commit([web("v1"), worker("plain")])), 5);
    const monitored = web("v2", { UpdateConfig: { Monitor: 20e9 } });
    assert.equal(await secondsOf(stack, stack.commit([monitored, worker("plain")])), 20);
  });

  it("keeps the delay between two replicas", async () => {
    await using stack = await checkedStack();
    const slow = { ...TWO, UpdateConfig: { Parallelism: 1, Delay: 10e9 } };
    await stack.deploy([web("v1", slow)]);
    assert.equal(await secondsOf(stack, stack.commit([web("v2", slow)])), 10);
  });

  it("changes nothing for Docker's own update of a released service", async () => {
    await using stack = await checkedStack();
    await stack.deploy([web("v1")]);
    const { cluster } = stack;
    const marks = () => cluster.running(stack.service("web").id).map((task) => task.isOfRelease);
    assert.deepEqual(marks(), [true]);
    await cluster.store.update((tx) => {
      const { updateStatus: _status, ...service } = stack.service("web");
      const taskTemplate = { ...service.spec.taskTemplate, forceUpdate: 1 };
      const specVersion = { index: service.version.index + 1 };
      tx.put("service", { ...service, spec: { ...service.spec, taskTemplate }, specVersion });
    });
    await stack.wait(4);
    assert.equal(stack.service("web").updateStatus?.state, "updating");
    assert.deepEqual(marks(), [undefined]);
    await stack.wait(2);
    assert.equal(stack.service("web").updateStatus?.state, "completed");
  });
});

describe("a failed release", () => {
  it("keeps no advice to run its job again, because the job has gone back", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([migrate("done:1")]);
    const { Failure } = await stack.deploy([migrate("crash")]);
    assert.deepEqual(
      Failure?.Causes?.map(({ Fix }) => Fix.includes("--force")),
      [false],
    );
  });

  it("is undone as a whole, and its only replica serves throughout", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([web("v1"), worker("v1")]);
    await stack.commit([web("crash"), worker("v2")]);
    const { Failure, Reason } = await stack.wait(60, () =>
      assert.equal(stack.running["web"], "v1"),
    );
    assert.deepEqual(stack.running, { web: "v1", worker: "v1" });
    assert.equal(stack.results, "2 failed, 1 good *");
    assert.equal(Reason, "shop_web: it has failed 3 times in a row");
    assert.ok(stack.cluster.store.view().get("task", Failure?.TaskID ?? ""), "its logs are gone");
  });

  it("points to no log of a task that has never started", async () => {
    await using stack = await ReleasedStack.start();
    stack.cluster.fates.set("refused", "rejected");
    await stack.deploy([web("v1")]);
    const { Result, Failure } = await stack.deploy([web("refused")]);
    assert.deepEqual([Result, Failure?.TaskID], ["failed", undefined]);
  });

  for (const [way, last] of [
    ["an undo", "crash"],
    ["a rollback", "v2"],
  ] as const) {
    it(`leaves a service of other commands the volume that has taken its anonymous files, in ${way}`, async () => {
      await using stack = await ReleasedStack.start();
      await stack.deploy([web("v1"), worker("v1")]);
      await stack.cluster.store.update((tx) => {
        for (const release of releasesOf(tx, "shop")) deleteRelease(tx, release);
      });
      const VolumeOptions = { Labels: { [UNNAMED_LABEL]: "/data" } };
      const Mounts = [{ Type: "volume", Source: "named", Target: "/data", VolumeOptions }];
      await stack.deploy([web("v2", { container: { Mounts } }), worker(last)]);
      if (way === "a rollback") await stack.rollBack();
      const { image, mounts } = stack.service("web").spec.taskTemplate.containerSpec;
      assert.deepEqual([image, mounts?.map(({ source }) => source)], ["v1", ["named"]]);
    });
  }

  for (const way of ["scaled to 0", "pruned"]) {
    it(`keeps the taken files in a rollback, if the service was ${way} meanwhile`, async () => {
      await using stack = await ReleasedStack.start();
      await stack.deploy([web("v1"), worker("v1")]);
      await stack.cluster.store.update((tx) => {
        for (const release of releasesOf(tx, "shop")) deleteRelease(tx, release);
        const { description = assert.fail(), ...node } = tx.get("node", "n1") ?? assert.fail();
        const volumes = { localVolumes: ["named"], filledVolumes: ["named"] };
        tx.put("node", { ...node, description: { ...description, ...volumes } });
      });
      const VolumeOptions = { Labels: { [UNNAMED_LABEL]: "/data" } };
      const Mounts = [{ Type: "volume", Source: "named", Target: "/data", VolumeOptions }];
      await stack.deploy([web("v2", { container: { Mounts } }), worker("v1")]);
      const none = { container: { Mounts }, Mode: { Replicated: { Replicas: 0 } } };
      if (way === "pruned") await stack.deploy([worker("v1")], { Prune: true });
      else await stack.deploy([web("v2", none), worker("v1")]);
      await stack.wait(60);
      await stack.rollBack(0);
      const { image, mounts } = stack.service("web").spec.taskTemplate.containerSpec;
      assert.deepEqual([image, mounts?.map(({ source }) => source)], ["v1", ["named"]]);
    });
  }

  it("is undone in a stack of other commands, whose unchanged services never restart", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([web("v1"), worker("v1")]);
    await stack.cluster.store.update((tx) => {
      for (const release of releasesOf(tx, "shop")) deleteRelease(tx, release);
    });
    const before = stack.service("web");
    await stack.deploy([web("v1"), worker("crash")]);
    assert.deepEqual(stack.running, { web: "v1", worker: "v1" });
    assert.equal(stack.results, "1 failed, 0 good *");
    assert.deepEqual(stack.service("web"), before);
  });

  it("gives way to a deploy of the old file, which ends the warning", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([web("v1")]);
    await stack.deploy([web("crash")]);
    await stack.deploy([web("v1")]);
    assert.equal(stack.results, "3 good *, 2 failed, 1 good");
    assert.equal(stack.service("web").updateStatus, undefined);
  });

  it("stays in a new stack, and a rollback may return to it after it has recovered", async () => {
    await using stack = await ReleasedStack.start();
    const { Failure } = await stack.deploy([web("crash"), worker("v1")]);
    assert.deepEqual([stack.results, Failure?.IsUndone], ["1 failed *", false]);
    stack.cluster.fates.delete("crash");
    await stack.wait(60);
    await stack.deploy([web("v2"), worker("v2")]);
    await stack.rollBack();
    assert.deepEqual(stack.running, { web: "crash", worker: "v1" });
    assert.equal(stack.results, "3 good *, 2 good, 1 failed");
  });

  it("keeps the program's error and log, although its undo removes the new service", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([web("v1")]);
    await stack.commit([web("v1"), migrate("crash")]);
    assert.equal((await stack.wait(2)).Result, "under way", "the log has not arrived");
    await stack.cluster.store.update((tx) => {
      for (const task of tx.tasksOfService(stack.service("migrate").id))
        tx.put("task", {
          ...task,
          status: { ...task.status, findings: { logLines: ["no table"] } },
        });
    });
    const { Failure } = await stack.wait(1);
    assert.deepEqual(
      Failure?.Causes?.map(({ Output }) => Output?.Lines),
      [["no table"]],
    );
    assert.deepEqual(stack.running, { web: "v1" });
  });

  it("starts no version after a failed migration, and does not repeat that job", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([migrate("done:1"), web("v1", AFTER_MIGRATION), worker("v1")]);
    await stack.commit([migrate("crash"), web("v2", AFTER_MIGRATION), worker("v2")]);
    await stack.wait(60, () => assert.equal(stack.running["web"], "v1"));
    assert.deepEqual(stack.running, { migrate: "", web: "v1", worker: "v1" });
    assert.deepEqual([stays(stack), jobRuns(stack)], [[], ["crash", "done:1"]]);
    await stack.cluster.updateService(stack.service("web").id, (spec) => ({
      ...spec,
      mode: { replicated: { replicas: 2 } },
    }));
    await stack.wait(10);
    assert.equal(stack.running["web"], "v1 v1", "a new replica waits for the failed job");
  });

  it("cancels a migration that has not begun", async () => {
    await using stack = await ReleasedStack.start();
    const after = { labels: { "weft.after": "worker" } };
    await stack.deploy([migrate("done:1", after), worker("v1")]);
    await stack.commit([migrate("done:2", after), worker("crash")]);
    const hasRun = () =>
      stack.cluster.store
        .view()
        .list("task")
        .some(
          ({ spec, status }) =>
            spec.containerSpec.image === "done:2" && status.state === "complete",
        );
    await stack.wait(60, () => assert.ok(!hasRun()));
    assert.deepEqual([stays(stack), jobRuns(stack)], [[], ["done:1"]]);
    assert.equal((await stack.deploy([migrate("done:2", after), worker("v2")])).Result, "good");
    assert.ok(hasRun());
  });

  it("leaves a database a version that has run, but not one that could not start", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([db("db:1"), web("v1")]);
    stack.cluster.missing.add("db:9");
    await stack.deploy([db("db:9"), web("v2")]);
    assert.deepEqual([stack.running, stays(stack)], [{ db: "db:1", web: "v1" }, []]);
    await stack.deploy([db("db:2"), web("crash")]);
    await stack.wait(60);
    assert.deepEqual(
      [stack.running, stays(stack)],
      [{ db: "db:2", web: "v1" }, ["shop_db database"]],
    );
    assert.equal(stack.results, "3 failed, 2 failed, 1 good");
  });

  it("brings back pruned services with their ports, and removes the new ones", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([web("v1"), worker("v1")]);
    const next = [body("site", "crash", port(8080)), body("cache", "v2"), worker("v1")];
    await stack.deploy(next, { Prune: true });
    assert.deepEqual(stack.running, { web: "v1", worker: "v1" });
    assert.equal(stack.service("web").endpoint?.ports[0]?.publishedPort, 8080);
  });

  it("returns the other services if one's earlier port is taken", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([web("v1"), worker("v1")]);
    await stack.commit([web("v2", port(8081)), worker("crash")]);
    const ports = [makePort({ publishedPort: 8080 })];
    await stack.cluster.createService({ id: "other", name: "other", ports });
    const { Failure } = await stack.wait(60);
    assert.deepEqual(stack.running, { web: "v2", worker: "v1" });
    assert.deepEqual(stays(stack), ["shop_web refused"]);
    assert.match(Failure?.Stayed[0]?.Reason ?? "", /port '8080' is already in use/);
  });

  it("marks its tasks for their nodes, and a rollback or a later release does not", async () => {
    await using stack = await ReleasedStack.start();
    const marks = () => stack.cluster.running(stack.service("db").id).map(({ isUndo }) => isUndo);
    await stack.deploy([db("v1")]);
    await stack.deploy([db("crash")]);
    assert.deepEqual(marks(), [true]);
    await stack.deploy([db("v2")]);
    assert.deepEqual(marks(), [undefined]);
    await stack.deploy([db("crash")]);
    await stack.rollBack(1);
    assert.deepEqual([stack.running, marks()], [{ db: "v1" }, [undefined]]);
  });

  it("returns configs and secrets to their earlier content", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy(...withFiles("v1", "one"));
    await stack.deploy(...withFiles("crash", "two"));
    assert.deepEqual(contentOf(stack, "config"), ["one", "one"]);
    assert.deepEqual(contentOf(stack, "secret"), ["one", "one"]);
  });

  it("skips the version of a replaced release that has not worked", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([web("v1"), worker("v1")]);
    stack.cluster.pulled.add("slow");
    await stack.deploy([web("slow"), worker("v2")]);
    await stack.deploy([web("crash"), worker("v2")], { User: "bob" });
    assert.deepEqual(stack.running, { web: "v1", worker: "v2" });
    assert.equal(stack.results, "3 failed, 2 replaced, 1 good");
    assert.equal(stack.releases[1]?.Reason, "bob has deployed release 3");
  });

  it("that a rollback has replaced names it, and the rollback has its target's files", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([web("v1")], { Files: ["compose.yaml"], EnvFiles: [".env"] });
    stack.cluster.pulled.add("slow");
    await stack.deploy([web("slow")]);
    await stack.rollBack(1);
    assert.deepEqual(stack.releases[0]?.Files, ["compose.yaml", ".env"]);
    assert.equal(stack.releases[1]?.Reason, "ada has rolled back to release 1");
  });

  for (const [FailureAction, result, running] of [
    ["pause", "failed", "v2"],
    ["continue", "under way", "v2"],
    ["rollback", "failed", "v1"],
  ] as const) {
    it(`follows the file's failure action ${FailureAction}`, async () => {
      await using stack = await ReleasedStack.start();
      await stack.deploy([web("v1"), worker("v1")]);
      const own = { UpdateConfig: { Parallelism: 1, FailureAction } };
      const { Result } = await stack.deploy([web("crash", own), worker("v2")]);
      assert.deepEqual([Result, stack.running["worker"]], [result, running]);
    });
  }
});

describe("a database never returns behind a version that has run", () => {
  it("in the undo of a release that has replaced another one", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([db("db:1"), web("v1")]);
    stack.cluster.pulled.add("slow");
    stack.cluster.missing.add("db:9");
    await stack.deploy([db("db:2"), web("slow")]);
    await stack.deploy([db("db:9"), web("slow")]);
    assert.deepEqual(stack.running, { db: "db:2", web: "v1" });
  });

  it("in a rollback, while its next version has not started", async () => {
    await using stack = await ReleasedStack.start();
    stack.cluster.pulled.add("db:9");
    for (const image of ["db:1", "db:2", "db:9"]) await stack.deploy([db(image), web(image)]);
    await stack.rollBack(1);
    assert.deepEqual(stack.running, { db: "db:2", web: "db:1" });
  });

  for (const [image, running] of [
    ["db:1", { db: "db:1", web: "v1" }],
    ["db:2", { postgres: "db:2", web: "v1" }],
  ] as const) {
    it(`under its earlier name, after it has run as ${image}`, async () => {
      for (const version of ["crash", "v2"]) {
        await using stack = await ReleasedStack.start();
        await stack.deploy([db("db:1"), web("v1")]);
        await stack.deploy([body("postgres", image, DATA), web(version)], { Prune: true });
        await (version === "crash" ? stack.wait(60) : stack.rollBack());
        assert.deepEqual(stack.running, running, version);
      }
    });
  }
});

describe("a release has not failed", () => {
  it("after one crash, and its update goes on", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([web("v1", TWO)]);
    stack.cluster.fates.set("v2", "failed");
    await stack.commit([web("v2", TWO)]);
    await stack.wait(1);
    assert.equal(stack.service("web").updateStatus?.state, "paused");
    stack.cluster.fates.delete("v2");
    assert.equal((await stack.wait(60)).Result, "good");
    assert.equal(stack.running["web"], "v2 v2");
  });

  it("while its database starts", async () => {
    await using stack = await ReleasedStack.start();
    stack.cluster.pulled.add("db:1");
    assert.equal((await stack.deploy([db("db:1"), web("crash")])).Result, "under way");
    stack.cluster.pulled.clear();
    assert.equal((await stack.wait(40)).Result, "under way");
    assert.equal((await stack.wait(40)).Result, "failed");
  });

  it("while it is slow, and a rollback ends it", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([web("v1"), worker("v1")]);
    stack.cluster.pulled.add("slow");
    await stack.deploy([web("slow"), worker("v2")]);
    await stack.cluster.advance(86_400_000);
    assert.equal(stack.results, "2 under way *, 1 good");
    await stack.rollBack();
    assert.deepEqual(stack.running, { web: "v1", worker: "v1" });
    assert.equal(stack.results, "3 good *, 2 replaced, 1 good");
  });

  it("if a user has given a service another version, which no undo touches", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([web("v1"), worker("v1")]);
    await stack.commit([web("crash"), worker("v2")]);
    await stack.cluster.updateService(stack.service("web").id, ({ taskTemplate, ...spec }) => ({
      ...spec,
      taskTemplate: {
        ...taskTemplate,
        containerSpec: { ...taskTemplate.containerSpec, image: "fix" },
      },
    }));
    assert.equal((await stack.wait(60)).Reason, "another command has changed shop_web");
    assert.deepEqual(stack.running, { web: "fix", worker: "v2" });
    assert.equal(stack.results, "2 replaced, 1 good");
  });

  it("while its canary waits, and is good after the promotion", async () => {
    await using stack = await ReleasedStack.start();
    const more = { ...TWO, labels: { "weft.update.canary": "5%" } };
    await stack.deploy([web("v1", more)]);
    assert.equal((await stack.deploy([web("v2", more)])).Result, "under way");
    await stack.cluster.store.update((tx) => promoteCanary(tx, stack.service("web"), false));
    assert.equal((await stack.wait(30)).Result, "good");
    await stack.deploy([web("crash", more)]);
    assert.deepEqual(
      [stack.results, stack.running],
      ["3 failed, 2 good *, 1 good", { web: "v2 v2" }],
    );
  });
});

describe("the defaults of a release", () => {
  it("start a task first only if it has clients, and may run twice", async () => {
    await using stack = await ReleasedStack.start();
    const services = (image: string) => [
      web(image),
      body("named", image, { labels: { "weft.http.host": "a.test", "weft.http.port": "80" } }),
      body("paced", image, { ...port(8081), UpdateConfig: { Parallelism: 2, Order: "" } }),
      body("own", image, { ...port(8082), UpdateConfig: { Order: "stop-first" } }),
      body("files", image, { ...port(8083), ...DATA }),
      body("host", image, port(8084, { PublishMode: "host" })),
      worker(image),
    ];
    await stack.deploy(services("v1"));
    await stack.commit(services("v2"));
    const keys = Object.keys(stack.running).filter((key) => !isStopFirst(stack.service(key)));
    assert.deepEqual(keys.sort(), ["named", "paced", "web"]);
    assert.equal(stack.service("web").spec.updateConfig, undefined);
    await stack.wait(30);
    await stack.cluster.updateService(stack.service("web").id, (spec) => spec);
    assert.ok(isStopFirst(stack.service("web")), "Docker's commands keep Docker's defaults");
  });

  it("stop the old task first if the new one has no room beside it", async () => {
    await using stack = await ReleasedStack.start();
    const full = { ...TWO, task: { Placement: { MaxReplicas: 1 } } };
    await stack.deploy([web("v1", full)]);
    assert.equal((await stack.deploy([web("v2", full)])).Result, "good");
    await stack.deploy([web("crash", full)]);
    assert.deepEqual(stack.running, { web: "v2 v2" });
  });

  it("let a service start at once after a dependency that has not changed", async () => {
    await using stack = await ReleasedStack.start();
    const after = { labels: { "weft.after": "worker" } };
    await stack.deploy([web("v1", after), worker("v1")]);
    await stack.commit([web("v2", after), worker("v1")]);
    await stack.wait(0);
    assert.match(stack.running["web"] ?? "", /v2/);
  });

  it("let two services exchange their ports", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([web("v1"), worker("v1", port(8081))]);
    await stack.deploy([web("v1", port(8081)), worker("v1", port(8080))]);
    const ports = ["web", "worker"].map(
      (key) => stack.service(key).endpoint?.ports[0]?.publishedPort,
    );
    assert.deepEqual([ports, stack.results], [[8081, 8080], "2 good *, 1 good"]);
  });
});

describe("a rollback", () => {
  it("goes one good release further back each time, and never to a failed one", async () => {
    await using stack = await ReleasedStack.start();
    for (const image of ["v1", "v2", "crash", "v4"]) await stack.deploy([web(image)]);
    await assert.rejects(stack.rollBack(3), /release 3 has never worked/);
    await stack.rollBack();
    assert.equal(stack.running["web"], "v2");
    await stack.rollBack();
    assert.equal(stack.running["web"], "v1");
    await assert.rejects(stack.rollBack(), /no earlier good release/);
    await stack.rollBack(4);
    assert.deepEqual([stack.running["web"], stack.releases[0]?.Repeats], ["v4", 4]);
  });

  it("restores configs after further releases, and keeps the present secrets", async () => {
    await using stack = await ReleasedStack.start();
    for (const text of ["one", "two", "three"]) await stack.deploy(...withFiles(text, text));
    await stack.rollBack(1);
    assert.equal(stack.running["web"], "one");
    assert.deepEqual(contentOf(stack, "config"), ["one", "one"]);
    assert.deepEqual(contentOf(stack, "secret"), ["three", "three"]);
    assert.equal(versionsOf(stack.cluster.store.view(), "secret", "key").length, 1);
  });

  it("restores a project's directory, and keeps its present private files", async () => {
    await using stack = await ReleasedStack.start();
    const packOf = (page: string, key: string) =>
      encodePack([
        { kind: "directory", path: ".", mode: 0o755 },
        { kind: "file", path: "key.pem", mode: 0o600, data: Buffer.from(key) },
        { kind: "file", path: "page", mode: 0o644, data: Buffer.from(page) },
        { kind: "file", path: "run", mode: 0o700, data: Buffer.from(page), isTracked: true },
      ]).toString("base64");
    const container = {
      Secrets: [{ SecretID: "x", SecretName: "conf.0", File: { Name: `${packSource("conf")}/0` } }],
    };
    for (const text of ["one", "two"]) {
      const Secrets = [{ Name: "conf.0", Labels: STACK_LABELS, Data: packOf(text, text) }];
      await stack.deploy([web(text, { container })], { Secrets });
    }
    await stack.rollBack();
    const [part] = stack.service("web").spec.taskTemplate.containerSpec.secrets ?? [];
    const { data } = stack.cluster.store.view().get("secret", part?.secretID ?? "")?.spec ?? {};
    assert.deepEqual([stack.results, data], ["3 good *, 2 good, 1 good", packOf("one", "two")]);
  });

  it("writes the content of a project's directory once, and removes it with its last release", async () => {
    await using stack = await ReleasedStack.start();
    const { store } = stack.cluster;
    const written: string[] = [];
    store.subscribe(({ changes }) => {
      for (const change of changes)
        if (change.kind === "config" && change.action !== "remove")
          written.push(atob(change.object.spec.data));
    });
    const File = { Name: `${packSource("html")}/0` };
    const container = { Configs: [{ ConfigID: "x", ConfigName: "html.0", File }] };
    const deploy = (text: string) =>
      stack.deploy([web("v1", { container })], {
        Configs: [{ Name: "html.0", Labels: STACK_LABELS, Data: btoa(text) }],
      });
    for (const text of ["one", "two", "two", "one", "three"]) await deploy(text);
    await stack.rollBack();
    assert.deepEqual(written, ["one", "two", "three"]);
    assert.equal(stack.results, "5 good *, 4 good, 3 good, 2 good, 1 good");
    assert.equal(contentOf(stack, "config")[0], "one");
    const { causes, remarks } = diagnoser(
      store.view(),
      stack.cluster.clock.now(),
    )(stack.service("web"));
    assert.deepEqual([causes, remarks], [[], []]);
    for (let count = 0; count < 12; count++) await deploy(`version ${count}`);
    assert.equal(store.view().list("config").length, RELEASES_KEPT);
    await store.update((tx) => tx.delete("service", stack.service("web").id));
    await stack.wait(60);
    assert.deepEqual(store.view().list("config"), []);
  });

  it("goes back from the release that runs, also after 'weft secret set'", async () => {
    await using stack = await ReleasedStack.start();
    for (const text of ["one", "two"]) await stack.deploy(...withFiles(text, text));
    const { id } = await stack.cluster.store.update((tx) =>
      setPayload(tx, "secret", { name: "key", data: btoa("new") }),
    );
    await stack.cluster.updateService(stack.service("web").id, (spec) =>
      withCurrentPayloads(stack.cluster.store.view(), spec),
    );
    assert.equal(stack.service("web").spec.taskTemplate.containerSpec.secrets?.[0]?.secretID, id);
    assert.equal(stack.results, "2 good *, 1 good");
    await stack.rollBack();
    assert.deepEqual([stack.running["web"], contentOf(stack, "secret")], ["one", ["new", "new"]]);
  });

  it("leaves a database, repeats no job, and finishes with --force", async () => {
    await using stack = await ReleasedStack.start();
    const app = (image: string) => web(image, AFTER_MIGRATION);
    await stack.deploy([migrate("done:1"), db("db:1"), app("v1"), worker("v1", AFTER_MIGRATION)]);
    const cache = body("cache", "v2");
    await stack.deploy([migrate("done:2"), db("db:2"), app("v2"), cache], { Prune: true });
    await stack.deploy([migrate("crash"), db("db:2"), app("v3"), cache]);
    assert.deepEqual(await stack.rollBack(), [
      "shop_cache remove",
      "shop_db database",
      "shop_migrate change",
      "shop_web change",
      "shop_worker create",
    ]);
    assert.deepEqual(stack.running, { migrate: "", db: "db:2", web: "v1", worker: "v1" });
    assert.deepEqual(jobRuns(stack), ["crash", "done:1", "done:2"]);
    assert.deepEqual([stack.releases[0]?.Result, stays(stack)], ["failed", ["shop_db database"]]);
    await stack.rollBack(undefined, true);
    assert.deepEqual([stack.running["db"], stack.releases[0]?.Result], ["db:1", "good"]);
  });

  it("goes to a release of the same project, and leaves the other projects of the stack", async () => {
    await using stack = await ReleasedStack.start();
    const from = (file: string) => ({ Files: [file], IsNamed: true });
    await stack.deploy([web("v1")], from("apps.yaml"));
    await stack.deploy([worker("v1")], from("infra.yaml"));
    await stack.deploy([web("v2")], from("apps.yaml"));
    assert.deepEqual(await stack.rollBack(), ["shop_web change"]);
    assert.deepEqual(stack.running, { web: "v1", worker: "v1" });
  });

  it("skips a release that has the running versions", async () => {
    await using stack = await ReleasedStack.start();
    for (const image of ["v1", "v2", "crash", "v2"]) await stack.deploy([web(image)]);
    await stack.rollBack();
    assert.equal(stack.running["web"], "v1");
  });

  it("returns a worker that has once exited with 0", async () => {
    await using stack = await ReleasedStack.start();
    const more = { task: { RestartPolicy: { Condition: "on-failure" } } };
    for (const image of ["done:1", "v2", "v3"]) await stack.deploy([worker(image, more)]);
    await stack.rollBack();
    assert.equal(stack.running["worker"], "v2");
  });
});

it("the store keeps ten releases and the last good one, until the stack is removed", async () => {
  await using stack = await ReleasedStack.start();
  await stack.deploy(...withFiles("v1", "first"));
  for (let number = 2; number <= 13; number++)
    await stack.commit(...withFiles("crash", `${number}`));
  await stack.wait(60);
  assert.deepEqual(
    stack.releases.map(({ Number: number }) => number),
    [13, 12, 11, 10, 9, 8, 7, 6, 5, 4, 1],
  );
  assert.deepEqual(stack.running, { web: "v1" });
  assert.equal(stack.cluster.store.view().list("config").length, 1);
  await stack.cluster.store.update((tx) => tx.delete("service", stack.service("web").id));
  await stack.wait(1);
  assert.deepEqual(stack.releases, []);
});
it("releases that overlap end with versions that work, and their database never goes back", async () => {
  const step = fc.record({
    kind: fc.constantFrom("sound", "web", "worker", "migrate", "database", "rollback"),
    seconds: fc.constantFrom(0, 3, 12, 30),
  });
  const play = async (steps: readonly { kind: string; seconds: number }[]) => {
    await using stack = await ReleasedStack.start();
    let newestDatabase = 1;
    const watch = () => {
      const version = Number(stack.running["db"]?.slice("db:".length) || newestDatabase);
      assert.ok(version >= newestDatabase, `db:${version} runs after db:${newestDatabase}`);
      newestDatabase = version;
      assert.notEqual(stack.running["web"], "");
    };
    const services = (number: number, kind: string) => {
      stack.cluster.declaredMounts.set(`db:${number}`, ["/data"]);
      if (kind === "database") stack.cluster.missing.add(`db:${number}`);
      const image = (key: string, sound: string) => (kind === key ? "crash" : sound);
      return [
        db(`db:${number}`),
        migrate(image("migrate", "done:1")),
        web(image("web", `v${number}`), AFTER_MIGRATION),
        worker(image("worker", `v${number}`)),
      ];
    };
    await stack.deploy(services(1, "sound"));
    for (const [at, { kind, seconds }] of steps.entries()) {
      await (kind === "rollback" ? stack.commitRollback(1) : stack.commit(services(at + 2, kind)));
      await stack.wait(seconds, watch);
    }
    await stack.wait(100, watch);
    const { web: version, worker: other, db: database } = stack.running;
    assert.match(`${version} ${other} ${database}`, new RegExp(`^v\\d v\\d db:${newestDatabase}$`));
    assert.notEqual(stack.releases[0]?.Result, "under way");
  };
  await fc.assert(fc.property(fc.array(step, { minLength: 2, maxLength: 6 }), play), {
    numRuns: 15,
  });
});
