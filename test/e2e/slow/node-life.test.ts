/**
 * Creating, continuing and leaving a cluster under difficult conditions: a refused command leaves nothing, and a
 * failed daemon exits.
 */
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { Host } from "../../../src/lab/host.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { underUnit } from "../../../src/lab/under-unit.ts";
import { until } from "../../../src/lab/until.ts";
import { weft } from "../../support/swarm.ts";

const skip = (await labUnavailable()) ?? false;
const MANAGER_PORT = 2377;
const [CAP_NET_ADMIN, CAP_SYS_MODULE] = [1n << 12n, 1n << 16n];
const KEY_NAMESPACE_PROGRAM = join(import.meta.dirname, "../../support/enter-key-namespace.ts");
const ANEW = ["swarm", "init", "--force-new-cluster"];

test("ports in use, a killed keeper, a stopped Engine", {
  skip,
}, async (t) => {
  await using lab = await Lab.create({ hosts: 1, clients: 0, images: ["busybox"] });
  const host = lab.host(1);
  const state = (name: string) => existsSync(host.path(join("/var/lib/weft", name)));
  await host.startDaemon();

  await t.test("the daemon has the restrictions of its systemd unit", async () => {
    const status = readFileSync(`/proc/${host.daemonPid()}/status`, "utf8");
    assert.match(status, /^NoNewPrivs:\s1\nSeccomp:\s2$/m);
    const capabilities = BigInt(`0x${/^CapEff:\s(\w+)/m.exec(status)?.[1]}`);
    assert.equal(capabilities & (CAP_NET_ADMIN | CAP_SYS_MODULE), CAP_NET_ADMIN);

    const asDaemon = async (...argv: readonly string[]) =>
      (await host.exec(await underUnit(host, "weft.service", argv))).stderr;
    assert.equal(await asDaemon("unshare", "--net", "true"), "");
    assert.match(await asDaemon("unshare", "--mount", "true"), /not permitted/);
    assert.match(await asDaemon("chmod", "u+s", "/etc/hostname"), /not permitted/);
    const packetSocket = ["perl", "-e", "socket my $socket, 17, 3, 0 or die $!"];
    assert.equal(await asDaemon(...packetSocket), "");
    const asKeeper = await host.exec(await underUnit(host, "weft-keeper.service", packetSocket));
    assert.match(asKeeper.stderr, /Address family not supported/);
  });

  await t.test(
    "the unit allows to create and enter the namespace of encrypted networks",
    async () => {
      const argv = await underUnit(host, "weft.service", [process.execPath, KEY_NAMESPACE_PROGRAM]);
      assert.match(await host.execOk(argv), /the link key1 does not exist/);
    },
  );

  await t.test("an init whose port is in use is refused and leaves nothing", async () => {
    const other = await listener(host);
    const refused = await host.docker(["swarm", "init"]);
    assert.notEqual(refused.code, 0);
    assert.match(refused.stderr, /cannot listen on 0\.0\.0\.0:2377: .*EADDRINUSE/);
    assert.equal(await swarmState(host), "inactive");
    assert.ok(!state("node.json") && !state("store"));
    await other.end("SIGKILL");
  });

  await t.test("a manager that listens on one address is ready", async () => {
    await host.dockerOk(["swarm", "init", "--listen-addr", `${host.ip}:${MANAGER_PORT}`]);
    await until(async () => /Ready/.test(await host.dockerOk(["node", "ls"])), {
      what: "the manager to be ready",
    });
  });

  const moved = "192.168.99.151";
  await t.test(
    "a manager whose host got a new address continues, and --force-new-cluster makes that address the cluster's",
    async () => {
      await host.dockerOk(["config", "create", "kept", "/etc/hostname"]);
      const nodeID = (await host.dockerOk(["node", "ls", "-q"])).trim();
      await host.stopDaemon();
      await host.execOk(["sysctl", "-qw", "net.ipv4.conf.all.promote_secondaries=1"]);
      await host.addAddress(`${moved}/24`);
      await host.removeAddress(`${host.ip}/24`);
      await host.startDaemon();
      const text = await host.dockerOk(ANEW);
      assert.match(text, new RegExp(`current node \\(${nodeID}\\) is now a manager`));
      await until(async () => /Ready/.test(await host.dockerOk(["node", "ls"])), {
        what: "the manager to be ready again",
      });
      assert.match(await host.dockerOk(["config", "ls"]), /kept/);
      const format = "{{.ManagerStatus.Addr}}";
      const address = await host.dockerOk(["node", "inspect", "--format", format, "self"]);
      assert.equal(address.trim(), `${moved}:${MANAGER_PORT}`);
    },
  );

  await t.test("a manager that cannot listen at a new address keeps its cluster", async () => {
    const elsewhere = ["--listen-addr", "192.0.2.1", "--advertise-addr", moved];
    for (let time = 0; time < 2; time++) {
      const refused = await host.docker([...ANEW, ...elsewhere]);
      assert.match(refused.stderr, /cannot listen on 192\.0\.2\.1:2377: .*EADDRNOTAVAIL/);
      assert.match(await host.dockerOk(["config", "ls"]), /kept/);
    }
  });

  await t.test("a manager without its node.json keeps its cluster, and continues it", async () => {
    const nodeID = (await host.dockerOk(["node", "ls", "-q"])).trim();
    await host.stopDaemon();
    await host.execOk(["rm", "/var/lib/weft/node.json"]);
    await host.startDaemon();
    const refused = await host.docker(["swarm", "init"]);
    assert.match(refused.stderr, /node\.json is missing/);
    assert.match(await host.dockerOk(ANEW), new RegExp(nodeID));
    assert.match(await host.dockerOk(["config", "ls"]), /kept/);
  });

  await t.test("a daemon that cannot continue as a manager exits with the reason", async () => {
    await host.stopDaemon();
    const other = await listener(host);
    const failed = await weft(host, "daemon");
    assert.equal(failed.code, 1);
    assert.match(failed.stderr, /weft daemon: cannot listen on/);
    await other.end("SIGKILL");
    const withoutTLS = await weft(host, "daemon", "--host", "tcp://127.0.0.1:2376");
    assert.equal(withoutTLS.code, 2);
    assert.match(withoutTLS.stderr, /weft daemon: tcp:\/\/127\.0\.0\.1:2376 needs TLS/);
    await host.startDaemon();
    assert.equal(await swarmState(host), "active");
  });

  await t.test(
    "docker reaches the cluster without DOCKER_HOST, if the user wants that",
    async () => {
      const plain = (...args: readonly string[]) => host.exec(["docker", ...args]);
      const isCluster = async () => (await plain("node", "ls")).code === 0;
      const choose = async (api: string) =>
        assert.equal((await weft(host, "docker-socket", api)).code, 0);
      assert.equal(await isCluster(), false);
      const elsewhere = ["docker-socket", "cluster", "--host", "unix:///run/other.sock"];
      const refusal = (await weft(host, ...elsewhere)).stderr;
      assert.match(refusal, /add unix:\/\/\/run\/weft\.sock to its --host/);
      assert.equal(await isCluster(), false);
      await choose("cluster");
      assert.equal(await isCluster(), true);
      const run = ["run", "--rm", "busybox", "echo", "ran"];
      assert.equal((await plain(...run)).stdout, "ran\n");
      // An Engine without systemd's socket removes the file when it stops, and makes another one when it starts.
      await host.stopEngine();
      await until(isCluster, { what: "Weft to answer although the Engine is stopped" });
      await host.startEngine();
      const isBack = async () => (await plain(...run)).stdout === "ran\n" && (await isCluster());
      await until(isBack, { what: "the cluster and the Engine to answer after its restart" });
      await host.stopDaemon();
      assert.match((await plain("node", "ls")).stderr, /This node is not a swarm manager/);
      assert.equal((await plain(...run)).stdout, "ran\n");
      await host.startDaemon();
      await until(isCluster, { what: "Weft to answer again" });
      await choose("engine");
      assert.equal(await isCluster(), false);
      await host.dockerOk(["node", "ls"]);
    },
  );

  await t.test("a manager can leave although its keeper was killed", async () => {
    await killKeeper(host);
    await host.dockerOk(["swarm", "leave", "--force"]);
    assert.equal(await swarmState(host), "inactive");
    assert.ok(!state("node.json") && !state("store"));
  });

  await t.test(
    "a reset succeeds with a killed keeper; with a stopped Engine it reports what may be left",
    async () => {
      await host.dockerOk(["swarm", "init"]);
      await host.stopDaemon();
      await killKeeper(host);
      await host.stopEngine();
      await host.execOk(["rm", "-f", "/run/docker.sock"]);
      const partial = await weft(host, "reset", "--force");
      assert.equal(partial.code, 1);
      assert.match(partial.stderr, /the Docker Engine does not run: start it/);
      await host.startEngine();
      const whole = await weft(host, "reset", "--force");
      assert.equal(whole.code, 0, whole.stderr);
      assert.ok(!state("node.json") && !state("store") && !state("keeper"));
    },
  );
});

/** A process of the host that uses the managers' port. */
async function listener(host: Host) {
  const script = `require("net").createServer().listen(${MANAGER_PORT}, "0.0.0.0")`;
  const busy = await host.spawn([process.execPath, "-e", script]);
  const port = `sport = :${MANAGER_PORT}`;
  await until(async () => (await host.execOk(["ss", "-Hltn", port])) !== "", {
    what: "a listener",
  });
  return busy;
}

async function killKeeper(host: Host): Promise<void> {
  const pid = (await host.execOk(["pgrep", "-f", "main.ts keeper|main.js keeper"])).trim();
  await host.execOk(["kill", "-KILL", pid]);
}

async function swarmState(host: Host): Promise<string> {
  return (await host.dockerOk(["info", "--format", "{{.Swarm.LocalNodeState}}"])).trim();
}
