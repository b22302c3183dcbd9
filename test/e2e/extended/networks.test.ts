/**
 * Networks with users' own containers, secrets and configs, and stacks that combine them, on two hosts. Also the
 * same through Docker's SDK.
 */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { after, before, describe, test } from "node:test";
import { fileURLToPath } from "node:url";
import { DOCKER_CLIS } from "../../../src/lab/docker-clis.ts";
import type { Host } from "../../../src/lab/host.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { FakePlugin, secretAnswer } from "../../../src/node/engine/testing/fake-plugin.ts";
import { type RunningTask, Swarm, weft } from "../../support/swarm.ts";
import { hasWireGuard } from "../../support/wireguard.ts";
import { taskContainers } from "./task-containers.ts";

const skip = (await labUnavailable()) ?? false;

/** `sleep` ignores SIGTERM, so each stop would take ten seconds. */
const SLEEP = ["--stop-signal", "SIGKILL", "busybox", "sleep", "100000"];
const STACK = fileURLToPath(new URL("../../compat/stack", import.meta.url));

/** A Python program that uses Docker's SDK. */
const PROGRAM = fileURLToPath(new URL("cluster.py", import.meta.url));

/** A managed plugin that answers every request with its argument. */
const SECRET_PLUGIN = fileURLToPath(new URL("secret-plugin.py", import.meta.url));

let swarm: Swarm;
let manager: Host;
let worker: Host;

describe("networks, secrets and stacks", { skip }, () => {
  before(async () => {
    swarm = await Swarm.create({ hosts: 2, clients: 0, images: ["busybox"], engines: "mixed" });
    manager = swarm.lab.host(1);
    worker = swarm.lab.host(2);
  });
  after(async () => await swarm?.[Symbol.asyncDispose]());

  describe("an attachable network, from its first container to its last", attachable);
  stacks();
  program();
  describe("the containers of tasks", () => taskContainers(() => swarm));
  describe("a service with secrets and configs, in a custom ingress network", secrets);
});

function attachable(): void {
  const run = async (host: Host, name: string, ...more: readonly string[]) =>
    await host.dockerOk(["run", "--detach", "--name", name, ...more, ...SLEEP]);

  const addressOf = async (host: Host, name: string): Promise<string> => {
    const format = '{{(index .NetworkSettings.Networks "open").IPAddress}}';
    return (await host.dockerOk(["inspect", "--format", format, name])).trim();
  };

  test("users' containers reach each other in an attachable network on any host", async () => {
    await manager.dockerOk([
      ...["network", "create", "--driver", "overlay", "--attachable"],
      ...["--subnet", "10.99.0.0/24", "open"],
    ]);
    await run(worker, "there", "--network", "open", "--ip", "10.99.0.77");
    await run(manager, "late");
    await manager.dockerOk(["network", "connect", "open", "late"]);
    assert.equal(await addressOf(worker, "there"), "10.99.0.77");
    const ping = ["exec", "late", "ping", "-c", "1", "-W", "1", "10.99.0.77"];
    await until(async () => (await manager.docker(ping)).code === 0, {
      what: "the other host's container to answer",
    });
    assert.match(await addressOf(manager, "late"), /^10\.99\.0\.(?!77$)\d+$/);
  });

  test("a worker shows its networks as the manager does", async () => {
    const listed = (host: Host, ...more: readonly string[]) => {
      const format = "{{.ID}} {{.Name}} {{.Driver}} {{.Scope}}";
      return host.dockerOk(["network", "ls", "--no-trunc", "--format", format, ...more]);
    };
    const ofCluster = ["--filter", "scope=swarm"];
    await manager.dockerOk(["network", "create", "--driver", "overlay", "elsewhere"]);
    const all = (await listed(manager, ...ofCluster)).trim().split("\n").toSorted();
    const here = (await listed(worker, ...ofCluster)).trim().split("\n").toSorted();
    assert.deepEqual(
      here,
      all.filter((line) => !line.includes(" elsewhere ")),
    );
    const inspect = async (host: Host, reference: string) => {
      // The hosts have different Engines, and a newer API has more fields.
      const env = { DOCKER_API_VERSION: "1.41" };
      const [network] = JSON.parse(
        await host.dockerOk(["network", "inspect", reference], { env }),
      ) as [Readonly<Record<string, unknown>>];
      return network;
    };
    const { Containers: _, Peers: peers, ...onManager } = await inspect(manager, "open");
    const found = await inspect(worker, String(onManager["Id"]));
    const { Containers: containers, Peers: peersOfWorker, ...onWorker } = found;
    assert.deepEqual(onWorker, onManager);
    assert.deepEqual(byName(peersOfWorker), byName(peers));
    assert.equal(byName(peers).length, 2);
    assert.match(JSON.stringify(containers), /"Name":"there".*"IPv4Address":"10\.99\.0\.77\/24"/);
    const refused = await worker.docker(["network", "rm", "open"]);
    assert.match(refused.stderr, /Worker nodes can't be used to view or modify cluster state/);
    await manager.dockerOk(["network", "rm", "elsewhere"]);
  });

  test("a container's network has the cluster's ID in all commands", async () => {
    const id = (await manager.dockerOk(["network", "inspect", "-f", "{{.Id}}", "open"])).trim();
    for (const [host, name] of [
      [worker, "there"],
      [manager, "late"],
    ] as const) {
      const { NetworkID, IPPrefixLen } = (await host.dockerJson([
        ...["inspect", "--format", '{{json (index .NetworkSettings.Networks "open")}}'],
        name,
      ])) as Readonly<Record<string, unknown>>;
      assert.deepEqual([NetworkID, IPPrefixLen], [id, 24]);
      for (const reference of [id, id.slice(0, 12), "open"]) {
        const ps = ["ps", "--format", "{{.Names}}", "--filter", `network=${reference}`];
        assert.equal((await host.dockerOk(ps)).trim(), name, `${reference} on ${host.name}`);
      }
      // The CLI rounds a duration such as 0s down to a whole second, which would drop the newest events.
      const now = String(Date.now() / 1000);
      const output = await host.dockerOk([
        ...["events", "--since", "1h", "--until", now, "--filter", `network=${id}`],
        ...["--filter", "event=connect", "--format", "{{.Actor.ID}} {{.Actor.Attributes.type}}"],
      ]);
      assert.equal(output.trim(), `${id} overlay`);
    }
  });

  test("an address belongs to one container of the cluster until that is removed", async () => {
    const again = ["run", "--detach", "--network", "open", "--ip", "10.99.0.77", ...SLEEP];
    const refused = await manager.docker(again);
    assert.match(
      refused.stderr,
      /Could not attach to network open: address 10\.99\.0\.77 is in use/,
    );
    await worker.dockerOk(["stop", "--time", "0", "there"]);
    const stopped = await manager.docker(again);
    assert.match(stopped.stderr, /is in use/, "a stopped container may start again");
    await worker.dockerOk(["start", "there"]);
    assert.equal(await addressOf(worker, "there"), "10.99.0.77");
    await worker.dockerOk(["rm", "--force", "there"]);
    await manager.dockerOk(["network", "disconnect", "open", "late"]);
    const heir = ["network", "connect", "--ip", "10.99.0.77", "open", "late"];
    await until(async () => (await manager.docker(heir)).code === 0, {
      what: "the address to be free",
    });
  });

  test("a network with a container cannot be removed, and an empty one can", async () => {
    const kept = await manager.docker(["network", "rm", "open"]);
    assert.match(kept.stderr, /network \w{25} is in use by task \w{25}/);
    await manager.dockerOk(["network", "disconnect", "open", "late"]);
    await manager.dockerOk(["rm", "--force", "late"]);
    await until(async () => (await manager.docker(["network", "rm", "open"])).code === 0, {
      what: "the network is removed",
    });
  });
}

/** Stacks with the newest CLI are covered by the comparison with a real Engine. */
function stacks(): void {
  for (const cli of DOCKER_CLIS.slice(-1)) {
    test(`a stack is deployed, deployed again and removed with ${cli}`, async () => {
      const stack = async (...args: readonly string[]) =>
        (await manager.dockerOk(["stack", ...args], { cli })).trim();
      const file = `${STACK}/smaller.yml`;
      const deploy = () =>
        stack("deploy", "--prune", "--resolve-image", "never", "-c", file, "app");
      await deploy();
      const services = ["app_db", "app_web"];
      for (const service of services) await swarm.converged(service);
      const replicas = await stack("services", "--format", "{{.Name}} {{.Replicas}}", "app");
      assert.deepEqual(replicas.split("\n").toSorted(), ["app_db 1/1", "app_web 1/1"]);
      assert.match(await deploy(), /^Updating service app_web /m);
      await stack("rm", "app");
      await until(async () => (await swarm.containersOf(services)).length === 0, {
        what: "the stack's containers to be gone",
      });
      const format = ["--format", "{{.Name}}", "--filter", "label=com.docker.stack.namespace=app"];
      for (const kind of ["service", "network", "config", "secret"]) {
        await until(async () => (await manager.dockerOk([kind, "ls", ...format])) === "", {
          what: `no ${kind} to be left`,
        });
      }
    });
  }
}

function program(): void {
  test("a program uses the cluster through Docker's SDK for Python", async () => {
    const { code, stdout, stderr } = await manager.exec(["/usr/bin/python3", PROGRAM]);
    assert.deepEqual([code, stdout], [0, "all is well\n"], stderr);
  });
}

/** Installs a plugin of the Docker Engine that provides secrets. It uses the host's Python. */
async function installPlugin(host: Host): Promise<void> {
  const directory = "/var/lib/weft-plugin";
  const root = `${directory}/rootfs`;
  await host.execOk(["mkdir", "-p", `${root}/usr`, `${root}/run/docker/plugins`]);
  for (const name of ["bin", "lib", "lib64"]) {
    await host.execOk(["ln", "-s", `usr/${name}`, `${root}/${name}`]);
  }
  await host.execOk(["cp", SECRET_PLUGIN, `${root}/plugin.py`]);
  const usr = { Name: "usr", Source: "/usr", Destination: "/usr", Type: "bind" };
  const config = {
    Entrypoint: ["/usr/bin/python3", "/plugin.py", `${HUSH} of a managed plugin`],
    Interface: { Types: ["docker.secretprovider/1.0"], Socket: "secrets.sock" },
    Network: { Type: "none" },
    Mounts: [{ ...usr, Options: ["rbind", "ro"] }],
  };
  writeFileSync(host.path(`${directory}/config.json`), JSON.stringify(config));
  await host.engineOk(["plugin", "create", "managed", directory]);
  await host.engineOk(["plugin", "enable", "managed"]);
}

const SECRETS = "/run/weft/secrets";
const HUSH = "hush-hush-hush";

function secrets(): void {
  let reader: RunningTask;

  const inTask = (...command: string[]) =>
    worker.engineOk(["exec", reader.containerID, ...command]);
  /** Files in a directory of the worker that contain the secret's text. */
  const holding = async (directory: string) =>
    (await worker.exec(["grep", "-rl", HUSH, directory])).stdout.trim();

  before(async () => {
    await manager.dockerOk(["network", "rm", "ingress"], { stdin: "y\n" });
    const mtu = ["--opt", "com.docker.network.driver.mtu=1300"];
    const create = ["network", "create", "--driver", "overlay", "--ingress"];
    const made = [...create, ...mtu, "narrow"];
    if (!(await hasWireGuard())) {
      const look = async () =>
        (await manager.docker([...create, "--opt", "encrypted", "no"])).stderr;
      const isRefused = async () =>
        /encryption on every node: .*n1 has no WireGuard/.test(await look());
      await until(isRefused, { what: "an encrypted ingress network to be refused" });
    }
    await until(async () => (await manager.docker(made)).code === 0, {
      what: "another ingress network",
    });
    await manager.dockerOk(["secret", "create", "key", "-"], { stdin: HUSH });
    const script = "#!/bin/sh\nexec sleep 10000\n";
    await manager.dockerOk(["config", "create", "script", "-"], { stdin: script });
    const [task] = await swarm.create(
      ...["reader", "--constraint", "node.role==worker", "--publish", "8088:80"],
      ...["--stop-signal", "SIGKILL", "--read-only", "--secret", "key"],
      ...["--secret", "source=key,target=other,uid=33,gid=44,mode=0400"],
      ...["--config", "source=script,target=/run.sh,mode=0555", "busybox", "/run.sh"],
    );
    reader = task as RunningTask;
  });

  test("the network's MTU applies to its tunnel and its tasks", async () => {
    const mtuAt = async (place: Pick<Host, "exec">, link: string) =>
      /mtu (\d+)/.exec((await place.exec(["ip", "-o", "link", "show", link])).stdout)?.[1];
    assert.equal(await mtuAt(await worker.container(reader.containerID), "eth0"), "1300");
    for (const host of swarm.hosts) {
      const isNarrow = async () => (await mtuAt(host, "weft0")) === "1300";
      await until(isNarrow, { what: `the tunnel of ${host.name} to have that MTU` });
    }
  });

  test("secrets and configs have the requested path, owner and mode", async () => {
    assert.equal(await inTask("cat", "/run/secrets/key"), HUSH);
    const listed = await inTask("stat", "-c", "%a %u %g %n", "/run/secrets/other", "/run.sh");
    assert.equal(listed, "400 33 44 /run/secrets/other\n555 0 0 /run.sh\n");
    await assert.rejects(inTask("sh", "-c", "echo x > /run/secrets/key"), /Read-only/);
  });

  test("they are only in the worker's memory", async () => {
    const kind = await worker.execOk(["stat", "-f", "-c", "%T", SECRETS]);
    assert.equal(kind.trim(), "tmpfs");
    assert.notEqual(await holding(SECRETS), "");
    assert.equal(await holding("/var/lib/weft"), "");
    assert.doesNotMatch(worker.daemonLog(), new RegExp(HUSH));
  });

  test("they stay with a task whose daemon restarts while no manager is reachable", async () => {
    await manager.killDaemon();
    await worker.restartDaemon("SIGKILL");
    assert.equal(await inTask("cat", "/run/secrets/key"), HUSH);
    await manager.startDaemon();
    await swarm.allReady();
    const [task] = await swarm.converged("reader");
    assert.equal(task?.containerID, reader.containerID);
    assert.equal(await inTask("cat", "/run/secrets/key"), HUSH);
  });

  test("a driver on the manager provides a secret, to its task's memory alone", async () => {
    const { stderr } = await manager.docker(["secret", "create", "--driver", "none", "lost"]);
    assert.match(stderr, /plugin "none" not found/);
    const socket = manager.path("/run/docker/plugins/vault.sock");
    await using plugin = await FakePlugin.listen(socket, ({ TaskName }) =>
      secretAnswer(`${HUSH} of ${String(TaskName)}`),
    );
    await manager.dockerOk(["secret", "create", "--driver", "vault", "remote"]);
    const [task] = await swarm.create(
      ...["driven", "--constraint", "node.role==worker", "--secret", "remote", ...SLEEP],
    );
    const read = ["exec", task?.containerID ?? "", "cat", "/run/secrets/remote"];
    assert.equal(await worker.engineOk(read), `${HUSH} of driven.1.${task?.id}`);
    assert.equal(plugin.requests.length, 1);
    await installPlugin(manager);
    await manager.dockerOk(["secret", "create", "--driver", "managed", "sealed"]);
    const [other] = await swarm.create(
      ...["sealed", "--constraint", "node.role==worker", "--secret", "sealed", ...SLEEP],
    );
    const readOther = ["exec", other?.containerID ?? "", "cat", "/run/secrets/sealed"];
    assert.equal(await worker.engineOk(readOther), `${HUSH} of a managed plugin`);
    for (const host of [manager, worker]) {
      const found = await host.exec(["grep", "-rl", `${HUSH} of`, "/var/lib/weft"]);
      assert.equal(found.stdout, "");
      assert.doesNotMatch(host.daemonLog(), new RegExp(HUSH));
    }
    await swarm.remove("driven");
    await swarm.remove("sealed");
  });

  test("they are removed with their task, and with the node", async () => {
    assert.match(
      await swarm.refused("secret", "rm", "key"),
      /in use by the following service: reader$/,
    );
    await swarm.remove("reader");
    await until(async () => (await holding(SECRETS)) === "", { what: "the secrets to be gone" });
    await swarm.docker("secret", "rm", "key");
    assert.match(await swarm.refused("secret", "inspect", "key"), /secret key not found/);
    await worker.stopDaemon();
    const reset = await weft(worker, "reset", "--force");
    assert.equal(reset.code, 0, reset.stderr);
    assert.notEqual((await worker.exec(["test", "-e", SECRETS])).code, 0);
  });
}

function byName(peers: unknown): readonly unknown[] {
  const nameOf = (peer: unknown) => String((peer as { readonly Name: string }).Name);
  return (peers as readonly unknown[]).toSorted((a, b) => nameOf(a).localeCompare(nameOf(b)));
}
