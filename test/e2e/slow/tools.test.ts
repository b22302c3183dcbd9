/** Swarm's tools on one cluster, as docs/guides/tools.md lists them, and the ways to give them less than root. */
import assert from "node:assert/strict";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { API_SOCKET, DISCOVERY_SOCKET } from "../../../src/base/net/engine-socket.ts";
import { commandLine } from "../../../src/base/text/shell-command.ts";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import { COMPOSE, DEBIAN_CLI } from "../../../src/lab/docker-clis.ts";
import type { Host } from "../../../src/lab/host.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { TRAEFIK } from "../../soak/stacks/places.ts";
import { LAPTOP_HOME, LabLaptop, SSHD } from "../../support/lab-laptop.ts";
import { prepareCIKey } from "../../support/manual/ci-key.ts";
import { Guide } from "../../support/manual/guide.ts";
import { Swarm, weft } from "../../support/swarm.ts";
import { ANSIBLE, TOFU, tofuSettings } from "../../support/tools.ts";

const FILES = join(REPOSITORY, "test/e2e/tools");
const PROMETHEUS = "/usr/bin/prometheus";
const ENV = {
  DOCKER_HOST: `unix://${API_SOCKET}`,
  DOCKER_CONTEXT: "",
  HOME: "/run",
  LC_ALL: "C.UTF-8",
};

const CI_KEY = "/run/manual/updates/ci";

const missing = [TRAEFIK, COMPOSE, TOFU, SSHD, ANSIBLE, PROMETHEUS].find(
  (path) => !existsSync(path),
);
const skip =
  (await labUnavailable()) ?? (missing && `${missing} is missing: run 'scripts/setup.sh slow'`);

describe("Swarm's tools", { skip: skip ?? false }, () => {
  let swarm: Swarm;
  let n1: Host;
  let n2: Host;

  before(async () => {
    swarm = new Swarm(await Lab.create({ hosts: 2, images: ["nginx", "busybox"] }));
    [n1, n2] = [swarm.host(1), swarm.host(2)];
    await Promise.all(swarm.hosts.map((host) => host.startDaemon({ hasSocketUnit: true })));
    await swarm.form();
    await swarm.docker("network", "create", "-d", "overlay", "--attachable", "panel");
    await swarm.create(
      "web",
      "--network=panel",
      "--constraint=node.role==worker",
      "--publish=mode=host,target=80",
      "--container-label=team=shop",
      "--update-monitor=1s",
      "--update-failure-action=rollback",
      "nginx",
    );
  });
  after(() => swarm?.[Symbol.asyncDispose]());

  const onWorker = () =>
    n2.execOk(["curl", "-s", "--unix-socket", DISCOVERY_SOCKET, "http://weft/services"]);

  it("Traefik runs on a worker with only the discovery socket, also after a stop of Weft", async () => {
    assert.match(await onWorker(), /only while a task there mounts/);
    // That image has the loader of glibc.
    await n2.loadImages(["node"]);
    const replace = {
      "image: traefik:v3.7":
        "image: node\n    entrypoint: [/traefik, --global.checknewversion=false, --providers.swarm.refreshseconds=1s]",
      "volumes:": `volumes:\n      - ${TRAEFIK}:/traefik:ro`,
      "ports:": "deploy: { placement: { constraints: [node.role==worker] } }\n    ports:",
    };
    await new Guide("guides/tools.md#run-traefik-or-prometheus-without-root", swarm.lab, {
      replace,
    }).finish();
    assert.match(await onWorker(), /"Name":"edge_site"/);
    await n2.stopUnit();
    await n2.startUnit();
    await swarm.docker("service", "update", "--detach", "--hostname=next", "edge_site");
    const page = () =>
      n1.execOk(["curl", "-s", "-m5", "-H", "Host: example.com", "http://127.0.0.1:8000/"]);
    await until(async () => (await page()).startsWith("task next"), { what: "the next task" });
  });

  it("Docker's CLI lists the same services at both sockets, also beside a job", async () => {
    await swarm.docker(
      "service",
      "create",
      "--detach",
      "--name=job",
      "--mode=replicated-job",
      "--constraint=node.id==none",
      "--no-resolve-image",
      "busybox",
    );
    const list = (socket: string) =>
      n1.execOk([DEBIAN_CLI, "-H", `unix://${socket}`, "service", "ls"]);
    assert.equal(await list(DISCOVERY_SOCKET), await list(API_SOCKET));
    await swarm.remove("job");
  });

  it("Prometheus finds the same targets and labels at both sockets", async () => {
    const roles = ["services", "tasks", "nodes"];
    const jobs = [API_SOCKET, DISCOVERY_SOCKET].flatMap((path) =>
      roles.map((role) => ({
        job_name: `${role}${path}`,
        dockerswarm_sd_configs: [{ host: `unix://${path}`, role, refresh_interval: "2s" }],
        relabel_configs: [{ action: "drop" }],
      })),
    );
    writeFileSync(n1.path("/run/prometheus.yml"), JSON.stringify({ scrape_configs: jobs }));
    const prometheus = await n1.spawn([
      PROMETHEUS,
      "--config.file=/run/prometheus.yml",
      "--storage.tsdb.path=/run/tsdb",
    ]);
    const areSame = async () => {
      const text = await n1.execOk(["curl", "-fs", "http://127.0.0.1:9090/api/v1/targets"]);
      const { data } = JSON.parse(text) as {
        data: { droppedTargets: { discoveredLabels: { job: string } }[] };
      };
      const of = (name: string) =>
        data.droppedTargets
          .flatMap(({ discoveredLabels: { job, ...labels } }) =>
            job === name ? [JSON.stringify(labels)] : [],
          )
          .sort();
      for (const role of roles)
        assert.deepEqual(of(role + DISCOVERY_SOCKET), of(role + API_SOCKET));
      return roles.every((role) => of(role + API_SOCKET).length >= 2);
    };
    await until(areSame, { what: "the targets" });
    await prometheus.end();
  });

  it("a worker gets no answer after its task with the mount has gone", async () => {
    await swarm.remove("edge_traefik", "edge_site");
    await until(async () => /only while a task/.test(await onWorker()), { what: "the refusal" });
  });

  const ssh = async (words: readonly string[], stdin = "") => {
    const laptop = await LabLaptop.of(swarm.lab);
    return await laptop.exec(commandLine("ssh", "-i", CI_KEY, "ci@n1", ...words), { stdin });
  };

  it("the key for CI makes a release, to which a rollback returns, and the log has its login", async () => {
    const guide = new Guide("guides/updates.md#deploy-from-ci", swarm.lab);
    await prepareCIKey(guide, swarm.lab);
    await guide.finish();
    assert.match(n1.daemonLog(), /login=ci .* object="stack blog release 2" fields=blog_web/);
    for (const image of ["example/web:missing", "nginx"])
      assert.equal((await ssh(["deploy", image])).code, 1, image);
    assert.match((await ssh(["rollback"])).stdout, /back to release 1.*^Release 3$/ms);
    assert.match(await swarm.docker("service", "ls"), /example\/web:1\.3/);
  });

  it("the key for CI reads only its own stack", async () => {
    for (const command of ["why", "stats", "weft logs blog -n 1", "why web"]) {
      const { code, stdout, stderr } = await ssh([command]);
      assert.equal(code, 0, stderr);
      assert.doesNotMatch(stdout, /(?<!blog_)web/);
    }
    const id = await swarm.docker("service", "inspect", "--format={{.ID}}", "web");
    for (const command of [`logs ${id}`, "why n2", `stats ${id.slice(0, 4)}`]) {
      const { code, stdout } = await ssh([command]);
      assert.deepEqual([code, stdout], [2, ""], command);
    }
  });

  it("the key for CI can do nothing else", async () => {
    const requests = () => n1.daemonLog().split("login=ci ").length;
    const count = requests();
    for (const command of [
      "",
      "id",
      "deploy example/web:1.4; id",
      "deploy $(id)",
      "why --host unix:///var/run/docker.sock",
      "rm blog",
      "docker system dial-stdio",
    ]) {
      const { code, stdout } = await ssh([command], "id\n");
      assert.deepEqual([code, stdout], [2, ""], command);
    }
    assert.equal((await ssh(["-s", "sftp"])).code, 2);
    assert.match((await ssh(["-tt"])).stderr, /PTY allocation request failed/);
    assert.match((await ssh(["-W", "127.0.0.1:22"])).stderr, /administratively prohibited/);
    assert.equal(await pingThroughSSH(await LabLaptop.of(swarm.lab), CI_KEY), "");
    await n1.execOk(["sed", "-i", "s/gate deploy/gate read/", "/var/lib/ci/.ssh/authorized_keys"]);
    for (const command of ["rollback", "deploy example/web:1.4"])
      assert.equal((await ssh([command])).code, 2, command);
    assert.equal(requests(), count);
  });

  it("Docker's CLI reaches a task over SSH, with a key that is not restricted", async () => {
    const laptop = await LabLaptop.of(swarm.lab);
    assert.equal(await pingThroughSSH(laptop, `${LAPTOP_HOME}/.ssh/id_ed25519`), "OK");
    await swarm.create(
      "shell",
      "--constraint=node.role==worker",
      "--stop-signal=KILL",
      "busybox",
      "sleep",
      "100000",
    );
    await laptop.restartSSH(n1, "SetEnv=PATH=/usr/local/bin:/usr/bin:/bin");
    await weft(n1, "docker-socket", "cluster");
    const count = "docker -H ssh://ci@n1 exec -i shell.1 wc -c";
    assert.equal(Number(await laptop.sh(count, { stdin: Buffer.alloc(1e6) })), 1e6);
    assert.match(n1.daemonLog(), /msg="stream" .* login=ci request="POST \/exec\//);
    await weft(n1, "docker-socket", "engine");
  });

  it("the log names the changed fields", async () => {
    const guide: Guide = new Guide("operate/monitoring.md#see-who-changed-what", swarm.lab, {
      replace: {
        "journalctl -u weft -o cat": async () => {
          await until(() => n1.daemonLog().includes("containerSpec.env"), { what: "the line" });
          guide.write("daemon.log", n1.daemonLog());
          return "cat daemon.log";
        },
      },
    });
    await guide.finish();
    assert.doesNotMatch(n1.daemonLog(), /PASSWORD/);
  });

  it("Ansible creates a service, and its second run changes nothing", async () => {
    const play = () =>
      n1.execOk(
        ["sh", "-c", '"$@" </dev/null 2>&1 | cat', "sh", ANSIBLE, `${FILES}/playbook.yml`],
        { env: { ...ENV, ANSIBLE_REMOTE_TMP: "/run/ansible" } },
      );
    assert.match(await play(), /ok=3 +changed=3/);
    await swarm.answering(8081);
    assert.match(await play(), /ok=3 +changed=0/);
  });

  it("OpenTofu applies, plans nothing, updates and destroys", async () => {
    writeFileSync(n1.path("/run/.tofurc"), tofuSettings());
    await n1.execOk(["cp", `${FILES}/main.tf`, "/run"]);
    const tofu = (...args: string[]) =>
      n1.execOk([TOFU, "-chdir=/run", ...args, "-no-color"], { env: ENV });
    await tofu("apply", "-auto-approve", "-var=port=8082");
    await swarm.answering(8082);
    assert.match(await tofu("plan", "-var=port=8082"), /No changes/);
    assert.match(await tofu("apply", "-auto-approve", "-var=port=8083"), /0 added, 1 changed/);
    await swarm.answering(8083);
    await tofu("destroy", "-auto-approve", "-var=port=8083");
    await swarm.refusing(8083);
  });

  const reachesWeb = () =>
    until(() => n2.engineOk(["exec", "proxy", "wget", "-qO-", "http://web/"]), {
      what: "web's answer",
    });

  it("Compose joins an overlay network on a worker", async () => {
    await n2.execOk([COMPOSE, "-f", `${FILES}/compose.yml`, "up", "--detach"], { env: ENV });
    await reachesWeb();
  });

  it("tasks of a new cluster start beside a container that was attached in the old one", async () => {
    await n2.dockerOk(["swarm", "leave", "--force"]);
    await n2.dockerOk(["swarm", "init", "--advertise-addr", n2.ip]);
    await n2.dockerOk(["network", "create", "-d", "overlay", "--attachable", "panel"]);
    await n2.dockerOk(["service", "create", "--detach", "--name=web", "--network=panel", "nginx"]);
    await n2.dockerOk(["network", "connect", "panel", "proxy"]);
    await reachesWeb();
  });
});

/** The API's answer through a forwarded socket. Empty if sshd refuses that. */
async function pingThroughSSH(laptop: LabLaptop, key: string): Promise<string> {
  const socket = `${key}.sock`;
  const ssh = await laptop.spawn(`exec ssh -i ${key} -N -L ${socket}:${API_SOCKET} ci@n1`);
  await until(() => laptop.sh(`ss -Hxl src ${socket}`), { what: "the forwarded socket" });
  const { stdout } = await laptop.exec(`curl -s --unix-socket ${socket} http://weft/_ping`);
  await ssh.end();
  return stdout;
}
