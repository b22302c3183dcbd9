/** Runs the examples of docs/guides/jobs.md on real hosts, with Docker's CLI and without `--detach`. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { exampleCommands, exampleFile } from "../../support/manual/examples.ts";
import { Swarm, weft } from "../../support/swarm.ts";

const PAGE = "guides/jobs.md";
const WAIT_MS = 300_000;

const SCHEDULED = `
version: "3.8"
services:
  tick:
    image: busybox
    command: "true"
    deploy: { mode: global-job, labels: { weft.schedule: "0 3 29 2 *" } }
`;

describe("start order and schedules", { skip: (await labUnavailable()) ?? false }, () => {
  let swarm: Swarm;
  before(async () => {
    swarm = await Swarm.create({ hosts: 2, images: ["nginx", "busybox"] });
  });
  after(async () => await swarm?.[Symbol.asyncDispose]());

  async function deploy(stack: string, stdin: string): Promise<void> {
    const command = ["stack", "deploy", "--detach=false", "--resolve-image", "never"];
    await swarm.manager.dockerOk([...command, "-c", "-", stack], { stdin, timeoutMs: WAIT_MS });
  }

  /** The times of the service's containers by their Engines, oldest first. The hosts have one clock. */
  async function timesOf(service: string, field: "StartedAt" | "FinishedAt"): Promise<number[]> {
    const times = (await swarm.tasks(service)).map(async ({ NodeID = "", Status }) => {
      const host = await swarm.hostOf(NodeID);
      const id = Status.ContainerStatus?.ContainerID ?? "";
      return Date.parse((await host.dockerOk(["inspect", "-f", `{{.State.${field}}}`, id])).trim());
    });
    return (await Promise.all(times)).sort((a, b) => a - b);
  }

  it("starts and updates a stack in its order", async () => {
    const file = exampleFile(PAGE, "order.yaml").replace(
      /restart_policy: .*/,
      "mode: replicated-job",
    );
    await deploy("shop", file);
    await deploy("shop", file.replaceAll(":-1}", ":-2}"));
    const [db = Number.NaN] = await timesOf("shop_db", "StartedAt");
    const [began = Number.NaN] = await timesOf("shop_migrate", "StartedAt");
    assert.ok(began >= db + 3_000, "the migration begins when the database is healthy");
    const migrated = await timesOf("shop_migrate", "FinishedAt");
    const started = await timesOf("shop_app", "StartedAt");
    assert.deepEqual(
      started.map((time, at) => time >= (migrated[at] ?? Number.NaN)),
      [true, true],
    );
    const stopped = (await timesOf("shop_app", "FinishedAt")).at(-1) ?? Number.NaN;
    assert.ok(stopped >= (migrated[1] ?? Number.NaN), "the old task serves during the migration");
    await deploy("shop", file.replaceAll(":-1}", ":-2}"));
    assert.equal((await swarm.tasks("shop_app")).length, 2);
    await swarm.docker("stack", "rm", "shop");
  });

  it("creates a scheduled job without a run, and runs it by hand", async () => {
    // The example's own time could come during the test.
    const [create = [], force = [], why = []] = exampleCommands(PAGE, "Schedules")
      .map((line) => line.replace("0 3 * * *", "0 3 29 2 *"))
      .map((line) => line.match(/(?:[^\s"]|"[^"]*")+/g)?.map((word) => word.replaceAll('"', "")));
    const state = async () => (await weft(swarm.manager, ...why.slice(1))).stdout;
    await swarm.manager.dockerOk(create.slice(1), { timeoutMs: WAIT_MS });
    await swarm.docker("service", "update", "--env-add", "A=1", "report");
    assert.match(await state(), /is scheduled: no run yet, next run \d+-02-29 03:00 \(Europe/);
    await swarm.manager.dockerOk(force.slice(1), { timeoutMs: WAIT_MS });
    assert.match(await state(), /1 of 1 task completed, last run/);
    assert.equal((await swarm.tasks("report")).length, 1);
  });

  it("deploys a stack's scheduled job twice without a run", async () => {
    await deploy("cron", SCHEDULED);
    await deploy("cron", SCHEDULED);
    assert.deepEqual(await swarm.tasks("cron_tick"), []);
  });
});
