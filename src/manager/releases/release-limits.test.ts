/** The limits of a release: the failures that do not count, and the services that an undo keeps. */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { isStopFirst } from "../../shared/cluster/services/update-config.ts";
import { diagnoser } from "../causes/diagnosis.ts";
import { deleteRelease, releasesOf } from "../store/records/releases.ts";
import { body, ReleasedStack } from "./testing/released-stack.ts";

const NO_RESTART = { task: { RestartPolicy: { Condition: "none" } } };
const JOB = { ...NO_RESTART, Mode: { ReplicatedJob: {} } };
const SCHEDULED = { ...JOB, labels: { "weft.schedule": "0 3 29 2 *" } };
const MOUNTS = { Mounts: [{ Type: "volume", Source: "data", Target: "/data" }] };
const PRUNE = { Prune: true };
const replicas = (Replicas: number) => ({ Mode: { Replicated: { Replicas } } });
const web = (image: string, more = {}) => body("web", image, more);
const worker = (image: string, more = {}) => body("worker", image, more);
const task = (image: string, more = {}) => body("task", image, more);
const db = (image: string, more = {}) => body("db", image, { container: MOUNTS, ...more });

const stays = (stack: ReleasedStack) =>
  stack.releases[0]?.Failure?.Stayed.map(({ Service, As }) => `${Service} ${As}`);
const tasksOf = (stack: ReleasedStack, key: string) =>
  stack.cluster.store.view().tasksOfService(stack.service(key).id);
const imageOf = (stack: ReleasedStack, key: string) =>
  stack.service(key).spec.taskTemplate.containerSpec.image;

/** Ends the service's running tasks three times in a row. */
async function crashLoop(stack: ReleasedStack, key: string, slot = 1): Promise<void> {
  for (let crash = 0; crash < 3; crash++) {
    for (const each of stack.cluster.running(stack.service(key).id))
      if (each.slot === slot) await stack.cluster.endTask(each.id, "failed");
    await stack.wait(20);
  }
}

describe("an undo", () => {
  it("does not repeat a service that has run once", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([task("done:1", NO_RESTART), web("v1")]);
    await stack.deploy([task("done:2", NO_RESTART), web("crash")]);
    assert.deepEqual([stays(stack), imageOf(stack, "task")], [["shop_task job"], "done:2"]);
  });

  it("removes a new service without restarts that has failed, also if others wait for it", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([web("v1")]);
    await stack.deploy([
      task("crash", NO_RESTART),
      web("v2", { labels: { "weft.after": "task" } }),
    ]);
    assert.match(stack.releases[0]?.Reason ?? "", /the restart policy starts no other/);
    assert.deepEqual(stack.running, { web: "v1" });
  });

  it("runs neither version of a service that runs once, if the new one has not begun", async () => {
    await using stack = await ReleasedStack.start();
    const once = { ...NO_RESTART, labels: { "weft.after": "web" } };
    await stack.deploy([task("done:1", once), web("v1")]);
    const ids = tasksOf(stack, "task").map(({ id }) => id);
    await stack.deploy([task("done:2", once), web("crash")]);
    assert.deepEqual(
      [imageOf(stack, "task"), tasksOf(stack, "task").map(({ id }) => id)],
      ["done:1", ids],
    );
  });

  it("lets a job finish that is running", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([task("done:1", JOB), web("v1")]);
    await stack.deploy([task("endless", JOB), web("crash")]);
    assert.deepEqual(
      [stack.running, imageOf(stack, "task")],
      [{ task: "endless", web: "v1" }, "done:1"],
    );
  });

  it("does not run a job that has got a schedule", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([task("done:1", JOB), web("v1")]);
    const ids = tasksOf(stack, "task").map(({ id }) => id);
    await stack.deploy([task("done:2", SCHEDULED), web("crash")]);
    assert.equal(imageOf(stack, "task"), "done:1");
    assert.deepEqual(
      tasksOf(stack, "task").filter(({ id }) => !ids.includes(id)),
      [],
    );
  });

  it("gives a scheduled job its earlier version without a run, also after a prune", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([task("done:1", SCHEDULED), web("v1")]);
    for (const jobs of [[task("done:2", SCHEDULED)], []]) {
      await stack.deploy([...jobs, web("crash")], PRUNE);
      assert.deepEqual([imageOf(stack, "task"), tasksOf(stack, "task")], ["done:1", []]);
    }
  });

  it("brings back a pruned job without a run", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([task("done:1", JOB), web("v1")]);
    await stack.deploy([web("crash")], PRUNE);
    assert.deepEqual([stack.running["web"], tasksOf(stack, "task")], ["v1", []]);
  });

  it("starts a pruned service again, although the job before it has failed", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([task("done:1", JOB), web("v1", { labels: { "weft.after": "task" } })]);
    const { Reason } = await stack.deploy([task("crash", JOB)], PRUNE);
    assert.deepEqual([Reason, stack.running["web"]], ["shop_task: the job has failed", "v1"]);
  });

  it("stops the failed version first if that writes files, or if the file asks for it", async () => {
    const port = { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] } };
    for (const [more, expected] of [
      [{}, false],
      [{ container: MOUNTS }, true],
      [{ RollbackConfig: { Order: "stop-first" } }, true],
    ] as const) {
      await using stack = await ReleasedStack.start();
      await stack.deploy([web("v1", port), worker("v1")]);
      await stack.deploy([web("v2", { ...port, ...more }), worker("crash")]);
      const service = stack.service("web");
      assert.deepEqual([imageOf(stack, "web"), isStopFirst(service)], ["v1", expected]);
      assert.match(
        service.updateStatus?.failure?.error ?? "",
        /release 2 has failed at shop_worker/,
      );
    }
  });

  it("gives no service a version that has never worked", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([web("crash"), worker("v1")]);
    await stack.deploy([web("v2"), worker("crash")]);
    assert.deepEqual(
      [stack.running, stays(stack)],
      [{ web: "v2", worker: "v1" }, ["shop_web new"]],
    );
  });

  it("keeps the logins of changed and pruned services", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([web("v1"), worker("v1")], {
      Logins: { shop_web: "e30=", shop_worker: "e30=" },
    });
    await stack.deploy([web("crash")], PRUNE);
    assert.deepEqual(
      ["web", "worker"].map((key) => stack.service(key).registryAuth),
      ["e30=", "e30="],
    );
  });

  it("knows the image that has run on the files of a database without replicas", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([db("db:1"), web("v1")]);
    await stack.deploy([db("db:2"), web("v1")]);
    await stack.deploy([db("db:2", replicas(0)), web("v1")]);
    await stack.rollBack(1);
    assert.deepEqual([stays(stack), imageOf(stack, "db")], [["shop_db database"], "db:2"]);
  });

  it("returns an image that has a VOLUME only for temporary files or a cache, or has dropped it", async () => {
    const temporary = {
      container: { Mounts: [{ Type: "volume", Source: "data", Target: "/tmp" }] },
    };
    for (const [more, images] of [
      [temporary, ["db:1", "db:2"]],
      [{ labels: { "weft.failover.after": "0" } }, ["db:1", "db:2"]],
      [{}, ["db:1", "v2", "v3"]],
    ] as const) {
      await using stack = await ReleasedStack.start();
      stack.cluster.declaredMounts.set("db:1", ["/data", "/tmp"]).set("db:2", ["/data", "/tmp"]);
      for (const image of images)
        await stack.deploy([db(image, more), web(image === images.at(-1) ? "crash" : "v1")]);
      await stack.wait(60);
      assert.deepEqual(stack.running, { db: images.at(-2), web: "v1" });
    }
  });

  it("leaves a database its new image beside another writer", async () => {
    await using stack = await ReleasedStack.start(["n1"]);
    const backup = task("v1", {
      container: { Mounts: [{ ...MOUNTS.Mounts[0], Target: "/source" }] },
    });
    await stack.deploy([db("db:1"), backup, web("v1")]);
    await stack.deploy([db("db:2"), backup, web("crash")]);
    await stack.wait(60);
    assert.deepEqual(stack.running, { db: "db:2", task: "v1", web: "v1" });
  });

  it("returns a database's settings if its version is the same", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([db("db:1"), web("v1")]);
    await stack.deploy([db("db:1", { labels: { team: "shop" } }), web("crash")]);
    assert.deepEqual([stays(stack), stack.service("db").spec.labels["team"]], [[], undefined]);
  });

  it("keeps a new database, and brings back a pruned service that does not share its files", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([web("v1"), worker("v1")]);
    await stack.deploy([db("db:1"), web("crash")], PRUNE);
    await stack.wait(60);
    assert.deepEqual(stack.running, { db: "db:1", web: "v1", worker: "v1" });
  });

  for (const [image, database] of [
    ["db:1", "db"],
    ["db:2", "postgres"],
  ] as const) {
    it(`runs a database that was renamed as ${image} once, beside other added and pruned services`, async () => {
      await using stack = await ReleasedStack.start();
      await stack.deploy([db("db:1"), web("v1"), worker("v1")]);
      const renamed = body("postgres", image, { container: MOUNTS });
      await stack.deploy([renamed, task("v1"), web("crash")], PRUNE);
      await stack.wait(60);
      assert.deepEqual(stack.running, { [database]: image, web: "v1", worker: "v1" });
    });
  }
});

describe("a release is not undone", () => {
  it("after a user has removed one of its services", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([web("v1"), worker("v1")]);
    await stack.commit([web("crash"), worker("v2")]);
    await stack.cluster.store.update((tx) => tx.delete("service", stack.service("worker").id));
    assert.equal((await stack.wait(60)).Reason, "another command has changed shop_worker");
    assert.deepEqual([imageOf(stack, "web"), Object.keys(stack.running)], ["crash", ["web"]]);
  });

  it("but has failed, if one crash pauses an update as the file asks", async () => {
    await using stack = await ReleasedStack.start();
    const more = { ...replicas(2), UpdateConfig: { Parallelism: 1, FailureAction: "pause" } };
    await stack.deploy([web("v1", more)]);
    await stack.commit([web("crash", more)]);
    const { Reason, Failure } = await stack.wait(7);
    assert.deepEqual(
      [Reason, Failure?.IsUndone],
      ["shop_web: a failure has paused its update", false],
    );
  });

  it("for failures within the file's ratio", async () => {
    await using stack = await ReleasedStack.start();
    const more = { ...replicas(2), UpdateConfig: { Parallelism: 1, MaxFailureRatio: 0.5 } };
    await stack.deploy([web("v1", more), worker("v1")]);
    stack.cluster.pulled.add("slow");
    await stack.deploy([web("v2", more), worker("slow")]);
    await crashLoop(stack, "web");
    assert.equal(stack.results, "2 under way *, 1 good");
  });

  it("for crashes after its good result, but 'weft why' names it", async () => {
    await using stack = await ReleasedStack.start();
    for (const image of ["v1", "v2"]) await stack.deploy([web(image)]);
    await crashLoop(stack, "web");
    assert.deepEqual([stack.results, stack.running["web"]], ["2 good *, 1 good", "v2"]);
    const adviceAfter = (ms: number) => [
      ...diagnoser(stack.cluster.store.view(), stack.cluster.clock.now() + ms)(stack.service("web"))
        .advice,
    ];
    assert.deepEqual(adviceAfter(0), [
      [
        "this version is new in release 2",
        "If that release is the cause, run 'weft rollback shop 1'.",
      ],
    ]);
    assert.deepEqual(adviceAfter(60_000), [], "the service has recovered");
  });

  it("for an outage while it has long waited for another service", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([web("v1")]);
    stack.cluster.pulled.add("slow");
    await stack.deploy([web("v2"), worker("slow")]);
    await stack.cluster.advance(10 * 60_000);
    await crashLoop(stack, "web");
    assert.deepEqual([stack.results, stack.running["web"]], ["2 under way *, 1 good", "v2"]);
  });
});

it("a release is not good while a service is between two crashes", async () => {
  await using stack = await ReleasedStack.start();
  await stack.deploy([web("v1")]);
  await stack.commit([web("v1"), worker("v1")]);
  await stack.wait(2);
  await crashLoop(stack, "worker");
  assert.deepEqual([stack.results, stack.running], ["2 failed, 1 good *", { web: "v1" }]);
});

it("an exit with 0 fails the release of a server, and not that of a worker", async () => {
  await using stack = await ReleasedStack.start();
  const port = { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] } };
  await stack.deploy([web("v1", port), worker("v1", replicas(2))]);
  await stack.deploy([web("v2", port), worker("done:1", replicas(2))]);
  await stack.deploy([web("done:1", port), worker("done:1", replicas(2))]);
  assert.equal(stack.results, "3 failed, 2 good *, 1 good");
});

describe("a database excuses no crash", () => {
  const Healthcheck = { Test: ["CMD", "true"] };
  for (const [what, database] of [
    ["once it is healthy", db("db:1", { container: { ...MOUNTS, Healthcheck } })],
    ["without replicas", db("db:1", replicas(0))],
    ["while it waits for the crashing service", db("db:1", { labels: { "weft.after": "web" } })],
  ] as const) {
    it(what, async () => {
      await using stack = await ReleasedStack.start();
      await stack.commit([database, web("crash")]);
      assert.equal((await stack.wait(45)).Result, "failed");
    });
  }
});

describe("a deploy", () => {
  it("makes no release only if it repeats one that stands, from the same files", async () => {
    await using stack = await ReleasedStack.start();
    const services = [web("v1"), worker("v1")];
    await stack.commit(services);
    await stack.deploy(services);
    await stack.deploy(services);
    assert.equal(stack.results, "1 good *");
    await stack.deploy(services, { Files: ["other.yaml"], IsNamed: true });
    assert.equal(stack.results, "2 good *, 1 good");
  });

  it("makes a release of the version that another command has set", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([web("v1"), worker("v1")]);
    await stack.cluster.updateService(stack.service("web").id, ({ taskTemplate, ...spec }) => {
      const containerSpec = { ...taskTemplate.containerSpec, image: "v2" };
      return { ...spec, taskTemplate: { ...taskTemplate, containerSpec } };
    });
    await stack.wait(30);
    await stack.deploy([web("v2"), worker("v1")]);
    assert.equal(stack.results, "2 good *, 1 good");
  });

  it("judges a failed release anew", async () => {
    await using stack = await ReleasedStack.start();
    for (let time = 0; time < 2; time++) await stack.deploy([web("crash")]);
    assert.deepEqual(
      stack.releases.map(({ Result }) => Result),
      ["failed", "failed"],
    );
  });

  it("does not record a broken stack of other commands as a good release", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([web("crash"), worker("v1")]);
    await stack.cluster.store.update((tx) => {
      for (const release of releasesOf(tx, "shop")) deleteRelease(tx, release);
    });
    await stack.deploy([web("v2"), worker("v1")]);
    assert.equal(stack.results, "1 good *");
  });
});
