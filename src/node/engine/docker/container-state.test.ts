import assert from "node:assert/strict";
import { it } from "node:test";
import { containerStateOf } from "./container-state.ts";

const inspected = (State: object) => ({
  Id: "c1",
  Config: { Labels: { "weft.task.id": "t1" } },
  State,
});
const base = { containerID: "c1", taskID: "t1", health: "none" };

const ROWS = [
  ["created", { Status: "created", Pid: 0, ExitCode: 0, Error: "" }, { ...base, phase: "created" }],
  [
    "a start that failed",
    { Status: "created", ExitCode: 127, Error: "not found" },
    { ...base, phase: "created", exitCode: 127, error: "not found" },
  ],
  [
    "a start that ended with its asker",
    { Status: "created", ExitCode: 128, Error: "context canceled" },
    { ...base, phase: "created" },
  ],
  [
    "running with a health check",
    { Status: "running", Pid: 7, Health: { Status: "starting" } },
    { ...base, phase: "running", pid: 7, health: "starting" },
  ],
  [
    "failing its health check",
    { Status: "running", Health: { Log: [{ ExitCode: 0 }, { ExitCode: -1, Output: "late" }] } },
    { ...base, phase: "running", failedCheck: { exitCode: -1, output: "late" } },
  ],
  [
    "passing its health check again",
    { Status: "running", Health: { Log: [{ ExitCode: 1 }, { ExitCode: 0, Output: "ok" }] } },
    { ...base, phase: "running" },
  ],
  [
    "paused, which is alive",
    { Status: "paused", Pid: 7 },
    { ...base, phase: "running", pid: 7, isPaused: true },
  ],
  [
    "ended, which the Engine calls unhealthy whatever it was",
    { Status: "exited", ExitCode: 137, OOMKilled: true, Health: { Status: "unhealthy" } },
    { ...base, phase: "exited", exitCode: 137, oomKilled: true },
  ],
  [
    "restarting, without its first process",
    { Status: "restarting", Pid: 0 },
    { ...base, phase: "running", pid: 0 },
  ],
  ["being removed", { Status: "removing", ExitCode: 0 }, { ...base, phase: "exited", exitCode: 0 }],
  ["half removed", { Status: "dead", ExitCode: 0 }, { ...base, phase: "exited", exitCode: 0 }],
] as const;

for (const [name, state, expected] of ROWS) {
  it(`reads a container that is ${name}`, () => {
    assert.deepEqual(containerStateOf(inspected(state)), expected);
  });
}

it("a container that is not Weft's is none", () => {
  assert.equal(containerStateOf({ ...inspected({}), Config: { Labels: null } }), undefined);
  assert.equal(containerStateOf(undefined), undefined);
});

it("what an image may listen on, and is ended with, is read with the container", () => {
  const ExposedPorts = { "80/tcp": {}, "53/udp": {}, "9/sctp": {}, "x/tcp": {} };
  const Config = { Labels: { "weft.task.id": "t1" }, ExposedPorts, StopSignal: "SIGQUIT" };
  const state = containerStateOf({ ...inspected({ Status: "running", Pid: 7 }), Config });
  assert.deepEqual(state?.exposedPorts, ["tcp/80", "udp/53", "sctp/9"]);
  assert.equal(state?.stopSignal, "SIGQUIT");
});

it("a container that was paused is unhealthy only after enough failed checks", () => {
  const healthOf = (Status: string, FailingStreak: number, Retries?: number) => {
    const Config = { Labels: { "weft.task.id": "t1" }, Healthcheck: { Retries } };
    const State = { Status, Health: { Status: "unhealthy", FailingStreak } };
    return containerStateOf({ ...inspected(State), Config })?.health;
  };
  assert.equal(healthOf("paused", 0), "starting");
  assert.equal(healthOf("running", 2), "starting");
  assert.equal(healthOf("running", 3), "unhealthy");
  assert.equal(healthOf("running", 3, 5), "starting");
  assert.equal(healthOf("running", 1, 1), "unhealthy");
});

it("a health check is known before the container starts", () => {
  const isChecked = (Test?: readonly string[]) => {
    const Config = { Labels: { "weft.task.id": "t1" }, Healthcheck: Test && { Test } };
    return containerStateOf({ ...inspected({ Status: "created" }), Config })?.isChecked;
  };
  assert.equal(isChecked(["CMD", "true"]), true);
  assert.equal(isChecked(["NONE"]), undefined);
  assert.equal(isChecked(), undefined);
});

it("has the paths of the image's volumes", () => {
  const Config = { Labels: { "weft.task.id": "t1" }, Volumes: { "/data": {} } };
  assert.deepEqual(containerStateOf({ ...inspected({}), Config })?.imageVolumes, ["/data"]);
});
