/**
 * `weft setup` on three fresh Debian systems with systemd and sshd. Within a suite, each test builds on the one before.
 * `make release-check` runs this.
 */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { DEFAULT_CONFIG_FILE } from "../../src/commands/cli/options/common-options.ts";
import { REPOSITORY } from "../../src/lab/directories.ts";
import { imageArchive } from "../../src/lab/images.ts";
import { Lab } from "../../src/lab/lab.ts";
import type { Service } from "../../src/lab/process.ts";
import { releaseUnavailable } from "../../src/lab/releases.ts";
import { labUnavailable } from "../../src/lab/requirements.ts";
import { until } from "../../src/lab/until.ts";
import { EarlierVersion } from "../support/earlier-version.ts";
import { unharmed } from "../support/load.ts";
import { isAsShown, stepsOf } from "../support/manual/page-steps.ts";
import { BootedHost } from "./booted-host.ts";
import { buildEarlierPackage, EARLIER } from "./debian-packages.ts";
import { buildDraft } from "./draft-packages.ts";
import { Workstation } from "./workstation.ts";

const ROOTS = "root@n1 root@n2 root@n3 --package dist";
/** The second host has an alias, another port, a jump host, and a user with sudo. */
const HOSTS = "root@n1 second root@n3";
const SSH_CONFIG = `Host second
  HostName n2
  Port 2222
  User admin
  ProxyJump root@n1
  RequestTTY force
  RemoteCommand tmux`;
const ADMIN = `useradd -m -s /bin/bash admin
echo 'echo @hostname; printf welcome; echo no mail >&2' > ~admin/.bashrc
echo 'admin ALL=(ALL) ALL' > /etc/sudoers.d/admin
printf 'Port 22\\nPort 2222\\nBanner /etc/issue\\n' > /etc/ssh/sshd_config.d/test.conf
systemctl restart ssh`;
/** Debian's rpm does not know what dpkg has installed. */
const BASE_SPEC = `Name: base\nVersion: 1\nRelease: 1\nSummary: -\nLicense: -\nBuildArch: noarch
Provides: /bin/sh glibc libstdc++ systemd findutils util-linux tzdata nftables iproute iptables docker-ce
%description\n%files\n`;
const WAIT = { timeoutMs: 900_000 };

const skip =
  (await labUnavailable({ engine: false })) ??
  (await releaseUnavailable("trixie")) ??
  (await EarlierVersion.unavailable(EARLIER.commit));

const work = mkdtempSync(join(tmpdir(), "weft-setup-"));
after(() => rmSync(work, { recursive: true }));
let lab: Lab;
let user: Workstation;
let n1: BootedHost;
let n2: BootedHost;
let n3: BootedHost;

const onAll = (commands: string) => Promise.all([n1, n2, n3].map((host) => host.sh(commands)));
const daemons = () => onAll("systemctl show -P MainPID weft");
async function setup(words: string, status = 0): Promise<string> {
  const { code, stdout, stderr } = await user.setup(words);
  assert.equal(code, status, stdout + stderr);
  assert.doesNotMatch(stdout + stderr, /SWM(TKN|KEY)/);
  return stdout + stderr;
}
async function hasThreeManagers(): Promise<void> {
  const list = await n1.sh("docker node ls --format '{{.Status}} {{.ManagerStatus}}' | sort");
  assert.equal(list, "Ready Leader\nReady Reachable\nReady Reachable");
}

describe("weft setup on hosts without Docker", { skip: skip ?? false }, () => {
  before(async () => {
    const present = await buildDraft(work, "debian", "earlier");
    lab = await Lab.create({
      engine: false,
      isFresh: true,
      releases: ["trixie", "bookworm", "bookworm"],
    });
    const server = (number: number, ...more: readonly string[]) =>
      startServer(lab, number, present, more);
    [n1, n2, n3] = await Promise.all([server(1), server(2, "sudo"), server(3, "python3-minimal")]);
    await n2.sh(ADMIN);
    user = await Workstation.create(lab.client(), present, SSH_CONFIG);
    await user.keep("dist", present, join(REPOSITORY, "LICENSE"));
  });
  after(() => lab?.[Symbol.asyncDispose]());

  it("names an unknown host key, and a sudo that wants a password", async () => {
    await user.meet(n1);
    await user.meet(n2, "admin");
    const output = await setup(`${HOSTS} --package dist`, 1);
    await user.meet(n3);
    await n2.sh("echo 'admin ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/admin");
    assert.match(output, /second: sudo: a password is required\s+Log in as root/);
    assert.match(output, /root@n3: Host key verification failed/);
  });

  it("changes nothing in a dry run, or if a host is named twice", async () => {
    assert.match(
      await setup(`${HOSTS} --package dist --dry-run`),
      /second +install Weft \S+ and Docker Engine/,
    );
    assert.match(
      await setup(`${HOSTS} root@${n1.ip} --package dist`, 1),
      /has the host name n1 too/,
    );
    assert.deepEqual(await onAll("find /usr/bin /var/cache -name 'weft*' -o -name docker"), [
      "",
      "",
      "",
    ]);
  });

  it("installs Docker and Weft, after another program has released apt's lock", async () => {
    const lock =
      "import fcntl, os, time; f = open('/var/lib/dpkg/lock-frontend', 'w'); fcntl.lockf(f, fcntl.LOCK_EX); os.system('systemd-notify --ready'); time.sleep(3600)";
    await n3.runOk([
      "systemd-run",
      "-u",
      "lock",
      "-p",
      "Type=notify",
      "-p",
      "NotifyAccess=all",
      "python3",
      "-c",
      lock,
    ]);
    const running = await user.startSetup(`${HOSTS} --package dist`);
    await printed(running, /root@n3 +wait for another program/);
    await n3.sh("systemctl stop lock");
    await printed(running, /The cluster is ready/);
    await hasThreeManagers();
  });
});

describe("weft setup with a newer package", { skip: skip ?? false }, () => {
  before(async () => {
    const present = await startDockerHosts();
    const earlier = await buildEarlierPackage(present, work);
    for (const directory of ["earlier", "dist"]) await user.keep(directory, earlier);
    await n2.copy(present, "/root/weft.deb");
    await setup("root@n1 root@n2 root@n3 --package earlier");
  });
  after(() => lab?.[Symbol.asyncDispose]());

  it("upgrades under requests, although it is interrupted in the middle of dpkg", async () => {
    const stdin = readFileSync(await imageArchive("nginx"));
    for (const host of [n1, n2, n3]) await host.sh("docker load", { stdin });
    // The default is the other policy. An upgrade must keep this choice.
    await n1.sh("weft volume policy leave");
    await n1.sh("docker service create -q --name web --mode global -p 8080:80 nginx");
    const urls = lab.hosts.map(({ ip }) => `http://${ip}:8080/`);
    for (const url of urls)
      await until(() => lab.client().execOk(["curl", "-fsS", "-m", "5", url]), { what: url });
    const tasks = await onAll("docker ps -q");
    // The package's script kills dpkg once, after the new files are unpacked.
    await n3.sh(
      `sed -i '1a [ -e /root/killed ] || { touch /root/killed; kill -9 $PPID; }' /var/lib/dpkg/info/weft.postrm`,
    );
    const upgrade = async () => {
      assert.match(await setup(`root@n3 root@n1 root@n2 --package dist`, 1), /root@n3: [^]*dpkg/);
      assert.equal(await n3.sh("dpkg -s weft | grep -c half-installed"), "1");
      const running = await user.startSetup(ROOTS);
      await printed(running, /Progress[^]*install Weft/);
      await until(() => n3.sh("pidof dpkg"), { what: "dpkg", ...WAIT });
      assert.equal(await running.end("SIGINT"), 1);
      await setup(ROOTS);
    };
    await unharmed([lab.client()], urls, upgrade, { pauseMs: 250 });
    assert.deepEqual(await onAll("docker ps -q"), tasks);
    assert.ok(!(await n1.sh("weft nodes")).includes(EARLIER.version));
    await hasThreeManagers();
    await n1.sh("for file in /root/cluster-*.backup; do weft backup --check $file; done");
    assert.match(await n1.sh("weft volume policy"), /^leave/);
  });

  it("has nothing to do in a second run, and prints a context that works", async () => {
    const earlier = await daemons();
    const output = await setup(ROOTS);
    assert.match(await setup("root@n1 --package earlier", 1), /newer than the package/);
    assert.deepEqual(await daemons(), earlier);
    const [context] = /docker context create weft-n1 .*/.exec(output) ?? assert.fail(output);
    assert.match(await user.sh(`${context}; docker service ls`), /web/);
    assert.doesNotMatch(await user.sh("ls"), /weft-/);
  });

  it("restarts a daemon that an installation has left running, and unlocks managers", async () => {
    await n1.sh("docker swarm update --autolock=true");
    await n2.sh(
      "echo 'exit 101' > /usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d; dpkg -i /root/weft.deb; rm /usr/sbin/policy-rc.d",
    );
    await n3.sh("systemctl stop weft");
    await n1.shows("docker node ls", /n3.*Unreachable/);
    assert.match(await setup("root@n1 root@n2 --package dist", 1), /quorum. First bring back n3/);
    await n3.sh("systemctl start weft");
    const earlier = await daemons();
    assert.match(await setup(ROOTS), /root@n3 +unlock/);
    assert.deepEqual(
      (await daemons()).map((pid, at) => pid === earlier[at]),
      [true, false, true],
    );
    await hasThreeManagers();
    assert.doesNotMatch((await onAll("journalctl -q")).join(), /SWM(TKN|KEY)/);
  });
});

describe("weft setup on hosts with Docker, dnf or a firewall", { skip: skip ?? false }, () => {
  before(startDockerHosts);
  after(() => lab?.[Symbol.asyncDispose]());

  it("refuses an Engine in swarm mode", async () => {
    await n2.sh(`docker swarm init --advertise-addr ${n2.ip}`);
    const output = await setup(ROOTS, 1);
    await n2.sh("docker swarm leave --force");
    assert.match(output, /root@n2: .*'weft import'/);
  });

  it("prints the tutorial's output, with dnf on one host", async () => {
    await user.keep("dist", await buildDraft(work, "rpm", "earlier"));
    await n3.sh("cat > /root/base.spec; rpmbuild -bb /root/base.spec", { stdin: BASE_SPEC });
    await n3.sh("dnf -y install /root/rpmbuild/RPMS/noarch/*; rm /usr/bin/apt-get");
    const output = await setup(ROOTS);
    const [step] = stepsOf(readFileSync(join(REPOSITORY, "docs/start/install.md"), "utf8"));
    assert.ok(step?.kind === "command" && isAsShown(output, step.output), output);
    await hasThreeManagers();
    assert.match(await n3.sh("weft volume policy"), /^stay/);
  });

  it("upgrades with dnf", async () => {
    await user.keep("dist", await buildDraft(work, "rpm", "later"));
    assert.match(
      await setup("root@n3 --package dist"),
      /upgrade Weft[^]*stay as they are: n[12], n[12]/,
    );
    assert.match(await n3.sh("rpm -q weft"), /^weft-\S+~20231114221321\S+$/);
  });

  it("names closed ports with commands that open them, while two hosts grow to three", async () => {
    await onAll("systemctl stop weft; weft reset --force; systemctl start weft");
    await n3.sh("ufw allow 22/tcp; ufw --force enable");
    const pair = await setup("root@n1 root@n3 --package dist", 1);
    assert.match(pair, /4789\/udp is closed/);
    await n3.sh(ufwCommands(pair));
    await n3.sh(ufwCommands(await setup(ROOTS, 1)));
    await setup(ROOTS);
    await hasThreeManagers();
  });
});

/** The lab's LAN reaches no mirror, so apt downloads Weft's dependencies beforehand. */
async function startServer(
  lab: Lab,
  number: number,
  deb: string,
  more: readonly string[],
): Promise<BootedHost> {
  const host = await BootedHost.boot(lab.host(number));
  await host.copy(deb, "/root/weft.deb");
  await host.sh("cp /etc/resolv.conf /root/");
  await host.copy("/etc/resolv.conf", "/etc/resolv.conf");
  await host.aptOnline("update");
  await host.aptOnline("install", "--no-install-recommends", "openssh-server", "dbus", ...more);
  await host.aptOnline("install", "--download-only", "--install-recommends", "/root/weft.deb");
  await host.sh(
    `cp /root/resolv.conf /etc/; echo 'Acquire::Retries 0; APT::Install-Recommends false;' > /etc/apt/apt.conf`,
  );
  return host;
}

async function printed(setup: Service, pattern: RegExp): Promise<void> {
  await until(() => !setup.running || pattern.test(setup.output()), {
    what: `${pattern}`,
    ...WAIT,
  });
  assert.match(setup.output(), pattern);
}

function ufwCommands(output: string): string {
  return /for node .*\n( +ufw .*\n)+ +done/.exec(output)?.[0] ?? assert.fail(output);
}

/** Resolves with the package that the user has. */
async function startDockerHosts(): Promise<string> {
  const present = await buildDraft(work, "debian", "earlier");
  const including = [
    "openssh-server",
    "dbus",
    "docker.io",
    "nftables",
    "iputils-ping",
    "ufw",
    "dnf",
    "rpm",
  ];
  lab = await Lab.create({ engine: false, isFresh: true, releases: ["bookworm"], including });
  const boot = (number: number) => BootedHost.boot(lab.host(number));
  [n1, n2, n3] = await Promise.all([boot(1), boot(2), boot(3)]);
  // A busy machine must cause no election.
  await onAll(`mkdir /etc/weft; echo '{"election-timeout": "5s"}' > ${DEFAULT_CONFIG_FILE}`);
  await onAll("echo 'Acquire::Retries 0;' > /etc/apt/apt.conf");
  user = await Workstation.create(lab.client(), present);
  await user.keep("dist", present);
  for (const host of [n1, n2, n3]) await user.meet(host);
  return present;
}
