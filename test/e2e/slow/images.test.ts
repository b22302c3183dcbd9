/** Images without a registry, between Engines with both kinds of image store. */
import assert from "node:assert/strict";
import { existsSync, mkdirSync, readdirSync, statSync, writeFileSync } from "node:fs";
import { after, before, describe, it } from "node:test";
import type { Host } from "../../../src/lab/host.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { REGISTRY } from "../../../src/lab/registry.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { receivedBytes } from "../../support/received-bytes.ts";
import { Swarm, weft } from "../../support/swarm.ts";

const EXAMPLE = "docker build -t app .\ndocker service create --name app --replicas 3 app";
const STACK = `
version: "3.8"
services:
  web: { image: app, deploy: { mode: global, update_config: { parallelism: 0 } } }
`;
const ENV = { DOCKER_HOST: "unix:///run/weft.sock", DOCKER_BUILDKIT: "0" };
const ARCHIVES = "/var/lib/weft/agent/images";
const WAIT_MS = 240_000;
const LAYER_BYTES = 4_000_000;
/** For the managers' own traffic. The base image, which each host has, is larger even if compressed. */
const SPARE_BYTES = 900_000;

describe("images without a registry", { skip: (await labUnavailable()) ?? false }, () => {
  let swarm: Swarm;
  /** A manager that does not lead. */
  let builder: Host;
  /** A worker with containerd's image store. */
  let worker: Host;

  const sh = (host: Host, script: string) =>
    host.execOk(["sh", "-ec", `cd /tmp/app; ${script}`], { env: ENV, timeoutMs: WAIT_MS });
  const writeContext = (host: Host, version: string) => {
    mkdirSync(host.path("/tmp/app"), { recursive: true });
    writeFileSync(host.path("/tmp/app/version"), version);
    const recipe = 'FROM busybox\nCOPY version /\nSTOPSIGNAL SIGKILL\nCMD ["sleep", "100000"]\n';
    writeFileSync(host.path("/tmp/app/Dockerfile"), recipe);
  };
  const build = async (host: Host, tag: string, version: string) => {
    writeContext(host, version);
    await sh(host, `docker build -t ${tag} .`);
  };
  const deploy = (host: Host) =>
    host.dockerOk(["stack", "deploy", "-c", "-", "shop"], { stdin: STACK });
  const taskIDs = async (service: string) =>
    (await swarm.tasks(service)).map(({ ID }) => ID).sort();
  const idOf = (host: Host, name: string) =>
    host.engineOk(["image", "inspect", "-f", "{{.Id}}", name]);
  /** With containerd's store, the Engine's list can fail during a removal. Call this only in `until`. */
  const keptOn = async (host: Host) =>
    (await host.engineOk(["images", "--format={{.Tag}}", "weft.invalid/kept"]))
      .split("\n")
      .filter(Boolean);
  const archivesOn = (host: Host) => {
    const directory = host.path(ARCHIVES);
    return existsSync(directory) ? readdirSync(directory) : [];
  };
  const archived = (...imageIDs: string[]) => {
    const hasTwo = (id: string) =>
      swarm.hosts.filter((host) => archivesOn(host).includes(`${id.trim().slice(7)}.json`))
        .length >= 2;
    return until(() => imageIDs.every(hasTwo), { what: "two archives", timeoutMs: WAIT_MS });
  };
  const pruneAll = () =>
    Promise.all(
      swarm.hosts.map((host) =>
        host.engineOk(["system", "prune", "--all", "--force"], { timeoutMs: WAIT_MS }),
      ),
    );

  /** Waits until the service's tasks run this version on these hosts. */
  async function runs(service: string, version: string, hosts: string): Promise<void> {
    const wanted = hosts.split(" ").map((name) => `${name} ${version}`);
    const look = async () => {
      const tasks = await swarm.running(service);
      if (tasks.length !== wanted.length) return false;
      const seen = tasks.map(async ({ host, containerID }) => {
        return `${host.name} ${(await host.engine(["exec", containerID, "cat", "/version"])).stdout}`;
      });
      return (await Promise.all(seen)).sort().join() === wanted.join();
    };
    await until(look, { what: wanted.join(), timeoutMs: WAIT_MS }).catch(async (error: unknown) => {
      throw new Error(await swarm.ps(service), { cause: error });
    });
  }

  before(async () => {
    const registry = {
      images: ["nginx"],
      credentials: { username: "ada", password: "token" },
    } as const;
    swarm = new Swarm(
      await Lab.create({ clients: 0, images: ["busybox"], engines: "mixed", registry }),
    );
    [builder, worker] = [swarm.host(3), swarm.host(2)];
    assert.match(await worker.engineOk(["info"]), /io\.containerd\.snapshotter/);
    await Promise.all(swarm.hosts.map((host) => host.startDaemon()));
    await swarm.form("IPv4", 3);
    await swarm.docker("node", "promote", "n3");
    await until(() => builder.dockerOk(["node", "ls"]), {
      what: "n3 to manage",
      timeoutMs: WAIT_MS,
    });
  });
  after(() => swarm?.[Symbol.asyncDispose]());

  it("the manual's example runs on every node", async () => {
    writeContext(builder, "one");
    await sh(builder, EXAMPLE);
    await runs("app", "one", "n1 n2 n3");
    await archived(await idOf(builder, "app"));
  });

  it("after the end of its login, a task gets a private image from the cluster", async () => {
    const withLogin = (password: string, command: string) => {
      const auths = { [REGISTRY]: { auth: btoa(`ada:${password}`) } };
      writeFileSync(builder.path("/tmp/config.json"), JSON.stringify({ auths }));
      return sh(builder, `docker --config /tmp service ${command}`);
    };
    const flags = "--detach --with-registry-auth";
    await withLogin(
      "token",
      `create ${flags} --name=private --constraint=node.hostname==n3 ${REGISTRY}/nginx`,
    );
    const [{ containerID } = assert.fail()] = await swarm.converged("private", WAIT_MS);
    await archived(await builder.engineOk(["inspect", "-f", "{{.Image}}", containerID]));
    const move = "--constraint-rm=node.hostname==n3 --constraint-add=node.hostname==n2";
    await withLogin("ended", `update ${flags} ${move} private`);
    const hasMoved = async () => (await swarm.running("private"))[0]?.host === worker;
    await until(hasMoved, { what: "the task on n2", timeoutMs: WAIT_MS });
    assert.equal(await swarm.docker("service", "ps", "--format={{.Error}}", "private"), "");
    await swarm.remove("private");
  });

  it("only naming the image updates it, and a rollback survives a prune", async () => {
    const update = (...args: string[]) =>
      builder.dockerOk(["service", "update", "-d", ...args, "app"]);
    const first = await taskIDs("app");
    await update("--update-parallelism", "0", "--rollback-parallelism", "0");
    await update("--image", "app");
    await build(builder, "app", "two");
    await update("--replicas", "6");
    await runs("app", "one", "n1 n1 n2 n2 n3 n3");
    const running = (await swarm.running("app")).map(({ id }) => id);
    assert.deepEqual(
      first.filter((id) => !running.includes(id)),
      [],
    );

    await worker.engineOk(["tag", "busybox", "app"]);
    await update("--replicas", "3");
    await update("--image", "app");
    await runs("app", "two", "n1 n2 n3");
    assert.equal(await idOf(worker, "app"), await idOf(worker, "busybox"));

    for (const host of swarm.hosts) await host.engineOk(["system", "prune", "--force"]);
    await builder.dockerOk(["service", "rollback", "-d", "app"]);
    await runs("app", "one", "n1 n2 n3");
    await swarm.remove("app");
  });

  it("a stack follows a new build, and an unchanged deploy changes nothing", async () => {
    await deploy(builder);
    await runs("shop_web", "two", "n1 n2 n3");
    const first = await taskIDs("shop_web");
    await deploy(builder);
    // This manager has no such tag.
    await deploy(swarm.manager);
    await runs("shop_web", "two", "n1 n2 n3");
    assert.deepEqual(await taskIDs("shop_web"), first);
    await build(builder, "app", "three");
    await deploy(builder);
    await runs("shop_web", "three", "n1 n2 n3");
  });

  it("a prune leaves the tag of a running image, also if it had a mark", async () => {
    const imageID = (await idOf(builder, "app")).trim();
    const mark = `weft.invalid/kept:${imageID.slice(7)}`;
    await builder.engineOk(["tag", "app", mark]);
    const isUnmarked = async () => !(await keptOn(builder)).includes(imageID.slice(7));
    await until(isUnmarked, { what: "the mark to be gone", timeoutMs: WAIT_MS });
    await pruneAll();
    assert.equal((await idOf(builder, "app")).trim(), imageID);
    await Promise.all([builder, worker].map((host) => host.loadImages(["busybox"])));
  });

  it("a stopped service, its rollback and a scheduled job survive a prune of all nodes", async () => {
    const create = (...args: string[]) => builder.dockerOk(["service", "create", "-d", ...args]);
    const imageIDs: string[] = [];
    for (const version of ["idle:1", "idle:2", "dump"]) {
      await build(builder, version, version);
      imageIDs.push(await idOf(builder, version));
    }
    const atOnce = ["--update-parallelism=0", "--rollback-parallelism=0"];
    await create("--name=idle", "--replicas=0", ...atOnce, "idle:1");
    await builder.dockerOk(["service", "update", "-d", "--image=idle:2", "idle"]);
    const yearly = ["--mode=global-job", "--label=weft.schedule=@yearly"];
    await create("--name=dump", ...yearly, "dump", "grep", "-qx", "dump", "/version");
    await archived(...imageIDs);
    await pruneAll();
    assert.equal(await builder.engineOk(["images", "--quiet", "idle"]), "");

    await swarm.docker("service", "update", "-d", "--force", "dump");
    const states = async () => (await swarm.tasks("dump")).map(({ Status }) => Status.State).join();
    await until(async () => (await states()) === "complete,complete,complete", {
      what: "the job to succeed on each node",
      timeoutMs: WAIT_MS,
    });
    await swarm.docker("service", "rollback", "-d", "idle");
    await swarm.docker("service", "scale", "-d", "idle=3");
    await runs("idle", "idle:1", "n1 n2 n3");
    await swarm.remove("idle", "dump");
    const isUnused = (tag: string) => imageIDs.some((id) => id.includes(tag));
    await until(async () => !(await Promise.all(swarm.hosts.map(keptOn))).flat().some(isUnused), {
      what: "the copies of these images to be gone",
      timeoutMs: WAIT_MS,
    });
    await Promise.all([builder, worker].map((host) => host.loadImages(["busybox"])));
  });

  it("copies and archives go when no service needs them", async () => {
    // The worker must have a copy first. `idOf` throws if it has none.
    await idOf(worker, `weft.invalid/kept:${(await idOf(builder, "app")).trim().slice(7)}`);
    await swarm.remove("shop_web");
    const isGone = async () =>
      (await Promise.all(swarm.hosts.map(keptOn))).flat().length === 0 &&
      swarm.hosts.flatMap(archivesOn).length === 0;
    await until(isGone, { what: "the kept images to be gone", timeoutMs: WAIT_MS });
    await idOf(builder, "app");
  });

  it("weft why reports the loss of an image", async () => {
    await build(builder, "gone", "gone");
    const imageID = await idOf(builder, "gone");
    await builder.dockerOk(["service", "create", "-d", "--name=gone", "--replicas=0", "gone"]);
    await archived(imageID);
    const isReported = async () => {
      for (const host of swarm.hosts) await host.execOk(["rm", "-rf", ARCHIVES]);
      await Promise.all(swarm.hosts.map((host) => host.engineOk(["image", "prune", "-af"])));
      const { stdout } = await weft(builder, "why", "gone");
      return stdout.includes("reachable node has the image gone");
    };
    await until(isReported, { what: "the report", timeoutMs: WAIT_MS });
    await swarm.remove("gone");
    await worker.loadImages(["busybox"]);
  });

  it("an image without a name stays on its builder", async () => {
    for (const host of [builder, swarm.manager]) await host.loadImages(["busybox"]);
    await build(builder, "nameless", "nameless");
    const imageID = (await idOf(builder, "nameless")).trim();
    await builder.engineOk(["tag", "busybox", "nameless"]);
    await builder.dockerOk(["service", "create", "-d", "--name=nameless", "--replicas=0", imageID]);
    await archived(imageID);
    await swarm.remove("nameless");
    assert.equal(await builder.engineOk(["inspect", "-f", "{{.RepoTags}}", imageID]), "[]\n");
  });

  it("only new layers travel and are stored, from each kind of store to each", async () => {
    await swarm.docker("node", "promote", "n2");
    const isManager = async () => {
      const states = await swarm.docker("node", "ls", "--format", "{{.ManagerStatus}}");
      return states.match(/Leader|Reachable/g)?.length === 3;
    };
    await until(isManager, { what: "three managers", timeoutMs: WAIT_MS });
    const storedOn = (host: Host) =>
      archivesOn(host).reduce(
        (sum, name) => sum + statSync(host.path(`${ARCHIVES}/${name}`)).size,
        0,
      );
    for (const source of [builder, worker]) {
      const [name, others] = [
        `large-${source.name}`,
        swarm.hosts.filter((host) => host !== source),
      ];
      /** Resolves with the bytes that each other host has received. */
      const ship = async (version: string, ...command: string[]) => {
        writeContext(source, version);
        await sh(source, `sed -i '1a RUN head -c ${LAYER_BYTES} /dev/urandom >/data' Dockerfile`);
        await sh(source, `docker build -t ${name} .`);
        const before = await Promise.all(others.map(receivedBytes));
        await source.dockerOk(["service", ...command, "-d", name]);
        await runs(name, version, "n1 n2 n3");
        await archived(await idOf(source, name));
        const after = await Promise.all(others.map(receivedBytes));
        return after.map((bytes, at) => bytes - (before[at] ?? 0));
      };
      const isLeader = async (host: Host) =>
        (await host.dockerOk(["node", "inspect", "-f", "{{.ManagerStatus.Leader}}", "self"])) ===
        "true\n";
      const create = ["create", `--name=${name}`, "--mode=global", "--update-parallelism=0"];
      const first = await ship("one", ...create);
      for (const [at, host] of others.entries()) {
        // The leader passes the other host's copy on.
        const beyond = (first[at] ?? 0) - LAYER_BYTES * ((await isLeader(host)) ? 2 : 1);
        assert.ok(beyond > 0 && beyond < SPARE_BYTES, `${host.name} got ${beyond} more bytes`);
      }
      const stored = storedOn(source);
      const second = await ship("two", "update", "--force");
      assert.ok(Math.max(...second) < SPARE_BYTES, `the hosts got ${second.join()} bytes`);
      assert.ok(stored > LAYER_BYTES && storedOn(source) < stored + 20_000);
      await swarm.remove(name);
      await until(() => swarm.hosts.flatMap(archivesOn).length === 0, { what: "no archives" });
    }
    for (const host of swarm.hosts) {
      const isClean = async () =>
        !(await host.engineOk(["images", "--format={{.Repository}}:{{.Tag}}"])).includes(
          "weft-export:latest",
        );
      await until(isClean, { what: "the tags of exports to be gone" });
    }
  });

  it("a service survives the loss of the host that built and ran it", async () => {
    await build(worker, "solo", "four");
    const create = [
      "service",
      "create",
      "-d",
      "--name",
      "solo",
      "--constraint",
      "node.hostname==n2",
    ];
    await worker.dockerOk([...create, "solo"]);
    await runs("solo", "four", "n2");
    assert.equal(await swarm.docker("service", "ps", "--format={{.Error}}", "solo"), "");
    await archived(await idOf(worker, "solo"));
    await pruneAll();
    await idOf(worker, "solo");
    await worker.crash();
    const elsewhere = ["--constraint-rm", "node.hostname==n2", "--replicas", "2"];
    await until(() => swarm.docker("service", "update", "-d", ...elsewhere, "solo"), {
      what: "an update",
      timeoutMs: WAIT_MS,
    });
    await runs("solo", "four", "n1 n3");
  });
});
