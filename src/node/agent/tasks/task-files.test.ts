/** Secrets and configs as files of tasks, on a simulated node with a real directory. */
import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, test } from "node:test";
import { SystemError, UnavailableError } from "../../../base/errors.ts";
import { silentLogger } from "../../../base/logger.ts";
import type { ConfigReference, SecretReference } from "../../../shared/cluster/objects.ts";
import { encodePack, INTO_VOLUME, packSource } from "../../../shared/cluster/tasks/packs.ts";
import { NO_PAYLOADS } from "../../../shared/protocol/assignment.ts";
import { FakeNode } from "../testing/fake-node.ts";
import { makeMesh, makeTask } from "../testing/fakes.ts";
import { TaskFiles } from "./task-files.ts";

let directory: string;
let node: FakeNode;
beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), "weft-files-"));
  node = await new FakeNode(directory).start();
  node.agent.onMesh(makeMesh(1));
});
afterEach(async () => {
  await node.agent.stop();
  rmSync(directory, { recursive: true });
});

const me = { uid: String(process.getuid?.() ?? 0), gid: String(process.getgid?.() ?? 0) };
const secret = (id: string, name: string, mode = 0o444): SecretReference => ({
  secretID: id as SecretReference["secretID"],
  secretName: name,
  file: { name, ...me, mode },
});
const config = (id: string, name: string): ConfigReference => ({
  configID: id as ConfigReference["configID"],
  configName: name,
  file: { name, ...me, mode: 0o640 },
});
const reading = (secrets: readonly SecretReference[], configs: readonly ConfigReference[] = []) =>
  makeTask("t1", {
    spec: { containerSpec: { image: "nginx:latest", secrets, configs }, forceUpdate: 0 },
  });
const filesOf = () => {
  try {
    return readdirSync(join(directory, "secrets"));
  } catch {
    return [];
  }
};

test("a task reads its secrets and configs where it asked for them, with their modes", async () => {
  node.secrets.set("s1", Buffer.from("hush"));
  node.configs.set("c1", Buffer.from("open"));
  await node.assign(
    reading([secret("s1", "key", 0o400), secret("s1", "/etc/other")], [config("c1", "app.conf")]),
  );
  const mounts = node.engine.containerOf("t1")?.config.mounts ?? [];
  assert.deepEqual(
    mounts.map(({ type, target, readOnly }) => [type, target, readOnly]),
    [
      ["bind", "/run/secrets/key", true],
      ["bind", "/etc/other", true],
      ["bind", "/app.conf", true],
    ],
  );
  const [key = "", , conf = ""] = mounts.map(({ source }) => source);
  assert.equal(readFileSync(key, "utf8"), "hush");
  assert.equal(statSync(key).mode & 0o7777, 0o400);
  assert.equal(readFileSync(conf, "utf8"), "open");
  assert.equal(statSync(conf).mode & 0o7777, 0o640);
  assert.equal(statSync(join(directory, "secrets")).mode & 0o7777, 0o700);
});

test("a pack is one mount, but none for a volume, and its private files are secrets", async () => {
  const pack = encodePack([
    { kind: "directory", path: ".", mode: 0o755 },
    { kind: "file", path: "key", mode: 0o600, data: Buffer.from("hush") },
    { kind: "file", path: "run", mode: 0o755, data: Buffer.from("open") },
  ]);
  const source = packSource("conf");
  const mounts = [
    { type: "bind", source, target: "/whole" },
    { type: "volume", source: "data", target: "/data" },
    { type: "bind", source, target: `/data${INTO_VOLUME}` },
  ] as const;
  const part = (id: string, name: string) => ({
    ...secret(id, id),
    file: { name, uid: "0", gid: "0", mode: 0o444 },
  });
  const plain = reading([part("s2", `${source}/1`), part("s1", `${source}/0`)]);
  const containerSpec = { ...plain.spec.containerSpec, mounts };
  const task = { ...plain, spec: { ...plain.spec, containerSpec } };
  const files = new TaskFiles({
    directory: join(directory, "packs"),
    log: silentLogger,
    engine: { containerRoot: async () => ({ uid: +me.uid, gid: +me.gid }) },
    ensureInMemory: async () => {},
  });
  const secrets = new Map([
    ["s1", pack.subarray(0, 9)],
    ["s2", pack.subarray(9)],
  ]);
  files.setPayloads({ ...NO_PAYLOADS, secrets });
  const host = { nodeID: "n1", hostname: "n1", platform: { architecture: "x86_64", os: "linux" } };
  assert.deepEqual(await files.provide(task, host), []);
  const made = await files.withPacks(task, mounts);
  assert.deepEqual(
    made.map(({ target }) => target),
    ["/whole", "/data"],
  );
  const run = join(made[0]?.source ?? "", "run");
  assert.deepEqual([readFileSync(run, "utf8"), statSync(run).mode & 0o777], ["open", 0o755]);
  assert.deepEqual(await files.secretsOf(task), ["hush"]);
});

test("with remapped users, owners count from the host's IDs of the container's root", async () => {
  // Only root may give a file to another user.
  const isRoot = me.uid === "0";
  node.engine.root = isRoot ? { uid: 300_000, gid: 400_000 } : { uid: +me.uid, gid: +me.gid };
  const [uid, gid] = isRoot ? [33, 44] : [0, 0];
  node.secrets.set("s1", Buffer.from("hush"));
  const file = { name: "key", uid: `${uid}`, gid: `${gid}`, mode: 0o400 };
  await node.assign(reading([{ ...secret("s1", "key"), file }]));
  const [mount] = node.engine.containerOf("t1")?.config.mounts ?? [];
  const found = statSync(mount?.source ?? "");
  const { root } = node.engine;
  assert.deepEqual([found.uid, found.gid], [root.uid + uid, root.gid + gid]);
  assert.equal(mount?.isOwnFile, true);
});

test("a template is filled in for the task that reads it, with what it has: its fields, variables, secrets and configs", async () => {
  const template = `{{ .Task.Name }} {{ env "GREETING" }}: {{ secret "key" }}, {{ config "app.conf" }}`;
  node.secrets.set("s1", Buffer.from("hush"));
  node.configs.set("c1", Buffer.from("{{ open }}")).set("c2", Buffer.from(template));
  node.templates.add("c2");
  const configs = [config("c1", "app.conf"), config("c2", "page")];
  const task = reading([secret("s1", "key")], configs);
  const env = ["GREETING=on {{.Node.ID}}"];
  const containerSpec = { ...task.spec.containerSpec, env };
  await node.assign({ ...task, spec: { ...task.spec, containerSpec } });
  const [, conf = "", page = ""] = (node.engine.containerOf("t1")?.config.mounts ?? []).map(
    ({ source = "" }) => source,
  );
  assert.equal(readFileSync(conf, "utf8"), "{{ open }}");
  assert.equal(readFileSync(page, "utf8"), "web.1.t1 on node-1: hush, {{ open }}");
});

test("a task whose template refers to a missing file is rejected", async () => {
  node.configs.set("c1", Buffer.from('{{ secret "key" }}'));
  node.templates.add("c1");
  await node.assign(reading([], [config("c1", "page")]));
  assert.equal(node.reporter.statesOf("t1").at(-1), "rejected");
  assert.deepEqual(filesOf(), []);
});

/** The node's reports, its log and its files on disk. */
function outputs(): string {
  const files = readdirSync(join(directory, "agent")).map((name) => join(directory, "agent", name));
  const texts = files.map((path) => readFileSync(path, "utf8"));
  return [...node.reporter.lines, ...node.logged, ...texts].join("\n");
}

test("a template's error has no part of a secret, however short", async () => {
  node.secrets.set("s1", Buffer.from("hush"));
  node.configs.set("c1", Buffer.from('{{ range secret "key" }}{{ end }}'));
  node.templates.add("c1");
  await node.assign(reading([secret("s1", "key")], [config("c1", "page")]));
  assert.match(node.reporter.lines.at(-1) ?? "", /^t1 rejected: .* config page: .* over \*\*\*$/);
  assert.doesNotMatch(outputs(), /hush/);
});

test("a secret in any other error is masked, and the error's own words stay", async (t) => {
  node.secrets.set("s1", Buffer.from("hush-hush\n")).set("s2", Buffer.from("no"));
  node.secrets.set("s3", Buffer.from("# for the container\nkey=hush-0123456789-hush\n"));
  const text = 'no container for "hush-hush" and hush-0123456789-hush';
  const errors = [new UnavailableError(text), new SystemError(text)];
  t.mock.method(node.engine, "create", () => Promise.reject(errors.shift()));
  await node.assign(reading([secret("s1", "key")]));
  await node.wait();
  assert.equal(node.reporter.lines.at(-1), 't1 rejected: no container for "***" and ***');
  assert.match(node.logged.join(""), /is repeated.*no container for/);
  assert.doesNotMatch(outputs(), /hush/);
});

test("a task waits for a missing secret, and the data is in none of the agent's files or logs", async () => {
  await node.assign(reading([secret("s1", "key")]));
  assert.equal(node.reporter.statesOf("t1").at(-1), "preparing");
  assert.deepEqual(filesOf(), []);
  node.secrets.set("s1", Buffer.from("hush-hush"));
  await node.assign(reading([secret("s1", "key")]));
  await node.wait();
  assert.equal(node.reporter.statesOf("t1").at(-1), "running");
  const base64 = Buffer.from("hush-hush").toString("base64");
  assert.ok(!outputs().includes("hush-hush") && !outputs().includes(base64));
});

test("files outlive the daemon, and go with the task", async () => {
  node.secrets.set("s1", Buffer.from("hush"));
  await node.assign(reading([secret("s1", "key")]));
  node.secrets.clear();
  await node.restart();
  assert.equal(node.reporter.statesOf("t1").at(-1), "running");
  assert.deepEqual(filesOf(), ["t1"]);
  await node.assign({ ...reading([secret("s1", "key")]), desiredState: "shutdown" });
  assert.deepEqual(filesOf(), []);
});

test("a failed task has no files with which docker start could run it", async () => {
  node.secrets.set("s1", Buffer.from("hush"));
  await node.assign(reading([secret("s1", "key")]));
  node.engine.exit("t1", 1);
  await node.settle();
  assert.equal(node.reporter.statesOf("t1").at(-1), "failed");
  assert.deepEqual(filesOf(), []);
});

test("files of an earlier daemon are removed once managers have sent this node's tasks", async () => {
  node.secrets.set("s1", Buffer.from("hush"));
  await node.assign(reading([secret("s1", "key")]));
  await node.agent.stop();
  node.engine.containers.clear();
  rmSync(join(directory, "agent"), { recursive: true });
  await node.restart();
  assert.deepEqual(filesOf(), ["t1"], "no manager has removed it yet");
  await node.assign();
  assert.deepEqual(filesOf(), []);
});

test("a task that comes while the files of others are swept keeps its own", async () => {
  const own = join(directory, "own");
  const files = new TaskFiles({
    directory: own,
    log: silentLogger,
    ensureInMemory: async () => {},
    engine: node.engine,
  });
  files.setPayloads({
    ...NO_PAYLOADS,
    secrets: new Map([["s1", Buffer.from("hush")]]),
  });
  const wanted = new Set<string>();
  const swept = files.sweep((id) => wanted.has(id));
  wanted.add("t1");
  const platform = { os: "linux", architecture: "x86_64" };
  await files.provide(reading([secret("s1", "key")]), { nodeID: "n1", hostname: "one", platform });
  await swept;
  assert.deepEqual(readdirSync(own), ["t1"]);
});

test("an owner that is no number is the task's fault", async () => {
  node.secrets.set("s1", Buffer.from("hush"));
  const file = { name: "key", uid: "root", gid: "0", mode: 0o400 };
  await node.assign(reading([{ ...secret("s1", "key"), file }]));
  assert.equal(
    node.reporter.lines.at(-1),
    't1 rejected: strconv.Atoi: parsing "root": invalid syntax',
  );
});
