/**
 * The Debian package on fresh systems with their own systemd: installation, upgrade and return under requests, each
 * feature once, removal and purge. `make release-check` runs this. `RELEASES=trixie` selects one system.
 */

import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { after, before, describe, it } from "node:test";
import { NEWEST_CLI, newestCliUnavailable } from "../../src/lab/docker-clis.ts";
import { imageArchive } from "../../src/lab/images.ts";
import { Lab } from "../../src/lab/lab.ts";
import { startLoad } from "../../src/lab/load.ts";
import { type Release, releaseUnavailable } from "../../src/lab/releases.ts";
import { labUnavailable } from "../../src/lab/requirements.ts";
import { EarlierVersion } from "../support/earlier-version.ts";
import { BootedHost } from "./booted-host.ts";
import { buildEarlierPackage, buildPackage, EARLIER, installCommands } from "./debian-packages.ts";
import { ACCESS, API_MOUNT, askMounted } from "./features/access.ts";
import { BALANCING } from "./features/balancing.ts";
import { CERTIFICATES } from "./features/certificates.ts";
import { COMPOSE_FILES } from "./features/compose.ts";
import { FLOATING_CONNECTIONS } from "./features/floating-connections.ts";
import { HTTP } from "./features/http.ts";
import { NETWORKS } from "./features/networks.ts";
import { OPERATIONS } from "./features/operations.ts";
import { PORTS } from "./features/ports.ts";
import { SCALING } from "./features/scaling.ts";
import { SNAPSHOTS } from "./features/snapshots.ts";
import { SYSTEMD } from "./features/systemd.ts";
import { TASKS } from "./features/tasks.ts";
import { TIMING } from "./features/timing.ts";
import { VOLUME_MOVE } from "./features/volume-move.ts";
import { InstalledCluster } from "./installed-cluster.ts";

const FEATURES = {
  ...ACCESS,
  ...SYSTEMD,
  ...PORTS,
  ...HTTP,
  ...BALANCING,
  ...FLOATING_CONNECTIONS,
  ...NETWORKS,
  ...TASKS,
  ...TIMING,
  ...SCALING,
  ...VOLUME_MOVE,
  ...SNAPSHOTS,
  ...COMPOSE_FILES,
  ...CERTIFICATES,
  ...OPERATIONS,
};

const ROUTE = "--label weft.http.host=web.test";
const PROXY_SOCKETS = "ss -Hltn sport = :80";
/** The files of `make service` on a host where Weft ran from a clone. */
const EARLIER_UNITS = `
mkdir -p /etc/systemd/system/multi-user.target.wants
for name in weft weft-keeper; do
  printf '[Service]\\nExecStart=/srv/weft/bin/weft\\n' > /etc/systemd/system/$name.service
  ln -s /etc/systemd/system/$name.service /etc/systemd/system/multi-user.target.wants/
done
ln -s /srv/weft/bin/weft /usr/local/bin/weft
`;
/** Prints the errors that a unit's restrictions cause: the journal's since the last call, and all of the keeper's. */
const NEW_REFUSALS = `
{ journalctl -q -u weft -u weft-keeper --cursor-file /root/cursor; cat /var/lib/weft/keeper/keeper.log; } |
  grep -v 'systemd\\[1\\]' | grep -Ei 'not permitted|EPERM|family not supported|EAFNOSUPPORT|errno (1|97)\\b' || true`;

const work = mkdtempSync(join(tmpdir(), "weft-release-"));
after(() => rmSync(work, { recursive: true }));
let building: Promise<{ present: string; earlier: string }> | undefined;

for (const release of ["bookworm", "trixie"] as const) {
  if (process.env["RELEASES"]?.includes(release) === false) continue;
  const skip =
    (await labUnavailable({ engine: false })) ??
    (await releaseUnavailable(release)) ??
    (await EarlierVersion.unavailable(EARLIER.commit));
  describe(`Weft's package on Debian ${release}`, { skip: skip ?? false }, () => tests(release));
}

function tests(release: Release): void {
  let lab: Lab;
  let cluster: InstalledCluster;
  /** The packages' paths in the hosts. */
  let [present, earlier] = ["", ""];

  before(async () => {
    const packages = await (building ??= buildPackages());
    [present, earlier] = [`/root/${basename(packages.present)}`, "/root/earlier.deb"];
    const fresh = { engine: false, isFresh: true, releases: [release] };
    lab = await Lab.create({ hosts: 2, ipv6: true, ...fresh });
    const [n1, n2] = await Promise.all([
      BootedHost.boot(lab.host(1)),
      BootedHost.boot(lab.host(2)),
    ]);
    cluster = new InstalledCluster(n1, n2, lab.client());
    for (const host of cluster.hosts) {
      await host.copy(packages.present, present);
      await host.copy(packages.earlier, earlier);
    }
  });
  after(() => lab?.[Symbol.asyncDispose]());

  it(`installs by the manual's commands, and forms a cluster with ${EARLIER.version}`, async () => {
    const { n1, n2 } = cluster;
    await n1.sh(EARLIER_UNITS);
    await Promise.all([install(n1, present), install(n2, earlier, present)]);
    const unit = await n1.sh("systemctl show -P FragmentPath weft");
    assert.match(unit, /^(\/usr)?\/lib\/systemd\/system\/weft\.service$/);
    assert.equal(
      await n1.sh("systemctl is-active weft weft-keeper docker"),
      "active\nactive\nactive",
    );
    await n1.sh(`docker swarm init --advertise-addr ${n1.ip}`);
    await cluster.join();
  });

  it("upgrades and returns without a failed request or a restarted task", async () => {
    const { n1, n2, hosts } = cluster;
    await cluster.create("web", `-p 8080:80 --mode global ${ROUTE} ${API_MOUNT} nginx`);
    await cluster.answering(8080);
    const containers = () => Promise.all(hosts.map((host) => host.sh("docker ps -q")));
    const tasks = await containers();
    const urls = hosts.map(({ ip }) => `http://${ip}:8080/`);
    await using load = await startLoad(cluster.client, { urls, connections: 1, pauseMs: 50 });
    const change = async (host: BootedHost, to: string) => {
      await host.apt("install", "--allow-downgrades", to);
      await host.sh("systemctl is-active weft");
      await n1.shows("docker -H unix:///run/weft.sock node ls | grep -c Ready", /^2$/);
      assert.equal(await askMounted(host, "/api"), "200");
      await load.more(10);
    };
    await change(n2, present);
    for (const host of hosts) await host.shows(PROXY_SOCKETS, /LISTEN/);
    for (const host of hosts) await change(host, earlier);
    for (const host of hosts) assert.match(await host.sh(PROXY_SOCKETS), /LISTEN/);
    assert.equal(await n1.sh("readlink /run/docker.sock"), "weft.sock");
    for (const host of hosts) await change(host, present);
    assert.deepEqual((await load.stop()).errors, {});
    assert.deepEqual(await containers(), tasks);
    await cluster.clear();
  });

  const noCLI = newestCliUnavailable() ?? false;
  it("lets Docker's newest CLI create, update and roll back a service", {
    skip: noCLI,
  }, async () => {
    const { n1 } = cluster;
    await n1.copy(NEWEST_CLI, "/root/docker");
    assert.match(
      await n1.sh("chmod +x /root/docker; /root/docker --version"),
      /version (29|[3-9]\d)\./,
    );
    for (const [command, port] of [
      ["create -q --name my-web --publish published=8080,target=80 --replicas 2 nginx", 8080],
      ["update -q --publish-rm 80 --publish-add 8081:80 --env-add COLOR=blue my-web", 8081],
      ["rollback -q my-web", 8080],
    ] as const) {
      await n1.sh(`/root/docker service ${command}`);
      await cluster.answering(port);
      const hasColor = (await n1.sh("docker inspect $(docker ps -q)")).includes("COLOR=blue");
      assert.equal(hasColor, command.startsWith("update"));
    }
    await cluster.clear();
  });

  for (const [name, use] of Object.entries(FEATURES)) {
    it(name, async (t) => {
      t.after(() => cluster.clear());
      for (const host of cluster.hosts) await host.sh(NEW_REFUSALS);
      await use(cluster, t);
      for (const host of cluster.hosts) assert.equal(await host.sh(NEW_REFUSALS), "");
    });
  }

  it("keeps the node's state until it is purged", async () => {
    const { n2 } = cluster;
    await cluster.create("web", `-p 8080:80 --mode global ${ROUTE} nginx`);
    await n2.shows(PROXY_SOCKETS, /LISTEN/);
    const left = `${PROXY_SOCKETS}; docker ps -aq; docker network ls -q --filter name=weft; nft list tables | grep weft`;
    await n2.apt("remove", "weft");
    assert.equal((await n2.run(["sh", "-c", left])).stdout, "");
    await n2.apt("install", present);
    await cluster.ready();
    await n2.apt("purge", "weft");
    const files = "ls -d /var/lib/weft/* /etc/weft; ls /etc/systemd/system | grep weft";
    assert.equal((await n2.run(["sh", "-c", `${left}; ${files}`])).stdout, "");
  });
}

async function buildPackages() {
  const present = await buildPackage();
  return { present, earlier: await buildEarlierPackage(present, work) };
}

/** Runs the manual's commands for each host with this package, and loads the tests' images. */
async function install(host: BootedHost, file: string, next?: string): Promise<void> {
  const [apt = "", ...others] = installCommands(file);
  await host.sh(
    "cp /etc/resolv.conf /root/; echo 'APT::Get::Assume-Yes true;' > /etc/apt/apt.conf",
  );
  await host.copy("/etc/resolv.conf", "/etc/resolv.conf");
  await host.shOnline(`cd /root; apt-get update; ${apt}`);
  // The upgrade runs without a mirror, and may need further packages.
  if (next !== undefined) await host.shOnline(`apt-get install --download-only ${next}`);
  await host.sh(["cp /root/resolv.conf /etc/", ...others].join("\n"));
  for (const name of ["nginx", "busybox", "dns-cache"] as const)
    await host.sh("docker load", { stdin: readFileSync(await imageArchive(name)) });
}
