/** Weft among the other units of its host. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { ROUTER_IPV4 } from "../../../src/lab/lan.ts";
import { runOk } from "../../../src/lab/process.ts";
import { callNumber } from "../../../src/lab/seccomp-filter.ts";
import { underUnit } from "../../../src/lab/under-unit.ts";
import { until } from "../../../src/lab/until.ts";
import { ROUTE_PROTOCOL } from "../../../src/shared/mesh/kernel-names.ts";
import type { BootedHost } from "../booted-host.ts";
import type { Features } from "../installed-cluster.ts";
import { refusalsOf } from "../kernel-filters.ts";

/** Prints Weft's routing rules and routes. */
const ROUTING = `
for ip in 'ip -4' 'ip -6'; do $ip rule | grep fwmark; $ip route show table all proto ${ROUTE_PROTOCOL}; done`;
const ENGINE_STARTED_AT = "systemctl show --value -p InactiveExitTimestampMonotonic docker";

export const SYSTEMD: Features = {
  async "the lab restricts daemon and keeper as systemd does"({ n1, client }) {
    const calls = await knownCalls();
    const restrictionsOf = (pid: number) => ({
      status: readFileSync(`/proc/${pid}/status`, "utf8").match(/^(Cap|NoNewPrivs).*/gm),
      refusals: refusalsOf(pid, calls),
    });
    for (const [unit, command] of [
      ["weft.service", "daemon"],
      ["weft-keeper.service", "keeper"],
    ] as const) {
      const argv = await underUnit(client, unit, ["sh", "-c", "echo up; exec sleep 600"]);
      const program = await client.spawn(argv);
      await until(() => program.output() !== "", { what: "a program under the unit" });
      const [lab, real] = [restrictionsOf(program.pid), restrictionsOf(n1.pidOfWeft(command))];
      await program.end("SIGKILL");
      assert.ok(real.refusals.size > 0);
      assert.deepEqual(lab.status, real.status);
      assert.deepEqual([...real.refusals.difference(lab.refusals)].slice(0, 20), [], unit);
      assert.deepEqual([...lab.refusals.difference(real.refusals)].slice(0, 20), [], unit);
    }
  },

  async "the daemon replaces a keeper that was killed"(cluster) {
    await cluster.create("web", "-p 8080:80 nginx");
    const killed = cluster.n2.pidOfWeft("keeper");
    process.kill(killed, "SIGKILL");
    await until(() => cluster.n2.pidOfWeft("keeper") !== killed, { what: "a new keeper" });
    await cluster.n2.shows("curl -fsS -m 5 http://[::1]:8080/", /^task /);
  },

  async "Weft answers at the Engine's usual socket, whatever is restarted or stopped"({ n1 }) {
    const back = () => n1.shows("docker node ls", /Leader/);
    // Clients wait for the next daemon at the same socket.
    await n1.sh("systemctl restart weft; docker node ls");
    await n1.sh("systemctl restart docker; docker node ls; docker ps");
    await n1.sh("systemctl stop docker docker.socket; systemctl start docker.socket docker");
    await back();
    await n1.sh("docker ps; systemctl kill --signal KILL weft; docker ps");
    await back();
    await n1.sh("systemctl stop weft; docker ps");
    await assert.rejects(n1.sh("docker node ls"), /not a swarm manager/);
    await n1.sh("systemctl start weft");
    await back();
  },

  async "a stopped Engine stays stopped until a user needs it"(cluster) {
    const { n1 } = cluster;
    await cluster.create("web", "-p 8080:80 --mode global nginx");
    const startedAt = await n1.sh(ENGINE_STARTED_AT);
    // The daemon reports this after ten seconds of attempts.
    const away = async () => {
      await n1.shows("docker node inspect -f {{.Status.Message}} n1", /is stopped/);
      assert.equal(await n1.sh(ENGINE_STARTED_AT), startedAt);
    };
    await n1.sh("systemctl stop docker");
    await away();
    // An upgrade runs the same script.
    await n1.sh("dpkg-reconfigure weft");
    await n1.sh("systemctl restart weft-keeper weft; systemctl kill --signal KILL weft");
    await n1.shows("systemctl show --value -p NRestarts -p SubState weft", /^1\nrunning$/);
    await away();
    await cluster.answering(8080);

    await n1.sh("systemctl start docker");
    await n1.shows("docker service ls --format {{.Replicas}}", /^2\/2$/);
    await n1.sh("systemctl reset-failed docker; systemctl stop docker; docker ps");
    await cluster.ready();
  },

  async "systemd-networkd leaves the routing alone while the daemon is stopped"(cluster) {
    const { n1, n2 } = cluster;
    await cluster.create("web", "-p 8080:80 --constraint node.hostname==n2 nginx");
    await cluster.answering(8080);
    await n2.sh("systemctl stop weft");
    const routing = () => n2.sh(ROUTING);
    const before = await routing();
    assert.match(before, /fwmark.*default via/s);
    await configureNetworkd(n2);
    try {
      for (const command of [
        "systemctl start systemd-networkd",
        "touch /etc/systemd/network/lan.network; networkctl reload",
        "systemctl restart systemd-networkd",
        "ip rule add priority 30000 lookup 30000; networkctl reconfigure eth0",
      ]) {
        await n2.sh(command);
        await n2.shows("networkctl list eth0", /configured/);
      }
      // This shows that networkd removes other programs' rules here.
      await n2.shows("ip rule show priority 30000", /^$/);
      assert.equal(await routing(), before);
      await cluster.get(`http://${n1.ip}:8080/`);
    } finally {
      await n2.sh("systemctl start weft");
    }
  },

  async "a host runs its tasks after a boot, even if the Engine's unit is not enabled"(cluster) {
    const { n2 } = cluster;
    await cluster.create("web", "-p 8080:80 --constraint node.hostname==n2 nginx");
    const task = await cluster.get(`http://${n2.ip}:8080/`);
    await n2.sh("systemctl disable docker.service");
    await n2.reboot();
    assert.notEqual(await cluster.get(`http://${n2.ip}:8080/`), task);
    await cluster.answering(8080);
  },
};

/** Lets systemd-networkd manage the host's link with its present addresses, as netplan does. */
async function configureNetworkd(booted: BootedHost): Promise<void> {
  const { ip, ipv6 } = booted.host;
  const addresses = [`Address=${ip}/24`, `Address=${ipv6}/64`, `Gateway=${ROUTER_IPV4}`];
  const stdin = ["[Match]", "Name=eth0", "[Network]", "IPv6AcceptRA=no", ...addresses].join("\n");
  await booted.sh("cat > /etc/systemd/network/lan.network", { stdin });
  // With a writable /sys, networkd waits for udev, which lab hosts lack.
  await booted.sh("mount -o remount,bind,ro /sys");
  // networkctl needs D-Bus, which does not start when apt installs it.
  await booted.sh("systemctl start dbus");
}

/** The system calls that this machine's systemd and libseccomp know. A newer systemd also filters newer calls. */
async function knownCalls(): Promise<readonly number[]> {
  const names = (await runOk(["systemd-analyze", "syscall-filter", "@known"])).split(/\s+/);
  return names.map(callNumber).filter((number) => number >= 0);
}
