/** Secrets, configs, volumes, stacks and logs. */
import assert from "node:assert/strict";
import { build } from "esbuild";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import type { BootedHost } from "../booted-host.ts";
import { type Features, SLEEP } from "../installed-cluster.ts";

const STACK = `
version: "3.8"
services:
  web: { image: nginx, ports: ["8080:80"], deploy: { replicas: 2 } }
`;
const SECRET_PLUGIN = `
import { createServer } from "node:http";
const answer = JSON.stringify({ Implements: ["secretprovider"], Value: btoa("provided") });
createServer((_, response) => response.end(answer)).listen("/run/docker/plugins/secrets.sock");
`;
const ON_N2 = "--constraint node.hostname==n2";
/** Runs a command in the host's only container. */
const IN_TASK = "docker exec $(docker ps -q)";

export const TASKS: Features = {
  async "a task reads its secret and its config, with their owner and mode"(cluster) {
    const { n1, n2 } = cluster;
    await n1.sh(
      "echo hidden | docker secret create key -; echo open | docker config create text -",
    );
    const files = "--secret source=key,uid=101,mode=0400 --config text";
    await cluster.create("reader", `${files} ${ON_N2} ${SLEEP}`);
    assert.equal(await n2.sh(`${IN_TASK} cat /run/secrets/key /text`), "hidden\nopen");
    assert.equal(await n2.sh(`${IN_TASK} stat -c %u:%a /run/secrets/key`), "101:400");
  },

  async "a changed secret reaches its service, and a rollback returns the old one"(cluster) {
    const { n1, n2 } = cluster;
    await n1.sh("echo first | weft secret set rotated -");
    await cluster.create("reader", `--secret rotated ${ON_N2} ${SLEEP}`);
    await n1.sh("echo second | weft secret set rotated -");
    await n2.shows(`${IN_TASK} cat /run/secrets/rotated`, /^second$/);
    await n1.sh("docker service rollback -d reader");
    await n2.shows(`${IN_TASK} cat /run/secrets/rotated`, /^first$/);
  },

  async "an image of the manager reaches another node without a registry"(cluster) {
    const { n1, n2 } = cluster;
    await n1.sh(
      "docker run --name own busybox touch /own && docker commit own own && docker rm own",
    );
    await cluster.create("copied", `${ON_N2} ${SLEEP.replace("busybox", "own")}`);
    assert.equal(await n2.sh(`${IN_TASK} ls /own`), "/own");
    for (const host of cluster.hosts) await host.shows("ls /var/lib/weft/agent/images", /\.json$/m);
  },

  async "a manager reaches a task on another node, and measures it"(cluster) {
    const { n1 } = cluster;
    await cluster.create("far", `${ON_N2} ${SLEEP}`);
    assert.equal(await n1.sh("echo in | docker exec -i far cat"), "in");
    await n1.sh("docker cp far.1:/etc/hostname /tmp/far && docker cp /tmp/far far.1:/");
    await n1.shows("weft stats far", /far\.1 +n2 +[\d.]+% +[\d.]+[KM]iB/);
  },

  async "a command runs in a new task on another node"(cluster) {
    await cluster.create("far", `${ON_N2} ${SLEEP}`);
    assert.equal(await cluster.n1.sh("echo in | weft run far cat"), "in");
  },

  async "a task gets a device and other container options"(cluster) {
    const labels = ["devices=/dev/zero:/dev/mine", "shm-size=5m", "pid=host"];
    const options = labels.map((label) => `--container-label weft.container.${label}`).join(" ");
    await cluster.create("equipped", `${options} ${ON_N2} ${SLEEP}`);
    assert.equal(await cluster.n2.sh(`${IN_TASK} stat -c %t:%T /dev/mine`), "1:5");
    assert.match(await cluster.n2.sh(`${IN_TASK} grep /dev/shm /proc/mounts`), /size=5120k/);
    assert.match(await cluster.n2.sh(`${IN_TASK} ps`), /dockerd/);
  },

  async "a rebalancing moves a task to a node that is back"(cluster) {
    const { n1 } = cluster;
    await n1.sh("docker node update --availability drain n2");
    await cluster.create("piled", `--replicas 2 ${SLEEP}`);
    await n1.sh("docker node update --availability active n2");
    assert.match(await n1.sh("weft rebalance piled"), /piled\.2 moved from n1 to n2/);
  },

  async "an update waits after its canary until it is promoted"(cluster) {
    const { n1 } = cluster;
    await cluster.create("tried", `--label weft.update.canary=5% ${SLEEP}`);
    await n1.sh("docker service update --force tried");
    assert.match(await n1.sh("docker service ls --filter name=tried"), / 2\/1 /);
    assert.match(await n1.sh("weft promote tried"), /updating service tried/);
  },

  async "a task reads a secret from a plugin"(cluster) {
    const { n1, n2 } = cluster;
    await installPlugin(n1, "secrets", ["docker.secretprovider/1.0"], SECRET_PLUGIN);
    await n1.sh("docker secret create --driver secrets provided");
    await cluster.create("reader", `--secret provided ${ON_N2} ${SLEEP}`);
    assert.equal(await n2.sh(`${IN_TASK} cat /run/secrets/provided`), "provided");
    await n1.sh("docker plugin rm -f secrets");
  },

  async "a task writes to a cluster volume"(cluster, t) {
    const { n1 } = cluster;
    if ((await n1.sh("docker version -f {{.Server.APIVersion}}")) < "1.42")
      return t.skip("Docker's CLI needs Engine 23.0 for cluster volumes");
    const types = ["docker.csicontroller/1.0", "docker.csinode/1.0"];
    await installPlugin(
      n1,
      "csi",
      types,
      'import "./src/shared/plugins/testing/csi-plugin-main.ts";',
    );
    await n1.shows("docker node inspect -f {{.Description.CSIInfo}} n1", /csi/);
    await n1.sh("docker volume create --driver csi --type mount data");
    const mount = "--mount type=cluster,source=data,target=/data";
    await cluster.create("db", `${mount} --constraint node.hostname==n1 ${SLEEP}`);
    await n1.sh(`${IN_TASK} touch /data/file && test -e /srv/storage/vol-data/file`);
    await n1.sh("docker service rm db; docker volume update --availability drain data");
    await n1.shows("docker volume rm data", /data/);
    await n1.shows("ls /srv/storage", /^$/);
    await n1.sh("docker plugin rm -f csi");
  },

  async "a node finds a wrong target port, a kill at the memory limit and a task's last log lines"(
    cluster,
  ) {
    const { n1 } = cluster;
    const create = `docker service create -d --restart-condition none ${ON_N2}`;
    await n1.sh("echo hunter2 | docker secret create password -");
    await n1.sh(`${create} --name wrong -p 8081:8080 nginx`);
    await n1.sh(`${create} --name hungry --limit-memory 16M busybox tail /dev/zero`);
    await n1.sh(`${create} --name loud --secret password busybox cat /run/secrets/password /none`);
    await n1.shows("weft why wrong || true", /nothing listens on 8080\/tcp.* 80\/tcp/);
    await n1.shows("weft why hungry || true", /memory limit/);
    await n1.shows("weft why loud || true", /\*\*\*/);
  },

  async "a node finds a kill at the memory limit while its daemon was stopped"(cluster) {
    const { n1, n2 } = cluster;
    await cluster.create("hungry", `--limit-memory 16M ${ON_N2} ${SLEEP}`);
    await n2.sh("systemctl stop weft");
    const hungry = await n2.run(["sh", "-c", `${IN_TASK} tail /dev/zero`]);
    await n2.sh("systemctl start weft");
    assert.equal(hungry.code, 137);
    await n1.shows("weft why hungry || true", /a process of the task was killed at its memory/);
  },

  async "a task with a volume waits for its node"(cluster) {
    const { n1, n2 } = cluster;
    const data = "--mount type=volume,source=data,target=/data";
    await cluster.create("db", `${data} ${ON_N2} ${SLEEP}`);
    await n1.sh("docker service update -d --constraint-rm node.hostname==n2 db");
    await n2.sh("systemctl stop docker");
    // The node may report the task's end before it counts as down.
    const reason = /waits for (its node|n2), which has its (volume )?data/;
    await n1.shows("docker service ps --no-trunc db", reason);
    await n2.sh("systemctl start docker");
    await n2.shows("docker ps --format {{.Names}}", /^db\.1\./);
    assert.equal(await n1.sh("docker ps -q"), "");
    await n1.shows("weft volume ls", /^data +n2 +db\.1/m);
    await cluster.ready();
  },

  async "a task reaches the cluster at Docker's socket"(cluster) {
    const socket = "--mount type=bind,src=/var/run/docker.sock,dst=/docker.sock";
    await cluster.create("proxy", `${socket} --constraint node.role==manager ${SLEEP}`);
    const root = "/proc/$(docker inspect -f {{.State.Pid}} $(docker ps -q))/root";
    assert.match(await cluster.n1.sh(`docker -H unix://${root}/docker.sock node ls`), /n2/);
  },

  async "weft why names a wrong target port"(cluster) {
    await cluster.create("deaf", "--publish 8081:8080 nginx");
    await cluster.n1.shows("weft why deaf || true", /nothing listens on 8080\/tcp/);
  },

  async "weft why names a connection that keeps failing"(cluster) {
    await cluster.create(
      "lost",
      `${ON_N2} busybox sh -c 'while sleep 1; do nc 127.0.0.1 5432; done'`,
    );
    await cluster.n1.shows("weft why lost || true", /localhost:5432, which is the task itself/);
  },

  async "a stack is deployed"(cluster) {
    await cluster.n1.sh("docker stack deploy -c - shop", { stdin: STACK });
    await cluster.answering(8080);
    await cluster.n1.sh("docker stack rm shop");
  },

  async "a job runs on all nodes, and the manager shows its logs"(cluster) {
    const job = "--mode global-job --hostname {{.Node.Hostname}} busybox hostname";
    await cluster.n1.sh(`docker service create -q --name job ${job}`);
    await cluster.n1.shows("docker service logs --raw job | sort", /^n1\nn2$/);
  },
};

/** Makes a managed plugin of a program, with the package's Node.js. Its /storage is the host's /srv/storage. */
async function installPlugin(
  host: BootedHost,
  name: string,
  types: readonly string[],
  source: string,
): Promise<void> {
  const { outputFiles } = await build({
    stdin: { contents: source, resolveDir: REPOSITORY },
    bundle: true,
    write: false,
    format: "esm",
    platform: "node",
    banner: { js: 'const require = process.getBuiltinModule("module").createRequire("/");' },
  });
  const bind = (from: string, to: string) => {
    return { Name: to, Source: from, Destination: to, Type: "bind", Options: ["rbind"] };
  };
  const config = {
    Entrypoint: ["/usr/lib/weft/node", "/plugin.mjs", host.host.name],
    Interface: { Types: types, Socket: `${name}.sock` },
    Network: { Type: "none" },
    Linux: { Capabilities: ["CAP_SYS_ADMIN"] },
    PropagatedMount: "/data/published",
    Mounts: [bind("/usr", "/usr"), bind("/srv/storage", "/storage")],
  };
  const root = `/opt/${name}/rootfs`;
  await host.sh(`mkdir -p /srv/storage ${root}/data/published; cp -P /bin /lib /lib64 ${root}`);
  await host.sh(`cat > ${root}/plugin.mjs`, { stdin: outputFiles?.[0]?.text ?? "" });
  await host.sh(`cat > /opt/${name}/config.json`, { stdin: JSON.stringify(config) });
  await host.sh(`docker plugin create ${name} /opt/${name}; docker plugin enable ${name}`);
}
