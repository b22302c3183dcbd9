import assert from "node:assert/strict";
import { test } from "node:test";
import type { ConfigID, SecretID } from "../../../base/ids.ts";
import type { Mount, Task, TaskSpec } from "../objects.ts";
import { makePort, makeTask, type TaskInit } from "../testing/factories.ts";
import { isSameProgram, mayChangeTwins, twinMountOf } from "./twin-tasks.ts";

const mounts = [{ type: "volume", source: "data", target: "/data" }] as const;
const reporting = (...targets: string[]) => ({
  status: { findings: { declaredMounts: { targets } } },
});
const writer = (image: string, init: TaskInit = {}) =>
  makeTask({ spec: { containerSpec: { image, mounts } }, ...init });

const ROWS: readonly (readonly [string, boolean, string, TaskInit])[] = [
  ["another tag of its image", true, "postgres:18", { desiredState: "ready" }],
  ["another image that declares the path", true, "postgis", reporting("/data")],
  ["another image that does not declare the path", false, "nginx", reporting()],
  ["an unreported image that may start", true, "postgis", { nodeID: "n1" }],
  ["an unreported image without a node", false, "postgis", {}],
  [
    "an unreported image that may not start",
    false,
    "postgis",
    { nodeID: "n1", desiredState: "ready" },
  ],
  [
    "an unreported database",
    true,
    "postgis",
    { desiredState: "ready", orchestration: { database: "shared" } },
  ],
];

for (const [what, isTwin, image, init] of ROWS) {
  test(`a task with ${what} is ${isTwin ? "a" : "no"} twin of a database on its volume`, () => {
    const database = writer("postgres:17", reporting("/data"));
    assert.equal(twinMountOf(database, writer(image, init)), isTwin ? mounts[0] : undefined);
  });
}

test("a writer's report about its image may change its twins, and its start does not", () => {
  const before = writer("postgres", { state: "preparing" });
  assert.ok(mayChangeTwins(writer("postgres", reporting("/data")), before));
  assert.ok(!mayChangeTwins(writer("postgres"), before));
});

type Container = Partial<TaskSpec["containerSpec"]>;

const [DATA] = mounts;
const LOGS: Mount = { type: "volume", source: "logs", target: "/logs" };
const running = (container: Container, init: TaskInit = {}) =>
  makeTask({ spec: { containerSpec: { image: "app", mounts, ...container } }, ...init });
const database = (container: Container, init: TaskInit = {}) =>
  running({ image: "redis:8", ...container }, { ...reporting("/data"), ...init });

/** The answer must not depend on the order, because either task may start second. */
function assertTwins(one: Task, other: Task, expected: boolean): void {
  assert.equal(twinMountOf(one, other) !== undefined, expected);
  assert.equal(twinMountOf(other, one) !== undefined, expected);
}

for (const [command, isTwin] of [
  ["--save 60 1", true],
  ["redis", true],
  ["redisd --save 60 1", true],
  ["redis-server --save 60 1", true],
  ["redis-server backup", false],
  ["redis-cli --rdb /data/copy", false],
] as const) {
  test(`the command "${command}" ${isTwin ? "waits for" : "runs beside"} the image's server on its volume`, () => {
    const image = "registry.example:5000/team/redis:8";
    assertTwins(database({ image }), database({ image, args: command.split(" ") }), isTwin);
  });
}

test("a command is the same wherever its entrypoint ends", () => {
  const whole = database({ command: ["sh", "start.sh"] });
  assertTwins(whole, database({ command: ["sh"], args: ["start.sh"] }), true);
  assertTwins(whole, database({ command: ["sh"], args: ["backup.sh"] }), false);
});

const bind = (source: string): Mount => ({ type: "bind", source, target: "/data" });
const both = (mount: Mount) => [mount, mount] as const;

for (const [what, isTwin, [one, other]] of [
  ["one directory in two spellings", true, [bind("/srv/data"), bind("/srv//data/")]],
  ["one volume at a path in two spellings", true, [DATA, { ...DATA, target: "/data/" }]],
  ["one volume with and without readOnly: false", true, [DATA, { ...DATA, readOnly: false }]],
  ["one volume that is named after their slot", true, both({ ...DATA, source: "d{{.Task.Slot}}" })],
  ["two volumes", false, [DATA, { ...DATA, source: "other" }]],
  ["one volume at two paths", false, [DATA, { ...DATA, target: "/backup" }]],
  [
    "two subpaths of one volume",
    false,
    [
      { ...DATA, volumeOptions: { subpath: "a" } },
      { ...DATA, volumeOptions: { subpath: "b" } },
    ],
  ],
  ["one volume that they only read", false, both({ ...DATA, readOnly: true })],
  ["anonymous volumes", false, both({ type: "volume", target: "/data" })],
  ["a cluster volume, which has its own access mode", false, both({ ...DATA, type: "cluster" })],
] as const) {
  test(`two databases are ${isTwin ? "" : "no "}twins on ${what}`, () => {
    assertTwins(database({ mounts: [one] }), database({ mounts: [other] }), isTwin);
  });
}

test("two databases are no twins if a template gives each its own volume", () => {
  const container = { mounts: [{ ...DATA, source: "d{{.Task.Slot}}" }] };
  assertTwins(database(container), database(container, { slot: 2 }), false);
});

test("a one-off task is no twin of its service's database", () => {
  const replica = database({});
  const { serviceID, serviceAnnotations } = replica;
  assertTwins(replica, database({}, { oneOff: { serviceID, serviceAnnotations } }), false);
});

test("the mount at the image's VOLUME makes two databases twins, and not their first common one", () => {
  const container = { mounts: [LOGS, DATA] };
  assert.equal(twinMountOf(database(container), database(container)), DATA);
});

test("a task waits for its own report beside a database, and starts if its image declares no VOLUME", () => {
  assert.equal(twinMountOf(running({}), database({})), DATA);
  assert.equal(twinMountOf(running({}, reporting()), database({})), undefined);
});

const file = { name: "key", uid: "0", gid: "0", mode: 0o444 };
const secret = (secretName: string, id: string): Container => ({
  secrets: [{ secretName, secretID: id as SecretID, file }],
});
const config = (configName: string, id: string): Container => ({
  configs: [{ configName, configID: id as ConfigID, file }],
});
const ofStack = (name: string) => ({ labels: { "com.docker.stack.namespace": name } });

for (const [what, isTwin, one, other] of [
  ["the image's digest", true, { image: "app:1@sha256:0a" }, { image: "app:1@sha256:1b" }],
  ["the written tag latest", true, {}, { image: "app:latest" }],
  ["the order of variables", true, { env: ["A=1", "B=2"] }, { env: ["B=2", "A=1"] }],
  ["the order of mounts", true, { mounts: [DATA, LOGS] }, { mounts: [LOGS, DATA] }],
  ["the stack", true, ofStack("shop"), ofStack("store")],
  ["a secret's version", true, secret("key", "s1"), secret("key", "s2")],
  ["a config's version", true, config("key", "c1"), config("key", "c2")],
  ["the image's tag", false, { image: "app:web" }, { image: "app:worker" }],
  ["a variable", false, { env: ["ROLE=web"] }, { env: ["ROLE=worker"] }],
  ["a label", false, { labels: { role: "web" } }, {}],
  ["the user", false, { user: "web" }, {}],
  ["a further mount", false, { mounts: [DATA, LOGS] }, {}],
  ["a secret", false, secret("web", "s1"), secret("worker", "s2")],
  ["a config", false, config("web", "c1"), config("worker", "c2")],
] as const) {
  test(`writers without a VOLUME that differ in ${what} ${isTwin ? "are twins" : "share their volume"}`, () => {
    assertTwins(running(one), running(other), isTwin);
  });
}

test("writers without a VOLUME are twins only with the same published ports, in any order", () => {
  const publishing = (...numbers: number[]) => {
    const ports = numbers.map((publishedPort) => makePort({ publishedPort }));
    return running({}, { endpoint: { spec: { mode: "vip", ports }, ports, virtualIPs: [] } });
  };
  assertTwins(publishing(80, 443), publishing(443, 80), true);
  assertTwins(publishing(80), publishing(81), false);
});

test("a service's successor is the same program if it has the name, or is a twin", () => {
  const renamed = { serviceAnnotations: { name: "renamed", labels: {} } };
  assert.ok(isSameProgram(running({}), running({ image: "other" })));
  assert.ok(isSameProgram(running({}), running({}, renamed)));
  assert.ok(!isSameProgram(running({}), running({ image: "other" }, renamed)));
});
