import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import type { ServerResponse } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { it, type TestContext } from "node:test";
import { ConflictError, messageOf, SystemError, UnavailableError } from "../../../base/errors.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { UNKNOWN_NETWORK } from "../../../shared/plugins/network-plugin.ts";
import { requestAddress } from "../../keeper/plugin/ipam.ts";
import { IncompleteContainerError } from "../engine.ts";
import { FakeEngineSocket } from "../testing/fake-engine-socket.ts";
import { DockerEngine } from "./docker-engine.ts";

const ofTask = (taskID: string) => ({
  Names: [`/web.1.${taskID}`],
  Labels: { "weft.task.id": taskID, "com.docker.swarm.task.name": `web.1.${taskID}` },
});

it("lists a container with a task's labels only by the task's name or a recorded ID", async () => {
  const rows = [
    { ...ofTask("t1"), Id: "own" },
    { ...ofTask("t1"), Id: "copy", Names: ["/copy-of-web.1.t1"] },
    { ...ofTask("t2"), Id: "renamed", Names: ["/mine"] },
    { Id: "labelled", Names: ["/t3"], Labels: { "weft.task.id": "t3" } },
  ];
  await using socket = await FakeEngineSocket.serve(({ url = "" }, response) => {
    const row = rows.find(({ Id }) => url.includes(`/${Id}/`));
    response.end(JSON.stringify(row ? { Id: row.Id, Config: { Labels: row.Labels } } : rows));
  });
  const engine = new DockerEngine({ clock: new FakeClock() }, { socketPath: socket.socketPath });
  const listed = await engine.list(new Set(["renamed"]));
  engine.close();
  assert.deepEqual(
    listed.map(({ containerID }) => containerID),
    ["own", "renamed"],
  );
});

it("lists a container that the Engine cannot inspect as its list has it: the others are well", async () => {
  const row = (Id: string) => ({ Id, ...ofTask(`task-${Id}`), State: "running" });
  await using socket = await FakeEngineSocket.serve((request, response) => {
    const [, id] = /containers\/(\w+)\/json/.exec(request.url ?? "") ?? [];
    if (id === undefined) return response.end(JSON.stringify([row("good"), row("damaged")]));
    if (id === "damaged") response.statusCode = 500;
    const Config = { Labels: row(id).Labels };
    const State = { Status: "running", Pid: 7 };
    return response.end(JSON.stringify({ Id: id, Config, State, message: "RWLayer is nil" }));
  });
  const engine = new DockerEngine({ clock: new FakeClock() }, { socketPath: socket.socketPath });
  const listed = await engine.list();
  engine.close();
  assert.deepEqual(
    listed.map(({ taskID, phase, pid }) => [taskID, phase, pid]),
    [
      ["task-good", "running", 7],
      ["task-damaged", "running", undefined],
    ],
  );
});

it("refuses a container with options if the node forbids them", async () => {
  await using socket = await FakeEngineSocket.serve((_request, response) =>
    response.end('{"Id":"c"}'),
  );
  const init = { socketPath: socket.socketPath, forbidsContainerOptions: true };
  const engine = new DockerEngine({ clock: new FakeClock() }, init);
  const plain = {
    name: "a",
    taskID: "a",
    image: "a",
    labels: {},
    env: [],
    mounts: [],
    stopGraceMs: 0,
  };
  await assert.rejects(engine.create({ ...plain, options: { pid: "host" } }), /this node forbids/);
  assert.equal(await engine.create(plain), "c");
  engine.close();
});

it("waits once for all containers that the Engine cannot inspect while they start", async () => {
  const clock = new FakeClock();
  const rows = Array.from({ length: 200 }, (_, index) => ({
    Id: `c${index}`,
    State: "created",
    ...ofTask(`t${index}`),
  }));
  const looks = Promise.withResolvers<void>();
  await using socket = await FakeEngineSocket.serve((request, response) => {
    if (request.url?.includes("/containers/json") === true) response.end(JSON.stringify(rows));
    else looks.resolve();
  });
  const engine = new DockerEngine({ clock }, { socketPath: socket.socketPath });
  const listed = engine.list();
  await looks.promise;
  clock.advance(5_000);
  assert.equal((await listed).length, rows.length);
  engine.close();
});

it("compares containers with the last list by their state and health, not by their age", async () => {
  const row = (State: string, Status: string) => ({
    Id: "c1",
    Labels: { "weft.task.id": "t1" },
    State,
    Status,
  });
  let rows = [row("running", "Up 5 seconds (health: starting)")];
  await using socket = await FakeEngineSocket.serve((request, response) => {
    const isList = request.url?.includes("/containers/json") === true;
    response.end(JSON.stringify(isList ? rows : { Id: "c1" }));
  });
  const engine = new DockerEngine({ clock: new FakeClock() }, { socketPath: socket.socketPath });
  await engine.list();
  for (const [next, isOther] of [
    [[row("running", "Up 7 seconds (health: starting)")], false],
    [[row("running", "Up 9 seconds (healthy)")], true],
    [[row("exited", "Exited (0) 2 seconds ago")], true],
    [[], true],
  ] as const) {
    rows = [...next];
    assert.equal(await engine.hasOtherContainers(), isOther, JSON.stringify(next));
  }
  await engine.list();
  assert.equal(await engine.hasOtherContainers(), false);
  engine.close();
});

it("a start that the Engine's own end or a new keeper cut short is tried again, and no failure of the task", async () => {
  let message = "";
  const messages = [
    "transport is closing: unavailable",
    "failed to update store for object type *libnetwork.endpoint: open : no such file or directory",
    "failed to update store for object type *libnetwork.Endpoint: database not open",
    `failed to create endpoint web.1.t1 on network app: ${UNKNOWN_NETWORK}`,
    "endpoint with name web.1.t1 already exists in network ingress",
  ];
  await using socket = await FakeEngineSocket.serve((_request, response) => {
    response.statusCode = 500;
    response.end(JSON.stringify({ message }));
  });
  const clock = new FakeClock();
  const engine = new DockerEngine({ clock }, { socketPath: socket.socketPath });
  for (message of messages) await assert.rejects(engine.start("c1"), UnavailableError, message);
  clock.advance(60_000);
  // An Engine that keeps running never removes a stale endpoint.
  await assert.rejects(engine.start("c1"), SystemError);
  engine.close();
});

it("a container that has lost its network or its address is incomplete", async () => {
  const ask = async () => requestAddress({ poolID: "10.0.1.0/24", gateway: false });
  const refusal = await ask().then(() => assert.fail("the keeper assigned an address"), messageOf);
  let message = "";
  await using socket = await FakeEngineSocket.serve((_request, response) => {
    response.statusCode = 500;
    response.end(JSON.stringify({ message }));
  });
  const engine = new DockerEngine({ clock: new FakeClock() }, { socketPath: socket.socketPath });
  for (message of ["network app not found", `remote: ${refusal}`])
    await assert.rejects(engine.start("c1"), IncompleteContainerError, message);
  message = 'exec: "network": executable file not found';
  await assert.rejects(engine.start("c1"), { name: "SystemError" });
  engine.close();
});

it("stops a container with its own grace period, unless the caller names another", async () => {
  const graces: string[] = [];
  await using socket = await FakeEngineSocket.serve((request, response) => {
    graces.push(...(/stop\?t=(\d+)/.exec(request.url ?? "")?.slice(1) ?? []));
    response.end(JSON.stringify({ Id: "c1", Config: { StopTimeout: 90 } }));
  });
  const engine = new DockerEngine({ clock: new FakeClock() }, { socketPath: socket.socketPath });
  await engine.stop("c1");
  await engine.stop("c1", { stopGraceMs: 0 });
  engine.close();
  assert.deepEqual(graces, ["90", "0"]);
});

it("connects a task to each of its networks, whatever their names", async () => {
  await using socket = await FakeEngineSocket.serve((_request, response) => {
    response.end(JSON.stringify({ Id: "c1", NetworkSettings: { Networks: { attic: {} } } }));
  });
  const engine = new DockerEngine({ clock: new FakeClock() }, { socketPath: socket.socketPath });
  const networks = ["attic", "constructor"].map((name) => ({ name, addresses: ["10.0.1.9"] }));
  const config = { name: "web", taskID: "t1", image: "web", labels: {}, env: [], mounts: [] };
  await engine.create({ ...config, stopGraceMs: 1_000, networks });
  engine.close();
  assert.equal(socket.asked.at(-1)?.call, "POST /networks/constructor/connect");
});

it("a volume that another driver has is what a task is refused with; a name that is being given is waited for", async () => {
  const name = "web.1.t1";
  const messages = [
    "create data: conflict: volume name must be unique",
    `Conflict. The container name "/${name}" is already in use by container "c1".`,
  ];
  await using socket = await FakeEngineSocket.serve((request, response) => {
    response.statusCode = request.method === "POST" ? 409 : 404;
    response.end(JSON.stringify({ message: request.method === "POST" ? messages.shift() : "" }));
  });
  const engine = new DockerEngine({ clock: new FakeClock() }, { socketPath: socket.socketPath });
  const config = { name, taskID: "t1", image: "web", labels: {}, env: [], mounts: [] };
  const create = () => engine.create({ ...config, stopGraceMs: 1_000 });
  await assert.rejects(create(), (error) => {
    assert.ok(error instanceof ConflictError, String(error));
    assert.match(error.message, /volume name must be unique/);
    return true;
  });
  await assert.rejects(create(), UnavailableError);
  engine.close();
});

const APP_AND_MESH = [
  { name: "ingress", addresses: ["10.255.0.6"], isMesh: true },
  { name: "app", addresses: ["10.0.1.3"] },
] as const;

function hostsDirOf(t: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), "weft-hosts-"));
  t.after(() => rmSync(directory, { recursive: true }));
  return directory;
}

it("a task in several networks has a hosts file of its own, as long as it has a container", async (t) => {
  const id = "0a1b2c3d4e5f6789";
  let rows = [{ Id: id, Labels: { "weft.task.id": "t1" }, State: "created" }];
  await using socket = await FakeEngineSocket.serve((request, response) => {
    const isList = request.url?.includes("/containers/json") === true;
    response.end(JSON.stringify(isList ? rows : { Id: id }));
  });
  const hostsDir = hostsDirOf(t);
  const init = { socketPath: socket.socketPath, hostsDir };
  const engine = new DockerEngine({ clock: new FakeClock() }, init);
  const config = { name: "db", taskID: "t1", image: "db", labels: {}, env: [], mounts: [] };
  await engine.create({ ...config, stopGraceMs: 1_000, networks: APP_AND_MESH });
  assert.match(readFileSync(join(hostsDir, "t1"), "utf8"), /^10\.0\.1\.3\t0a1b2c3d4e5f$/m);
  await engine.list();
  assert.deepEqual(readdirSync(hostsDir), ["t1"]);
  rows = [];
  await engine.list();
  assert.deepEqual(readdirSync(hostsDir), []);
  engine.close();
});

it("with SELinux, the Engine is asked to label Weft's files for their container, and no others", async (t) => {
  let SecurityOptions = ["name=seccomp,profile=default", "name=selinux"];
  let asked: { Binds?: string[]; Mounts: { Target: string }[] } = { Mounts: [] };
  await using socket = await FakeEngineSocket.serve((request, response) => {
    const answer = () => response.end(JSON.stringify({ Id: "c1", SecurityOptions }));
    if (request.url?.includes("/containers/create") !== true) return void answer();
    void json(request).then((body) => {
      asked = (body as { HostConfig: typeof asked }).HostConfig;
      answer();
    });
  });
  const hostsDir = hostsDirOf(t);
  const init = { socketPath: socket.socketPath, hostsDir };
  const engine = new DockerEngine({ clock: new FakeClock() }, init);
  t.after(() => engine.close());
  const create = (target: string) =>
    engine.create({
      name: "db",
      taskID: "t1",
      image: "db",
      labels: {},
      env: [],
      stopGraceMs: 1_000,
      networks: APP_AND_MESH,
      mounts: [
        { type: "bind", source: "/srv", target: "/data" },
        { type: "bind", source: "/run/t1/secret-0", target, readOnly: true, isOwnFile: true },
      ],
    });
  const targets = () => asked.Mounts.map(({ Target }) => Target);
  await create("/key");
  assert.deepEqual(asked.Binds, ["/run/t1/secret-0:/key:ro,Z", `${hostsDir}/t1:/etc/hosts:rw,Z`]);
  assert.deepEqual(targets(), ["/data"]);
  await assert.rejects(create("/a:b"), /selinux-enabled cannot label \/a:b/);
  SecurityOptions = [];
  await create("/a:b");
  assert.deepEqual([asked.Binds, targets()], [undefined, ["/data", "/a:b", "/etc/hosts"]]);
});

it("asks for the containers' root once, and again when the Engine may have restarted", async () => {
  let info = { SecurityOptions: ["name=userns"], DockerRootDir: "/srv/1.2/docker/300000.400000" };
  await using socket = await FakeEngineSocket.serve((request, response) => {
    if (request.url?.includes("/events") === true) response.flushHeaders();
    else response.end(JSON.stringify(info));
  });
  const engine = new DockerEngine({ clock: new FakeClock() }, { socketPath: socket.socketPath });
  const rootsInOneReading = async () => {
    const stopped = new AbortController();
    const reading = engine.events(stopped.signal)[Symbol.asyncIterator]().next();
    const roots = await Promise.all([engine.containerRoot(), engine.containerRoot()]);
    stopped.abort();
    await reading.catch(() => {});
    return roots;
  };
  assert.deepEqual(await rootsInOneReading(), Array(2).fill({ uid: 300_000, gid: 400_000 }));
  info = { SecurityOptions: [], DockerRootDir: "/srv/1.2" };
  assert.deepEqual(await rootsInOneReading(), Array(2).fill({ uid: 0, gid: 0 }));
  assert.equal(socket.asked.filter(({ call }) => call === "GET /info").length, 2);
  engine.close();
});

it("a container that a crashed daemon has not completed is not started", async (t) => {
  const hostsDir = hostsDirOf(t);
  const Source = join(hostsDir, "t1");
  writeFileSync(Source, "");
  await using socket = await FakeEngineSocket.serve((_request, response) => {
    response.end(JSON.stringify({ Id: "c1", Mounts: [{ Source, Destination: "/etc/hosts" }] }));
  });
  const init = { socketPath: socket.socketPath, hostsDir };
  const engine = new DockerEngine({ clock: new FakeClock() }, init);
  await assert.rejects(engine.start("c1"), IncompleteContainerError);
  writeFileSync(Source, "127.0.0.1 localhost");
  await engine.start("c1");
  assert.equal(socket.asked.at(-1)?.call, "POST /containers/c1/start");
  engine.close();
});

it("asks for the plugins again only after an event about one, or without events", async () => {
  let plugins = ["loki"];
  const events = Promise.withResolvers<ServerResponse>();
  await using socket = await FakeEngineSocket.serve((request, response) => {
    if (request.url?.includes("/events") !== true) return response.end(JSON.stringify(plugins));
    response.flushHeaders();
    return events.resolve(response);
  });
  const engine = new DockerEngine({ clock: new FakeClock() }, { socketPath: socket.socketPath });
  const questions = () => socket.asked.filter(({ call }) => call === "GET /plugins").length;
  await engine.describe();
  assert.equal(await engine.hasOtherPlugins(), false);
  assert.equal(questions(), 2);

  const stopped = new AbortController();
  const reading = engine.events(stopped.signal)[Symbol.asyncIterator]().next();
  const stream = await events.promise;
  for (let each = 0; each < 3; each++) assert.equal(await engine.hasOtherPlugins(), false);
  assert.equal(questions(), 3);
  plugins = ["loki", "ceph"];
  stream.write(`{"Type":"plugin","Action":"enable","Actor":{"ID":"ceph"},"timeNano":1}\n`);
  while (!(await engine.hasOtherPlugins())) await new Promise((resolve) => setImmediate(resolve));
  assert.equal(questions(), 4);
  stopped.abort();
  await reading;
  engine.close();
});

it("notices a legacy plugin when the Engine has loaded it, and asks only until then", async (t) => {
  const directory = mkdtempSync(join(tmpdir(), "weft-plugins-"));
  t.after(() => rmSync(directory, { recursive: true }));
  const Volume = ["local"];
  await using socket = await FakeEngineSocket.serve(({ url = "" }, response) =>
    response.end(JSON.stringify(url.endsWith("/info") ? { Plugins: { Volume } } : [])),
  );
  const pluginDirectories = { sockets: directory, specs: [directory] };
  const engine = new DockerEngine(
    { clock: new FakeClock() },
    { socketPath: socket.socketPath, pluginDirectories },
  );
  t.after(() => engine.close());
  const questions = () => socket.asked.filter(({ call }) => call === "GET /info").length;
  await engine.describe();
  assert.deepEqual([await engine.hasOtherPlugins(), questions()], [false, 1]);
  writeFileSync(join(directory, "nas.spec"), `unix://${directory}/nas`);
  assert.equal(await engine.hasOtherPlugins(), false);
  Volume.push("nas");
  assert.equal(await engine.hasOtherPlugins(), true);
  await engine.describe();
  assert.deepEqual([await engine.hasOtherPlugins(), questions()], [false, 4]);
});

it("removes a container whose creation fails halfway", async () => {
  await using socket = await FakeEngineSocket.serve(({ url = "" }, response) => {
    if (url.endsWith("/connect")) response.statusCode = 500;
    response.end(JSON.stringify({ Id: "c1", message: "no space left on device" }));
  });
  const engine = new DockerEngine({ clock: new FakeClock() }, { socketPath: socket.socketPath });
  const config = { name: "db", taskID: "t1", image: "db", labels: {}, env: [], mounts: [] };
  await assert.rejects(
    engine.create({ ...config, stopGraceMs: 0, networks: APP_AND_MESH }),
    /no space/,
  );
  engine.close();
  assert.equal(socket.asked.at(-1)?.call, "DELETE /containers/c1");
});
