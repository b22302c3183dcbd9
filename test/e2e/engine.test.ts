/** The Engine's contract on a real Docker Engine, and behaviour that only a real Engine has. */

import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { systemClock } from "../../src/base/clock.ts";
import { UnavailableError } from "../../src/base/errors.ts";
import { Lab } from "../../src/lab/lab.ts";
import { labUnavailable } from "../../src/lab/requirements.ts";
import { until } from "../../src/lab/until.ts";
import { DockerEngine } from "../../src/node/engine/docker/docker-engine.ts";
import type { ContainerConfig } from "../../src/node/engine/engine.ts";
import {
  type ContractProgram,
  engineContract,
} from "../../src/node/engine/testing/engine-contract.ts";

const SECOND = 1_000_000_000;
const SIGTERM_BIT = 1n << 14n;
const SCRIPTS: Record<Exclude<ContractProgram, "missing">, string> = {
  forever: "trap 'exit 7' TERM; while :; do sleep 0.1; done",
  stubborn: "trap '' TERM; while :; do sleep 1; done",
  "exit-3": "exit 3",
  talk: "echo out; echo err >&2; trap 'exit 0' TERM; while :; do sleep 0.1; done",
  sick: "trap 'exit 0' TERM; while :; do sleep 0.1; done",
};
const SICK = { test: ["CMD", "false"], interval: SECOND / 10, timeout: SECOND, retries: 1 };

const skip = (await labUnavailable()) ?? false;

describe("the Docker Engine", { skip }, () => {
  let lab: Lab;
  let engine: DockerEngine;

  before(async () => {
    lab = await Lab.create({ hosts: 1, clients: 0, images: ["busybox"] });
    engine = new DockerEngine({ clock: systemClock }, { socketPath: lab.host(1).engineSocket });
  });
  after(async () => {
    engine?.close();
    await lab?.[Symbol.asyncDispose]();
  });

  engineContract("docker", { image: "busybox", engine: () => engine, program, handlesSignal });

  /** A container's first process gets no signal before it has a handler. */
  async function handlesSignal(containerID: string): Promise<void> {
    const pid = (await engine.inspect(containerID))?.pid;
    const isCaught = async () => {
      const status = await lab.host(1).execOk(["cat", `/proc/${pid}/status`]);
      return (BigInt(`0x${/^SigCgt:\s(\w+)/m.exec(status)?.[1]}`) & SIGTERM_BIT) !== 0n;
    };
    await until(isCaught, { what: "a handler for SIGTERM" });
  }

  it("gives a container its process settings, mounts, DNS, limits and log driver", async () => {
    const containerID = await engine.create({
      ...base("mapped"),
      hostname: "box",
      workingDir: "/tmp",
      user: "0",
      groups: ["12"],
      env: ["COLOUR=blue"],
      labels: { colour: "blue" },
      readOnly: true,
      init: false,
      stopSignal: "SIGINT",
      mounts: [
        { type: "volume", source: "data", target: "/data", volumeOptions: { noCopy: true } },
        { type: "tmpfs", target: "/scratch", tmpfsOptions: { sizeBytes: 65_536 } },
        { type: "bind", source: "/etc", target: "/host-etc", readOnly: true },
      ],
      healthcheck: { test: ["CMD", "true"], interval: SECOND, retries: 3 },
      extraHosts: ["other:10.9.8.7"],
      dns: { nameservers: ["9.9.9.9"], search: ["example.org"], options: ["ndots:2"] },
      capabilityAdd: ["CAP_NET_ADMIN"],
      capabilityDrop: ["CAP_MKNOD"],
      ulimits: [{ name: "nofile", soft: 100, hard: 200 }],
      limits: { nanoCPUs: SECOND / 2, memoryBytes: 32 * 1024 * 1024 },
      logDriver: { name: "json-file", options: { "max-size": "1m" } },
    });
    const [shown] = (await lab.host(1).engineJson(["inspect", containerID])) as Inspected[];
    assert.ok(shown);
    const { Config, HostConfig } = shown;
    assert.equal(Config["Hostname"], "box");
    assert.equal(Config["WorkingDir"], "/tmp");
    assert.equal(Config["StopSignal"], "SIGINT");
    assert.equal(Config["StopTimeout"], 2);
    assert.ok((Config["Env"] as string[]).includes("COLOUR=blue"));
    assert.deepEqual(Config["Labels"], {
      colour: "blue",
      "weft.task.id": "mapped",
      "com.docker.swarm.task.name": base("mapped").name,
    });
    assert.deepEqual(Config["Healthcheck"], {
      Test: ["CMD", "true"],
      Interval: SECOND,
      Retries: 3,
    });
    assert.equal(HostConfig["NanoCpus"], SECOND / 2);
    assert.equal(HostConfig["Memory"], 32 * 1024 * 1024);
    assert.equal(HostConfig["ReadonlyRootfs"], true);
    assert.deepEqual(HostConfig["ExtraHosts"], ["other:10.9.8.7"]);
    assert.deepEqual(HostConfig["DnsSearch"], ["example.org"]);
    assert.deepEqual(HostConfig["Ulimits"], [{ Name: "nofile", Soft: 100, Hard: 200 }]);
    assert.deepEqual((HostConfig["RestartPolicy"] as { Name: string }).Name, "no");
    assert.equal(Config["User"], "0");
    assert.deepEqual(HostConfig["GroupAdd"], ["12"]);
    assert.equal(HostConfig["Init"], false);
    assert.deepEqual(HostConfig["Dns"], ["9.9.9.9"]);
    assert.deepEqual(HostConfig["DnsOptions"], ["ndots:2"]);
    assert.deepEqual(HostConfig["CapAdd"], ["CAP_NET_ADMIN"]);
    assert.deepEqual(HostConfig["CapDrop"], ["CAP_MKNOD"]);
    assert.deepEqual(HostConfig["LogConfig"], { Type: "json-file", Config: { "max-size": "1m" } });
    assert.partialDeepStrictEqual(HostConfig["Mounts"], [
      { Type: "volume", Source: "data", Target: "/data", VolumeOptions: { NoCopy: true } },
      { Type: "tmpfs", Target: "/scratch", TmpfsOptions: { SizeBytes: 65_536 } },
      { Type: "bind", Source: "/etc", Target: "/host-etc", ReadOnly: true },
    ]);
    assert.equal((HostConfig["Mounts"] as unknown[]).length, 3);
    await engine.start(containerID);
    await engine.remove(containerID);
  });

  it("keeps a container through a user's pause, rename and update, and does not call it unhealthy", async () => {
    const containerID = await engine.create({
      ...base("paused"),
      entrypoint: ["sleep", "9999"],
      // The first check is an hour away, so none corrects the Engine's word after the pause.
      healthcheck: { test: ["CMD", "true"], interval: 3_600 * SECOND },
    });
    await engine.start(containerID);
    const before = await engine.inspect(containerID);
    assert.equal(before?.health, "starting");
    for (const command of [
      ["pause", containerID],
      ["unpause", containerID],
      ["rename", containerID, "renamed"],
      ["update", "--cpu-shares=512", containerID],
    ]) {
      await lab.host(1).engineOk(command);
      const listed = (await engine.list(new Set([containerID]))).find(
        ({ taskID }) => taskID === "paused",
      );
      const pause = command[0] === "pause" && { isPaused: true };
      assert.deepEqual(listed, { ...before, ...pause }, command[0]);
    }
    await engine.remove(containerID);
  });

  it("refuses to use a user's own network with that name", async () => {
    const host = lab.host(1);
    await host.engineOk(["network", "create", "ingress"]);
    const subnet = "10.0.0.0/24";
    await assert.rejects(
      engine.ensureNetwork({ name: "ingress", subnets: [subnet] }),
      /^ConflictError: network ingress on this host's Docker Engine is not Weft's \(driver bridge\)/,
    );
    await engine.removeNetwork("ingress");
    await host.engineOk(["network", "inspect", "ingress"]);
    await host.engineOk(["network", "rm", "ingress"]);
  });

  it("passes on the Engine's text when a start is refused", async () => {
    const mounts = [{ type: "bind", source: "/no/such/dir", target: "/data" }] as const;
    await assert.rejects(
      engine.create({ ...base("bind"), mounts }),
      /invalid mount config for type "bind": bind source path does not exist: \/no\/such\/dir/,
    );
  });

  it("reads a terminal's output line by line", async () => {
    const args = ["sh", "-c", "echo one; echo two >&2"];
    const containerID = await engine.create({ ...base("tty"), args, tty: true });
    await engine.start(containerID);
    const lines: string[] = [];
    const options = { stdout: true, stderr: true, follow: true, timestamps: true };
    for await (const frames of engine.logs(containerID, options, AbortSignal.timeout(20_000))) {
      for (const { data } of frames) lines.push(Buffer.from(data).toString());
    }
    assert.equal(lines.length, 2);
    for (const line of lines) assert.match(line, /^\d{4}-\S+Z (one|two)\r\n$/);
    await engine.remove(containerID);
  });

  it("reports that the Engine is away, and continues when it returns", async () => {
    const host = lab.host(1);
    const containerID = await engine.create({ ...base("outlived"), ...program("forever") });
    await engine.start(containerID);
    const events = engine.events(AbortSignal.timeout(60_000))[Symbol.asyncIterator]();
    await events.next();
    const interrupted = assert.rejects(drain(events), UnavailableError);
    await host.stopEngine();
    await interrupted;
    await assert.rejects(engine.list(), (error) => {
      assert.ok(error instanceof UnavailableError);
      assert.match(error.message, /^Cannot connect to the Docker daemon at unix:/);
      return true;
    });
    await host.startEngine();
    assert.equal((await engine.inspect(containerID))?.phase, "exited");
    await engine.remove(containerID);
  });
});

interface Inspected {
  readonly Config: Record<string, unknown>;
  readonly HostConfig: Record<string, unknown>;
}

function base(taskID: string): ContainerConfig {
  return {
    name: `web.1.${taskID}`,
    taskID,
    image: "busybox",
    labels: {},
    env: [],
    mounts: [],
    stopGraceMs: 1_500,
  };
}

function program(name: ContractProgram): Partial<ContainerConfig> {
  if (name === "missing") return { args: ["missing"] };
  const args = ["sh", "-c", SCRIPTS[name]];
  return name === "sick" ? { args, healthcheck: SICK } : { args };
}

async function drain(iterator: AsyncIterator<unknown>): Promise<void> {
  while ((await iterator.next()).done !== true);
}
