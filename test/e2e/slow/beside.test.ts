/**
 * Hosts with different firewalls in one cluster: the mesh works, the firewalls keep their rules, and a reset
 * removes everything.
 */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { after, before, describe, it } from "node:test";
import type { Host } from "../../../src/lab/host.ts";
import { Lab } from "../../../src/lab/lab.ts";
import type { Machine } from "../../../src/lab/machine.ts";
import type { Service } from "../../../src/lab/process.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { unharmed } from "../../support/load.ts";
import { type Probe, probe } from "../../support/probing.ts";
import { assertSpread, drawsToReach } from "../../support/random-spread.ts";
import { Swarm, weft } from "../../support/swarm.ts";
import { difference, everythingOf, type Traces } from "../../support/traces.ts";

const PORT = 8080;

const without = (tool: string, packageName: string) =>
  existsSync(tool) ? false : `needs the package ${packageName}`;
const noFirewalld = without("/usr/sbin/firewalld", "firewalld");
const noUfw = without("/usr/sbin/ufw", "ufw");
/** The time in which a blocked client must not be answered. */
const SILENT_MS = 4_000;

describe("beside other firewalls", { skip: (await labUnavailable()) ?? false }, () => {
  let swarm: Swarm;
  let legacy: Host;
  let withFirewalld: Host;
  let withUfw: Host;
  let client: Machine;
  let outsider: Machine;
  let firewalld: Service;
  /** The state of the hosts before Weft, by name. */
  const clean = new Map<string, Traces>();

  before(async () => {
    const lab = await Lab.create({ engine: false, clients: 2, ipv6: true });
    swarm = new Swarm(lab);
    [legacy, withFirewalld, withUfw] = [lab.host(1), lab.host(2), lab.host(3)];
    [client, outsider] = [lab.client(1), lab.client(2)];
    await Promise.all([
      legacyIptables(legacy),
      noFirewalld === false && firewalldOpened(withFirewalld),
      noUfw === false && ufwOpened(withUfw),
    ]);
    if (noFirewalld === false) firewalld = await startFirewalld(withFirewalld);
    await Promise.all(
      lab.hosts.map(async (host) => {
        await host.startEngineWith(["nginx"]);
        // The Engine creates rules with its first container. With legacy iptables they stay.
        if (host === legacy) await host.engineOk(["run", "--rm", "nginx", "nginx", "-v"]);
        clean.set(host.name, await traced(host));
        await host.startDaemon();
      }),
    );
    await swarm.form();
    await swarm.create("web", "--mode", "global", "--publish", `${PORT}:80`, "nginx");
  });
  after(async () => await swarm?.[Symbol.asyncDispose]());

  it("the mesh works with legacy iptables, a user's own rules, and rp_filter on all links", async () => {
    for (const filter of ["1", "2", "0"]) {
      await legacy.execOk(["sysctl", "-qw", `net.ipv4.conf.all.rp_filter=${filter}`]);
      await assertServed();
    }
  });

  it("Weft restores its rules after the Engine restarts and each time its chain is flushed", async () => {
    const isRestored = async () =>
      acceptedLinks(await legacy.execOk(["iptables-legacy", "-S", "WEFT-FORWARD"])) === 5;
    await legacy.restartEngine();
    await swarm.converged("web");
    await until(isRestored, { what: "the mesh's rules after the restart", timeoutMs: 25_000 });
    // Three times, and each time faster than the regular audit.
    for (let flush = 0; flush < 3; flush += 1) {
      await legacy.execOk(["iptables-legacy", "-F", "WEFT-FORWARD"]);
      await until(isRestored, { what: "the mesh's rules in the chain", timeoutMs: 25_000 });
    }
    await assertServed();
  });

  it("the mesh works with firewalld, which is reloaded and starts after Weft", {
    skip: noFirewalld,
  }, async () => {
    const host = withFirewalld;
    const isTrusted = async () => (await trusted(host)) === "wb+ weft0 wv+";
    await until(isTrusted, { what: "weft's links in firewalld's zone" });
    // While firewalld reloads, it drops all new connections. That takes long on a busy machine.
    await duringLoad([host], () => host.execOk(["firewall-cmd", "--reload"]), {
      waitMsMax: 60_000,
    });
    assert.ok(await isTrusted(), "the permanent zone has them too");
    await firewalld.end("SIGTERM");
    await host.execOk(["rm", TRUSTED_ZONE]);
    firewalld = await startFirewalld(host);
    await until(isTrusted, { what: "weft's links in the zone of a firewalld that is new" });
    await assertServed();
    // As documented: a direct rule runs before DNAT.
    const rule = ["-p", "tcp", "--dport", `${PORT}`, "-s", outsider.ip, "-j", "DROP"];
    const direct = ["firewall-cmd", "--direct"];
    const place = ["ipv4", "mangle", "PREROUTING", "0"];
    await host.execOk([...direct, "--add-rule", ...place, ...rule]);
    assert.deepEqual(await errors(outsider, host), [undefined, "ETIMEDOUT", undefined]);
    await host.execOk([...direct, "--remove-rule", ...place, ...rule]);
    // The table is empty, and iptables leaves it.
    await host.execOk(["nft", "delete", "table", "ip", "mangle"]);
  });

  it("the mesh works with ufw, which is disabled and enabled again and loads a user's table", {
    skip: noUfw,
  }, async () => {
    const [host, hook, kept] = [withUfw, "/etc/ufw/before.init", "/run/before.init"];
    const write = (path: string, stdin: string) => host.execOk(["tee", path], { stdin });
    await host.execOk(["mv", hook, kept]);
    await write(UFW_TABLE, published(`ip saddr ${outsider.ip} reject with tcp reset`));
    await write(hook, UFW_HOOK);
    await host.execOk(["chmod", "755", hook]);
    await host.execOk(["nft", "-f", UFW_TABLE]);
    const shut = [undefined, undefined, "ECONNREFUSED"];
    assert.deepEqual(await errors(outsider), shut);
    // The steps of a reload of ufw.
    await duringLoad(swarm.hosts, async () => {
      await ufw(host, "disable");
      assert.deepEqual(await errors(outsider), [undefined, undefined, undefined]);
      await ufw(host, "enable");
    });
    assert.deepEqual(await errors(outsider), shut);
    await host.execOk(["nft", "delete", "table", "inet", "mine"]);
    await host.execOk(["rm", UFW_TABLE]);
    await host.execOk(["mv", kept, hook]);
    await assertServed();
  });

  it("a reset leaves nothing on any host", async () => {
    await Promise.all(
      swarm.hosts.map(async (host) => {
        await host.stopDaemon();
        const { code, stderr } = await weft(host, "reset", "--force");
        assert.equal(code, 0, stderr);
      }),
    );
    if (noFirewalld === false) {
      assert.equal(await trusted(withFirewalld), "");
      // firewalld keeps the empty chains of a zone until its reload, and the backup of the zone's file.
      await withFirewalld.execOk(["firewall-cmd", "--reload"]);
      await withFirewalld.execOk(["rm", `${TRUSTED_ZONE}.old`]);
      // The Engine restores its rules in another order than it creates them at its start.
      await withFirewalld.restartEngine();
    }
    for (const host of swarm.hosts) {
      assert.deepEqual(difference(clean.get(host.name) ?? {}, await traced(host)), {}, host.name);
    }
  });

  /** All tasks answer through all nodes, from outside and from the hosts, and see their client's address. */
  async function assertServed(): Promise<void> {
    const addresses = swarm.hosts.flatMap(({ ip, ipv6 }) => [ip, ipv6]);
    const asks = addresses.flatMap((address) =>
      Array.from({ length: drawsToReach(swarm.hosts.length) }, () => ask(address)),
    );
    const look = async () => {
      const tasks = await swarm.running("web");
      assert.equal(tasks.length, swarm.hosts.length);
      const results = await probe(client, asks);
      for (const address of addresses) {
        const through = results.filter((result) => result.probe.address === address);
        const seen = address.includes(":") ? client.ipv6 : client.ip;
        assert.deepEqual([...new Set(through.map(({ error }) => error))], [undefined], address);
        assert.deepEqual([...new Set(through.map((result) => result.client))], [seen], address);
        assertSpread(
          through.map(({ task }) => task),
          tasks.map(({ containerID }) => containerID.slice(0, 12)),
          `the answers at ${address}`,
        );
      }
      return true;
    };
    await until(look, { what: "all to be served" });
    for (const host of swarm.hosts) {
      const results = await probe(host, ["127.0.0.1", host.ip, "::1", host.ipv6].map(ask));
      assert.deepEqual([...new Set(results.map(({ error }) => error))], [undefined]);
    }
  }

  /** No request on new or kept connections through these hosts fails during `act`. */
  async function duringLoad(
    through: readonly Host[],
    act: () => Promise<unknown>,
    limits = {},
  ): Promise<void> {
    const urls = through.map(({ ip }) => `http://${ip}:${PORT}/`);
    await unharmed([client], urls, async () => void (await act()), limits);
  }

  /** The errors of all hosts that do not answer. */
  async function errors(from: Machine, silent?: Host): Promise<readonly (string | undefined)[]> {
    const results = await probe(
      from,
      swarm.hosts.map((host) => ({
        ...ask(host.ip),
        ...(host === silent ? { timeoutMs: SILENT_MS } : {}),
      })),
    );
    return results.map(({ error }) => error);
  }
});

function ask(address: string): Probe {
  return { kind: "http", address, port: PORT };
}

function traced(host: Host): Promise<Traces> {
  return everythingOf(host, {
    "iptables-legacy": ["sh", "-c", "iptables-legacy-save | sed 's/^#.*//; s/ \\[.*//'"],
  });
}

async function legacyIptables(host: Host): Promise<void> {
  await host.execOk(["ln", "-sf", "/usr/sbin/iptables-legacy", "/etc/alternatives/iptables"]);
  await host.execOk(["nft", "-f", "-"], { stdin: USERS_TABLE });
}

const USERS_TABLE = `table inet mine {
  set blocked { type ipv4_addr; elements = { 203.0.113.7 } }
  chain incoming { type filter hook input priority 0; ip saddr @blocked drop; }
  chain passing { type filter hook forward priority 10; ip saddr @blocked drop; }
  chain marks { type filter hook prerouting priority -160; meta mark set meta mark | 0x80000400; }
}
`;

/** Number of rules in the chain that accept the mesh's links. */
function acceptedLinks(chain: string): number {
  return chain.split("\n").filter((rule) => /^-A .*-[io] (weft0|w[vb]\+) .*ACCEPT$/.test(rule))
    .length;
}

const TRUSTED_ZONE = "/etc/firewalld/zones/trusted.xml";

/** Starts firewalld with the system bus. The Engine learns of it there and restores its rules. */
async function firewalldOpened(host: Host): Promise<void> {
  await host.execOk(["mkdir", "-p", "/run/dbus"]);
  await host.execOk(["dbus-daemon", "--system", "--fork"]);
  await host.execOk(["firewall-offline-cmd", "--add-port=2377/tcp", "--add-port=4789/udp"]);
}

async function startFirewalld(host: Host): Promise<Service> {
  const firewalld = await host.spawn(["firewalld", "--nofork", "--nopid"], { name: "firewalld" });
  const isUp = async () => (await host.exec(["firewall-cmd", "--state"])).code === 0;
  await until(isUp, { what: "firewalld to be up" });
  return firewalld;
}

async function trusted(host: Host): Promise<string> {
  const listed = await host.execOk(["firewall-cmd", "--zone=trusted", "--list-interfaces"]);
  return listed.trim().split(/\s+/).sort().join(" ");
}

/**
 * Enables ufw, disables it and enables it again, because it leaves chains behind and writes some differently the
 * second time.
 */
async function ufwOpened(host: Host): Promise<void> {
  const lan = ["from", "192.168.99.0/24", "to", "any", "port"];
  await host.execOk(["ufw", "allow", ...lan, "2377", "proto", "tcp"]);
  await host.execOk(["ufw", "allow", ...lan, "4789", "proto", "udp"]);
  for (const change of ["enable", "disable", "enable"]) await ufw(host, change);
}

/**
 * With the highest priority: ufw blocks everything while it reloads, and a host that is silent for two seconds
 * counts as dead.
 */
async function ufw(host: Host, change: string): Promise<void> {
  await host.execOk(["chrt", "--fifo", "1", "ufw", "--force", change]);
}

/** As documented: ufw does not close published ports, but loads and removes a table of the user's. */
const UFW_TABLE = "/etc/ufw/published.nft";
const UFW_HOOK = `#!/bin/sh
case "$1" in
start) nft -f ${UFW_TABLE} ;;
stop) nft delete table inet mine 2>/dev/null || true ;;
esac
`;

function published(rule: string): string {
  return `table inet mine
delete table inet mine
table inet mine {
  chain published {
    type filter hook prerouting priority -120;
    tcp dport ${PORT} ${rule}
  }
}
`;
}
