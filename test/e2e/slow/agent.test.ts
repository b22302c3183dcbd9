/** The agent with a real Engine and a real keeper on a lab host. Only the kernel's rules are not applied. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { systemClock } from "../../../src/base/clock.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import { systemRandom } from "../../../src/base/random.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { Agent } from "../../../src/node/agent/agent.ts";
import { fakeAgentParts } from "../../../src/node/agent/testing/fake-parts.ts";
import {
  addressOf,
  FakeDatapath,
  FakeReporter,
  makeMesh,
  makeTask,
} from "../../../src/node/agent/testing/fakes.ts";
import { DockerEngine } from "../../../src/node/engine/docker/docker-engine.ts";
import type { PortConfig, Task } from "../../../src/shared/cluster/objects.ts";
import { NO_PAYLOADS } from "../../../src/shared/protocol/assignment.ts";
import { KeeperHost } from "./keeper-host.ts";

const skip = (await labUnavailable()) ?? false;
const STOPS_AT_ONCE = "trap 'exit 0' TERM; while :; do sleep 0.1; done";

describe("the agent on a real host", { skip }, () => {
  let lab: Lab;
  let keeper: KeeperHost;
  let engine: DockerEngine;
  let directory: string;
  let agent: Agent;
  let reporter: FakeReporter;
  let datapath: FakeDatapath;

  const engineOk = (...args: string[]) => lab.host(1).engineOk(args);
  const startAgent = async () => {
    reporter = new FakeReporter();
    datapath = new FakeDatapath();
    agent = new Agent(
      {
        ...fakeAgentParts(),
        engine,
        keeper: keeper.client,
        ensureKeeper: async () => {},
        datapath,
        clock: systemClock,
        random: systemRandom,
        log: silentLogger,
        interfaces: () => ({}),
      },
      {
        nodeID: "node-1",
        hostname: "n1",
        dataDir: directory,
        secretsDir: join(directory, "secrets"),
        onRemoved() {},
        onRole() {},
      },
    );
    await agent.start();
    agent.reports.setReporter(reporter);
  };
  const assign = (...tasks: Task[]) =>
    agent.onTasks(
      tasks.map((task) => ({ task })),
      NO_PAYLOADS,
    );
  const reached = (taskID: string, state: string) =>
    until(() => reporter.statesOf(taskID).includes(state), {
      what: `${taskID} to be ${state}`,
      intervalMs: 5,
    });

  before(async () => {
    lab = await Lab.create({ hosts: 1, clients: 0, images: ["busybox"] });
    keeper = new KeeperHost(lab.host(1));
    await keeper.start();
    engine = new DockerEngine({ clock: systemClock }, { socketPath: lab.host(1).engineSocket });
    directory = mkdtempSync(join(tmpdir(), "weft-agent-"));
    await startAgent();
  });
  after(async () => {
    await agent?.stop();
    engine?.close();
    await lab?.[Symbol.asyncDispose]();
    if (directory !== undefined) rmSync(directory, { recursive: true });
  });

  it("creates its network on the Engine, again after it was pruned, and with a new subnet when that changes", async () => {
    const ingress = { name: "ingress", subnets: ["10.0.0.0/24"] };
    const subnet = async () =>
      (
        await engineOk("network", "inspect", "-f", "{{(index .IPAM.Config 0).Subnet}}", "ingress")
      ).trim();
    await Promise.all([engine.ensureNetwork(ingress), engine.ensureNetwork(ingress)]);
    assert.equal(
      (await engineOk("network", "ls", "-q", "-f", "driver=weft")).split("\n").length,
      2,
    );
    await engineOk("network", "prune", "-f");
    await engine.ensureNetwork(ingress);
    assert.equal(await subnet(), "10.0.0.0/24");
    await engine.ensureNetwork({ ...ingress, subnets: ["10.9.0.0/16"] });
    assert.equal(await subnet(), "10.9.0.0/16");
    await engine.removeNetwork("ingress");
    await engine.removeNetwork("ingress");
    assert.equal(await engineOk("network", "ls", "-q", "-f", "driver=weft"), "");
  });

  it("runs tasks with their assigned addresses", async (t) => {
    agent.onMesh(makeMesh(1, [8080]));
    const began = performance.now();
    assign(task("t1"), task("t2"), task("t3"));
    for (const id of ["t1", "t2", "t3"]) await reached(id, "running");
    t.diagnostic(`three tasks ran after ${Math.round(performance.now() - began)} ms`);
    const format = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}";
    assert.equal((await engineOk("inspect", "-f", format, "web.1.t2")).trim(), addressOf("t2"));
    assert.equal((await keeper.links()).length, 3);
    assert.equal(datapath.last?.localLinks.length, 3);
    assert.ok(datapath.last?.reservedPorts.has("tcp/8080"));
    await reached("t1", "running");
  });

  it("adopts running tasks after a restart of the daemon", async () => {
    const startedAt = () =>
      engineOk("inspect", "-f", "{{.State.StartedAt}}", "web.1.t1", "web.1.t2");
    const before = await startedAt();
    await agent.stop();
    await startAgent();
    await until(() => agent.facts.now.applied?.revision === 1, { what: "the latest mesh" });
    assign({ ...task("t1"), status: { ...task("t1").status, state: "running" } }, task("t2"));
    await until(async () => (await keeper.links()).length === 2, { what: "t3 to go" });
    assert.deepEqual(reporter.statesOf("t1"), ["running"]);
    // The node repeats a start that the manager lacks, as after a snapshot.
    assert.deepEqual(reporter.statesOf("t2"), ["running", "running"]);
    assert.equal(await startedAt(), before);
    await until(async () => (await engineOk("ps", "-aq")).trim().split("\n").length === 2, {
      what: "t3's container to be removed",
    });
  });

  it("fails a task whose host port is in use, and starts the next one when the port is free", async () => {
    const ports: PortConfig[] = [
      { protocol: "tcp", targetPort: 80, publishedPort: 9090, publishMode: "host" },
    ];
    const published = {
      endpoint: { spec: { mode: "vip", ports }, ports, virtualIPs: [] },
    } as const;
    const squatter = await lab.host(1).spawn(["busybox", "nc", "-l", "-p", "9090"], { name: "nc" });
    await until(() => isListening(9090), { what: "the port to be taken" });
    assign(task("t1"), task("t2"), { ...task("t4"), ...published });
    await reached("t4", "failed");
    assert.ok(reporter.lines.includes("t4 failed: port 9090/tcp: address already in use"));
    await squatter.end("SIGKILL");
    assign(task("t1"), task("t2"), { ...task("t5"), ...published });
    await reached("t5", "running");
    assert.equal(datapath.last?.hostPorts[0]?.publishedPort, 9090);
    assert.ok(await isListening(9090));
  });

  it("reports the end of a container that was killed", async () => {
    await engineOk("kill", "web.1.t2");
    await reached("t2", "failed");
    assert.ok(reporter.lines.includes("t2 failed: task: non-zero exit (137)"));
  });

  it("reports that an Engine's restart ended its containers, and runs the next ones on it", async () => {
    await lab.host(1).restartEngine();
    await until(() => reporter.statesOf("t1").some((state) => state !== "running"), {
      what: "t1 to have ended",
    });
    assign(task("t6"));
    await reached("t6", "running");
  });

  it("leaves nothing behind when the node leaves the cluster", async () => {
    await agent.clear();
    assert.equal(await engineOk("ps", "-aq"), "");
    assert.equal(await engineOk("network", "ls", "-q", "-f", "driver=weft"), "");
    assert.deepEqual(await keeper.links(), []);
  });

  async function isListening(port: number): Promise<boolean> {
    const { stdout } = await lab.host(1).exec(["ss", "-Hltn", `sport = :${port}`]);
    return stdout.trim() !== "";
  }
});

function task(id: string): Task {
  const containerSpec = { image: "busybox", args: ["sh", "-c", STOPS_AT_ONCE] };
  return makeTask(id, { spec: { containerSpec, forceUpdate: 0 } });
}
