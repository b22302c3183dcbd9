/** The limits of a release: the failures that do not count, and the services that an undo keeps. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { isStopFirst } from "../../shared/cluster/services/update-config.ts";
import { deleteRelease, releasesOf, wayBackOf } from "../store/records/releases.ts";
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

  for (const [labels, expected] of [
    [{ "weft.after": "task" }, "shop_task job"],
    [{}, "shop_task held"],
  ] as const) {
    it(`leaves a failed service without restarts as "${expected}"`, async () => {
      await using stack = await ReleasedStack.start();
      await stack.deploy([web("v1")]);
      await stack.deploy([task("crash", NO_RESTART), web("v2", { labels })]);
      assert.match(stack.releases[0]?.Reason ?? "", /the restart policy starts no other/);
      assert.deepEqual([stays(stack), stack.running["web"]], [[expected], "v1"]);
    });
  }

  it("does not run a job that has got a schedule", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([task("done:1", JOB), web("v1")]);
    const ids = tasksOf(stack, "task").map(({ id }) => id);
    await stack.deploy([task("done:2", SCHEDULED), web("crash")]);
    assert.deepEqual(stays(stack), ["shop_task job"]);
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

  it("does not bring back a pruned job", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([task("done:1", JOB), web("v1")]);
    await stack.deploy([web("crash")], PRUNE);
    assert.deepEqual(stack.running, { web: "v1" });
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

  it("takes the port and the host name from a new service that it holds", async () => {
    await using stack = await ReleasedStack.start();
    const clients = {
      labels: { team: "shop", "weft.http.host": "a.test", "weft.http.port": "80" },
      EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] },
    };
    await stack.deploy([web("v1", clients)]);
    await stack.deploy([worker("crash", clients)], PRUNE);
    const { labels, endpointSpec } = stack.service("worker").spec;
    assert.deepEqual(
      [labels["team"], labels["weft.http.host"], endpointSpec?.ports],
      ["shop", undefined, []],
    );
  });

  it("removes a new service that has failed while one of its replicas runs well", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([web("v1")]);
    await stack.deploy([web("v1"), worker("v1", replicas(2))]);
    await crashLoop(stack, "worker");
    assert.deepEqual(stack.running, { web: "v1" });
  });

  it("leaves a database without replicas its version", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([db("db:1"), web("v1")]);
    await stack.deploy([db("db:2"), web("v1")]);
    await stack.deploy([db("db:2", replicas(0)), web("v1")]);
    await stack.deploy([db("db:1", replicas(0)), web("crash")]);
    assert.deepEqual(stays(stack), ["shop_db database"]);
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

  it("for a service that has only got more replicas, unless a new version fails too", async () => {
    for (const [version, expected] of [
      ["v2", "v2"],
      ["crash", "v1"],
    ] as const) {
      await using stack = await ReleasedStack.start();
      await stack.deploy([web("w1"), worker("v1")]);
      stack.cluster.fates.set("w1", "failed");
      const { Result } = await stack.deploy([web("w1", replicas(2)), worker(version)]);
      assert.deepEqual([Result, stack.running["worker"]], ["failed", expected]);
    }
  });

  it("but has failed, if one crash pauses an update as the file asks", async () => {
    await using stack = await ReleasedStack.start();
    const more = { ...replicas(2), UpdateConfig: { Parallelism: 1, FailureAction: "pause" } };
    await stack.deploy([web("v1", more)]);
    await stack.commit([web("crash", more)]);
    const { Reason, Failure } = await stack.wait(2);
    assert.deepEqual(
      [Reason, Failure?.IsUndone],
      ["shop_web: a failure has paused its update", false],
    );
  });

  it("for failures within the file's ratio", async () => {
    await using stack = await ReleasedStack.start();
    const more = { ...replicas(2), UpdateConfig: { Parallelism: 1, MaxFailureRatio: 0.5 } };
    for (const image of ["v1", "v2"]) await stack.deploy([web(image, more)]);
    await crashLoop(stack, "web");
    assert.equal(stack.results, "2 good *, 1 good");
  });

  it("for a later run of its job, but for an early crash of its server", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([task("done:1", JOB), web("v1")]);
    await stack.deploy([task("done:2", JOB), web("v2")]);
    stack.cluster.fates.set("done:2", "failed");
    await stack.cluster.updateService(stack.service("task").id, (spec) => spec);
    await stack.wait(20);
    assert.ok(tasksOf(stack, "task").some(({ status }) => status.state === "failed"));
    assert.deepEqual([stack.results, stack.running["web"]], ["2 good *, 1 good", "v2"]);
    await crashLoop(stack, "web");
    assert.equal(stack.running["web"], "v1");
  });

  it("ten minutes after its good result, also if it has only added a service", async () => {
    await using stack = await ReleasedStack.start();
    await stack.deploy([web("v1")]);
    await stack.deploy([web("v1"), worker("v1")]);
    await stack.cluster.advance(10 * 60_000);
    assert.deepEqual(releasesOf(stack.cluster.store.view(), "shop").filter(wayBackOf), []);
    await crashLoop(stack, "worker");
    assert.deepEqual(stack.running, { web: "v1", worker: "v1" });
  });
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
      stack.releases.map(({ Number: number }) => number),
      [2, 1],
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
