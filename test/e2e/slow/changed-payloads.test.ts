/** Changed configs and secrets on real hosts, with the examples of docs/guides/containers.md. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import { DOCKER_CLIS } from "../../../src/lab/docker-clis.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import {
  EarlierVersion,
  PREVIOUS_RELEASE,
  previousProgram,
} from "../../support/earlier-version.ts";
import { exampleCommands, exampleFile } from "../../support/manual/examples.ts";
import { Swarm, weft } from "../../support/swarm.ts";

const PAGE = "guides/containers.md#changed-configs-and-secrets";
const STACK = exampleFile(PAGE, "compose.yml");
const EDIT = exampleCommands(PAGE, "In a stack").slice(0, 2).join("\n");
const [SET = ""] = exampleCommands(PAGE, "Without a stack file");

const WEFT = join(REPOSITORY, "bin/weft");
const DIRECTORY = "/run/cafe";
const INDEX = "/usr/share/nginx/html/index.html";
const DEPLOY = "docker stack deploy -c compose.yml cafe";
const WAIT_MS = 240_000;

/** Makes a task fail whose page is "Broken", and lets the update roll back then. */
const ROLLBACK = `
version: "3.8"
services:
  web:
    image: busybox
    command: [sh, -c, "! grep Broken ${INDEX} && exec httpd -f"]
    stop_signal: SIGKILL
    deploy: { update_config: { failure_action: rollback, monitor: 1s } }
`;

const skip =
  (await labUnavailable()) ?? (await EarlierVersion.unavailable(PREVIOUS_RELEASE)) ?? false;

/** Each test continues with the state of the one before. */
describe("changed configs and secrets", { skip }, () => {
  let swarm: Swarm;
  before(async () => {
    swarm = await Swarm.create({ hosts: 2, images: ["nginx", "busybox"] });
    await swarm.docker("node", "update", "--availability", "drain", swarm.manager.name);
    await swarm.manager.execOk(["mkdir", "-p", DIRECTORY]);
    await sh("cat > compose.yml; echo Open > index.html; echo first key > key.txt", STACK);
    await sh("cat > rollback.yml", ROLLBACK);
  });
  after(async () => await swarm?.[Symbol.asyncDispose]());

  /** Types commands in the stack's directory on the manager. Resolves with all their output. */
  async function sh(commands: string, stdin = ""): Promise<string> {
    const programs = `weft() { ${WEFT} "$@"; }; docker() { ${DOCKER_CLIS[0]} "$@"; }`;
    const script = `${programs}; cd ${DIRECTORY}; exec 2>&1; ${commands}`;
    const env = { DOCKER_HOST: "unix:///run/weft.sock" };
    return await swarm.manager.execOk(["sh", "-ec", script], { stdin, env, timeoutMs: WAIT_MS });
  }

  /** Waits until the service's task has the page and the key. Resolves with the task's ID. */
  function reading(service: string, page: string, key: string): Promise<string> {
    const look = async () => {
      const [task] = await swarm.running(service);
      if (task === undefined) return undefined;
      const pid = await task.host.engineOk(["inspect", "-f", "{{.State.Pid}}", task.containerID]);
      const files = [INDEX, "/run/secrets/key"].map((path) => `/proc/${pid.trim()}/root${path}`);
      assert.equal((await task.host.execOk(["cat", ...files])).trim(), `${page}\n${key}`);
      return task.id;
    };
    return until(look, {
      what: `${service} to read its files`,
      timeoutMs: WAIT_MS,
      intervalMs: 500,
    });
  }

  async function pageID(): Promise<string> {
    return (await swarm.docker("config", "inspect", "-f", "{{.ID}}", "cafe_page")).trim();
  }

  async function removed(id: string): Promise<void> {
    const isGone = async () => (await swarm.manager.docker(["config", "inspect", id])).code !== 0;
    await until(isGone, { what: "the old version to go", timeoutMs: WAIT_MS });
  }

  it("a deploy updates the service only if a file has changed, and a rollback undoes it", async () => {
    await sh(DEPLOY);
    const first = await reading("cafe_web", "Open", "first key");
    await sh(`${DEPLOY} --detach=false`);
    assert.equal(await reading("cafe_web", "Open", "first key"), first);
    await sh(EDIT);
    await reading("cafe_web", "Closed today", "first key");
    assert.equal(await sh("docker config ls --format {{.Name}}"), "cafe_page\n");
    await sh("docker service rollback -d cafe_web");
    const restored = await reading("cafe_web", "Open", "first key");
    const closed = await pageID();
    await sh(`echo Open > index.html; ${DEPLOY} --detach=false`);
    assert.equal(await reading("cafe_web", "Open", "first key"), restored);
    await removed(closed);
  });

  it("a failed update returns to the old content", async () => {
    const deploy = DEPLOY.replace("cafe", "-c rollback.yml cafe");
    await sh(`${deploy} --detach=false`);
    await sh(`echo Broken > index.html; ${deploy}`);
    const state = "docker service inspect -f {{.UpdateStatus.State}} cafe_web";
    const isBack = async () => (await sh(state)) === "rollback_completed\n";
    await until(isBack, { what: "the rollback", timeoutMs: WAIT_MS, intervalMs: 500 });
    await reading("cafe_web", "Open", "first key");
    await sh(`echo Open > index.html; ${DEPLOY}`);
  });

  it("a service outside the stack keeps its version until it is updated", async () => {
    const page = `source=cafe_page,target=${INDEX}`;
    const uses = `--config ${page} --secret source=cafe_key,target=key`;
    await sh(`docker service create -d --no-resolve-image --name other ${uses} nginx`);
    const task = await reading("other", "Open", "first key");
    const output = await sh(`echo Sale > index.html; ${DEPLOY}`);
    assert.match(output, /outside the stack keep an old version of the config cafe_page: other/);
    await reading("cafe_web", "Sale", "first key");
    assert.equal(await reading("other", "Open", "first key"), task);
    const { stdout } = await weft(swarm.manager, "why", "other");
    assert.match(stdout, /uses an old version of the config cafe_page/);
    await sh(`docker service update -d --config-rm cafe_page --config-add ${page} other`);
    await reading("other", "Sale", "first key");
  });

  it("weft secret set updates all services, and no log has the content", async () => {
    const updates = "updating service cafe_web\nupdating service other\n";
    assert.equal(await sh(SET), `secret cafe_key replaced\n${updates}`);
    for (const name of ["cafe_web", "other"]) await reading(name, "Sale", "another key");
    assert.equal(await sh(SET), "secret cafe_key unchanged\n");
    assert.equal(await sh("weft config set fresh index.html"), "config fresh created\n");
    const logs = swarm.hosts.map((host) => host.daemonLog()).join();
    for (const text of ["another key", btoa("another key\n")]) assert.ok(!logs.includes(text));
  });

  /** Gives all hosts this version, and checks that the service's next task gets the old key. */
  async function returnTo(program: string): Promise<void> {
    const task = await reading("other", "Sale", "first key");
    for (const host of swarm.hosts) await host.replaceDaemon(program);
    await swarm.allReady();
    const [running] = await swarm.running("other");
    await running?.host.engineOk(["kill", running.containerID]);
    assert.notEqual(await reading("other", "Sale", "first key"), task);
  }

  it("the previous release lists each name once, and gives new tasks an old version", async () => {
    await sh("docker service rollback -d other");
    const previous = await previousProgram();
    await returnTo(previous);
    assert.equal(await sh("docker secret ls --format {{.Name}}"), "cafe_key\n");
    for (const host of swarm.hosts) await host.replaceDaemon(WEFT);
    await swarm.allReady();
  });

  it("docker stack rm removes all versions", async () => {
    const format = "{{range .Spec.TaskTemplate.ContainerSpec.Secrets}}{{.SecretID}}{{end}}";
    const old = (await swarm.docker("service", "inspect", "-f", format, "other")).trim();
    await sh("docker service rm other; docker stack rm cafe");
    assert.equal(await sh("docker secret ls -q; docker config ls --format {{.Name}}"), "fresh\n");
    assert.match(await swarm.refused("secret", "inspect", old), /no such secret|not found/i);
  });
});
