/**
 * The rpm and the tarball, each on a fresh Debian with its own systemd: installation, a cluster of two managers, upgrade and
 * return under requests, and removal. Debian's rpm runs the package's scripts. `make release-check` runs this.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { imageArchive } from "../../src/lab/images.ts";
import { Lab } from "../../src/lab/lab.ts";
import { run, runOk } from "../../src/lab/process.ts";
import { releaseUnavailable } from "../../src/lab/releases.ts";
import { labUnavailable } from "../../src/lab/requirements.ts";
import { until } from "../../src/lab/until.ts";
import { unharmed } from "../support/load.ts";
import { BootedHost } from "./booted-host.ts";
import { buildDraft, type Draft } from "./draft-packages.ts";

const DOCKER = ["docker", "-H", "unix:///run/weft.sock"];
const TOOLS = ["docker.io", "nftables", "conntrack", "iptables", "iputils-ping"];

/** Shell commands for a host that has the package's file as $1. */
const FORMATS = {
  // Debian's rpm does not know what dpkg has installed.
  rpm: { install: 'rpm -U --oldpackage --nodeps "$1"', remove: "rpm -e weft" },
  tarball: {
    install: 'cd "$(mktemp -d)" && tar -xzf "$1" && weft-*/install.sh',
    remove: "/usr/lib/weft/uninstall.sh",
  },
};
type Format = keyof typeof FORMATS;
const ALL: readonly Format[] = ["rpm", "tarball"];

const LEFT = `docker ps -aq; docker network ls -q --filter name=weft; nft list tables | grep weft
  find /usr /etc -name '*weft*' ! -path /etc/weft; systemctl list-units --state=active --no-legend 'weft*'`;

const skip = (await labUnavailable({ engine: false })) ?? (await releaseUnavailable("bookworm"));

describe("Weft's rpm and tarball", { skip: skip ?? false }, () => {
  const work = mkdtempSync(join(tmpdir(), "weft-formats-"));
  let lab: Lab;
  let hosts: Record<Format, BootedHost>;
  const fileOf = (format: string, build: Draft) => buildDraft(work, format, build);
  const shell = (format: Format, script: string, ...args: readonly string[]) =>
    hosts[format].runOk(["sh", "-c", script, "sh", ...args]);
  const install = (format: Format, build: Draft) =>
    shell(format, FORMATS[format].install, `/root/${build}`);
  const docker = (...args: readonly string[]) => hosts.rpm.runOk([...DOCKER, ...args]);
  const daemonOf = (format: Format) => shell(format, "systemctl show -P MainPID weft");
  const urls = () => lab.hosts.map(({ ip }) => `http://${ip}:8080/`);
  const nodesAre = (pattern: RegExp, what: string) => {
    const look = async () => (await hosts.rpm.run([...DOCKER, "node", "ls"])).stdout.match(pattern);
    return until(async () => (await look())?.length === 2, { what, timeoutMs: 60_000 });
  };

  before(async () => {
    const releases = ["bookworm"] as const;
    lab = await Lab.create({ hosts: 2, clients: 1, engine: false, releases, isFresh: true });
    hosts = {
      rpm: await BootedHost.boot(lab.host(1)),
      tarball: await BootedHost.boot(lab.host(2)),
    };
    for (const format of ALL)
      for (const build of ["earlier", "later"] as const)
        await hosts[format].copy(await fileOf(format, build), `/root/${build}`);
  });
  after(async () => {
    await lab?.[Symbol.asyncDispose]();
    rmSync(work, { recursive: true });
  });

  it("have the files of the Debian package", async () => {
    const filesOf = async (script: string, format: string) => {
      const listing = await runOk(["sh", "-c", script, "sh", await fileOf(format, "earlier")]);
      const paths = listing.trim().split("\n");
      return paths.map((path) => path.replace(/zsh\/[^/]+/, "zsh")).toSorted();
    };
    const deb = await filesOf(
      `dpkg-deb --fsys-tarfile "$1" | tar -t | sed '/\\/$/d; s/^.//'`,
      "debian",
    );
    assert.ok(deb.includes("/usr/lib/weft/etcd"));
    const rpm = `rpm -qp --qf '[%{FILEMODES:perms} %{FILENAMES}\\n]' "$1" | sed '/^d/d; s/^[^ ]* //'`;
    assert.deepEqual(await filesOf(rpm, "rpm"), deb);
    const own = ["/usr/lib/weft/other-files", "/usr/lib/weft/uninstall.sh"];
    const tarball = await filesOf(
      `tar -tf "$1" | sed -n '/\\/$/d; s,^[^/]*/files/,/,p'`,
      "tarball",
    );
    assert.deepEqual(tarball, [...deb, ...own].toSorted());
  });

  it("sort after the packages of 0.9.0, and before the release", async () => {
    const version = await runOk([
      "rpm",
      "-qp",
      "--qf",
      "%{VERSION}",
      await fileOf("rpm", "earlier"),
    ]);
    const deb = await runOk(["dpkg-deb", "-f", await fileOf("debian", "earlier"), "Version"]);
    assert.equal(deb.trim(), version);
    const pairs = [
      ["0.9.0", version],
      [version, version.replace(/~.*/, "")],
    ] as const;
    for (const [earlier, later] of pairs) {
      assert.equal((await run(["dpkg", "--compare-versions", earlier, "lt", later])).code, 0);
      const order = await runOk([
        "rpm",
        "-E",
        `%{lua:print(rpm.vercmp("${earlier}", "${later}"))}`,
      ]);
      assert.equal(order.trim(), "-1");
    }
  });

  it("name the missing tools, and install nothing without them", async () => {
    await assert.rejects(
      install("tarball", "earlier"),
      /install these programs first: nft iptables-nft/,
    );
    assert.equal(await shell("tarball", "find /usr /etc -name '*weft*'"), "");
  });

  it("install and start", async () => {
    const further = { rpm: "rpm", tarball: "needrestart" };
    await Promise.all(
      ALL.map(async (format) => {
        const host = hosts[format];
        await host.copy("/etc/resolv.conf", "/etc/resolv.conf");
        await host.aptOnline("update");
        await host.aptOnline(
          "install",
          "--no-install-recommends",
          "apparmor",
          ...TOOLS,
          further[format],
        );
        await install(format, "earlier");
        assert.equal(
          await shell(format, "systemctl is-active weft weft-keeper"),
          "active\nactive\n",
        );
        assert.equal(
          await shell(format, "systemctl is-enabled weft weft-keeper"),
          "enabled\nenabled\n",
        );
        await host.runOk(["weft", "doctor"]);
        await host.copy(await imageArchive("nginx"), "/root/nginx.tar");
        await host.runOk(["docker", "load", "-i", "/root/nginx.tar"]);
      }),
    );
  });

  it("form a cluster of two managers that both answer a published port", async () => {
    const { ip } = lab.host(1);
    await docker("swarm", "init", "--advertise-addr", ip);
    const token = (await docker("swarm", "join-token", "-q", "manager")).trim();
    await hosts.tarball.runOk([...DOCKER, "swarm", "join", "--token", token, `${ip}:2377`]);
    await nodesAre(/Leader|Reachable/g, "two managers");
    await docker("service", "create", "--name", "web", "--replicas", "2", "-p", "8080:80", "nginx");
    for (const url of urls()) {
      const answers = async () =>
        (await lab.client().exec(["curl", "-sf", "-m", "5", url])).code === 0;
      await until(answers, { what: `${url} to answer` });
    }
  });

  it("upgrade and return without a failed request or a restarted task", async () => {
    const containers = () => Promise.all(ALL.map((format) => shell(format, "docker ps -q")));
    const tasks = await containers();
    await unharmed([lab.client()], urls(), async () => {
      for (const build of ["later", "earlier"] as const) {
        for (const format of ALL) {
          const daemon = await daemonOf(format);
          await install(format, build);
          await shell(format, "systemctl is-active weft && systemctl is-enabled weft");
          assert.notEqual(await daemonOf(format), daemon);
          await nodesAre(/Leader|Reachable/g, "two managers");
        }
      }
    });
    assert.deepEqual(await containers(), tasks);
  });

  it("keep needrestart from restarting Weft after an update of a library", async () => {
    const update =
      'libm=$(readlink -f /lib/*/libm.so.6) && cp -p "$libm" "$libm.new" && mv "$libm.new" "$libm"';
    // Only Weft's units are of interest, and a restart of others would disturb the host.
    const onlyWeft = `echo '$nrconf{blacklist_rc} = [qr(^(?!weft))];' > /etc/needrestart/conf.d/only.conf`;
    const daemon = await daemonOf("tarball");
    const report = await shell("tarball", `${onlyWeft} && ${update} && needrestart -l -r a`);
    assert.match(
      report,
      /deferred:\s+(systemctl restart weft-keeper\.service\s+)?systemctl restart weft\.service/,
    );
    assert.equal(await daemonOf("tarball"), daemon);
  });

  it("keep the node's state when they are removed, and the tarball deletes it on request", async () => {
    const left = async (format: Format) => (await hosts[format].run(["sh", "-c", LEFT])).stdout;
    for (const format of ALL) {
      await shell(format, FORMATS[format].remove);
      assert.equal(await left(format), "");
      await install(format, "later");
      await nodesAre(/Ready.*(Leader|Reachable)/g, "the node to be back in its cluster");
    }
    await shell("tarball", `${FORMATS.tarball.remove} --purge`);
    assert.equal(
      await shell("tarball", "find /var/lib/weft /etc/weft -type f 2>/dev/null || true"),
      "",
    );
  });
});
