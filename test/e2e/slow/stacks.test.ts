/**
 * Stacks as people run them on Docker Swarm, unchanged. Their files and programs are in `../stacks/`. All share one
 * cluster, and the `docker` command reaches it without further settings.
 */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import { parseAnswer } from "../../../src/lab/images.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { Swarm, weft } from "../../support/swarm.ts";

const STACKS = ["registry", "proxy", "database", "monitoring", "queue"] as const;
/** Enough for all stacks to start at once on a busy machine. */
const STARTED_MS = 90_000;

describe("stacks", { skip: (await labUnavailable()) ?? false }, () => {
  let swarm: Swarm;
  const docker = async (...args: readonly string[]) =>
    (await swarm.manager.execOk(["docker", ...args])).trim();
  /** A client's request to a published port of the last host, which most tasks are not on. */
  const ask = async (port: number, path = "/", ...options: readonly string[]) => {
    const url = `http://${swarm.host(3).ip}:${port}${path}`;
    return (await swarm.client().exec(["curl", "-s", "-m", "20", ...options, url])).stdout;
  };

  before(async () => {
    swarm = await Swarm.create({ images: ["nginx", "busybox", "node"] });
    assert.equal((await weft(swarm.manager, "docker-socket", "cluster")).code, 0);
    for (const name of STACKS) {
      const file = `${REPOSITORY}/test/e2e/stacks/${name}.yml`;
      await docker("stack", "deploy", "--resolve-image", "never", "--compose-file", file, name);
    }
  });
  after(() => swarm?.[Symbol.asyncDispose]());

  it("a proxy finds services by the API, and reaches their tasks", async () => {
    const host = (name: string) => ["-H", `Host: ${name}`];
    const served = new Set<string>();
    const isServing = async () => {
      const { task } = parseAnswer(await ask(8000, "/", ...host("shop.test")));
      if (task !== "") served.add(task);
      return served.size === 2;
    };
    await until(isServing, { what: "the proxy to reach both tasks", timeoutMs: STARTED_MS });
    assert.equal(await ask(8000, "/", ...host("hidden.test")), "no such service\n");
  });

  it("members of a database cluster reach each other at the address that they see of themselves", async () => {
    let members: readonly string[] = [];
    const isWhole = async () => {
      members = JSON.parse((await ask(7000)) || "[]") as readonly string[];
      return members.length === 3;
    };
    await until(isWhole, { what: "three members", timeoutMs: STARTED_MS });
    const format = "{{(index .IPAM.Config 0).Subnet}}";
    const subnet = await docker("network", "inspect", "--format", format, "database_default");
    const [prefix = ""] = /^\d+\.\d+\.\d+\./.exec(subnet) ?? [];
    assert.ok(
      members.every((address) => address.startsWith(prefix)),
      `${members.join(" ")} in ${subnet}`,
    );
    const peers = ["network", "inspect", "--format", "{{json .Peers}}", "database_default"];
    const [seenByManager, seenByWorker] = await Promise.all(
      [1, 3].map(async (number) => {
        const seen = JSON.parse(await swarm.host(number).dockerOk(peers)) as { Name: string }[];
        return seen.toSorted((a, b) => (a.Name < b.Name ? -1 : 1));
      }),
    );
    assert.equal(seenByManager?.length, 3);
    assert.deepEqual(seenByWorker, seenByManager);
  });

  it("a monitor has the figures of every host, by the host's name", async () => {
    let page = "";
    const isWhole = async () => {
      page = await ask(9090);
      return (page.match(/^node_load1/gm) ?? []).length === 3;
    };
    await until(isWhole, { what: "the figures of three hosts", timeoutMs: STARTED_MS });
    for (const { name } of swarm.hosts) {
      const { ID } = await swarm.node(name);
      assert.match(page, new RegExp(`^node_load1\\{host="${name}",node="${ID}"\\} [\\d.]+$`, "m"));
      assert.match(page, new RegExp(`^node_root\\{host="${name}",.*\\} 1$`, "m"));
    }
  });

  it("hosts pull a service's image from the cluster's own registry", async () => {
    const image = "127.0.0.1:5000/team/tool";
    await until(async () => (await ask(5000, "/v2/")) === "{}", {
      what: "the registry to answer",
      timeoutMs: STARTED_MS,
    });
    await swarm.meshApplied();
    await docker("tag", "busybox", image);
    await docker("push", image);
    const args = ["--detach", "--name", "tool", "--mode", "global", image, "sleep", "1000"];
    await docker("service", "create", ...args);
    const tasks = await swarm.converged("tool");
    assert.equal(tasks.length, 3);
    const spec = await docker("service", "inspect", "--format", "{{json .Spec}}", "tool");
    assert.match(spec, /127\.0\.0\.1:5000\/team\/tool:latest@sha256:[0-9a-f]{64}/);
  });

  it("workers on all hosts share a queue's jobs", async () => {
    await swarm.converged("queue_worker", STARTED_MS);
    const jobs = Array.from({ length: 15 }, (_, index) => index);
    await until(async () => (await ask(6100, "/results", "-w", "%{http_code}")) === "200", {
      what: "the queue to answer",
      timeoutMs: STARTED_MS,
    });
    await ask(6100, "/jobs", "--data", jobs.join(" "));
    let results: readonly (readonly number[])[] = [];
    const isDone = async () => {
      const lines = (await ask(6100, "/results")).split("\n");
      results = lines.map((line) => line.split(" ").map(Number));
      return results.length === jobs.length;
    };
    await until(isDone, { what: "the results of all jobs" });
    const squares = results.map(([, square = 0]) => square).sort((a, b) => a - b);
    assert.deepEqual(
      squares,
      jobs.map((job) => job ** 2),
    );
    assert.deepEqual(new Set(results.map(([slot]) => slot)), new Set([1, 2, 3]));
  });
});
