/** An upgrade skips releases. The new version leaves the running host alone and names the step. A reboot completes it. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { Lab } from "../../src/lab/lab.ts";
import { releaseUnavailable } from "../../src/lab/releases.ts";
import { labUnavailable } from "../../src/lab/requirements.ts";
import { until } from "../../src/lab/until.ts";
import {
  createOneOfEach,
  EarlierVersion,
  FIRST_RELEASE,
  previousProgram,
  REFUSED_RELEASE,
} from "../support/earlier-version.ts";
import { Swarm } from "../support/swarm.ts";
import { BootedHost } from "./booted-host.ts";
import { buildEarlierPackage } from "./debian-packages.ts";
import { buildDraft } from "./draft-packages.ts";

const skip = (await labUnavailable()) ?? (await EarlierVersion.unavailable(FIRST_RELEASE)) ?? false;
const PRESENT = new URL("../../bin/weft", import.meta.url).pathname;
const PORT = 8080;
const STEP = /release before 0\.9\.0.*reboot it.*install Weft 0\.9\.0 first/s;

/** Newer kernels refuse one rule as 0.1.0 spells it. That version would then start no task in a network. */
function adaptToKernel({ program }: EarlierVersion): void {
  const file = join(program, "../../src/datapath/rules/desired-ruleset.ts");
  const protocol = '${address.startsWith("ip6") ? "ip6 nexthdr" : "ip protocol"}';
  const source = readFileSync(file, "utf8");
  writeFileSync(file, source.replace(/meta l4proto(?= \. th dport \. \$\{address)/, protocol));
}

/** Forms a cluster of this program, and lets the present version meet each of its hosts. */
async function refusedOn(swarm: Swarm, program: string): Promise<void> {
  await Promise.all(swarm.hosts.map((host) => host.startDaemon({ program })));
  await swarm.form();
  await createOneOfEach(swarm, PORT);
  await swarm.answering(PORT);
  for (const host of swarm.hosts) await host.stopDaemon();
  for (const host of swarm.hosts) {
    for (const command of ["daemon", "keeper --detach", "reset --force", "doctor"]) {
      const { code, stdout, stderr } = await host.exec([PRESENT, ...command.split(" ")]);
      assert.match(stdout + stderr, STEP, command);
      assert.equal(code, 1, command);
    }
  }
  await swarm.answering(PORT);
}

const twoHosts = async () => new Swarm(await Lab.create({ hosts: 2, images: ["nginx"] }));

test("a cluster of 0.1.0 works again after a reboot of its hosts", { skip }, async () => {
  await using earlier = await EarlierVersion.extract(FIRST_RELEASE);
  adaptToKernel(earlier);
  await using swarm = await twoHosts();
  await refusedOn(swarm, earlier.program);
  const [manager, worker] = [swarm.host(1), swarm.host(2)];
  await manager.crash();
  await manager.restart({ daemon: false });
  await manager.startDaemon();
  await worker.startDaemon({ program: earlier.program });
  await until(() => worker.daemonLog().includes("upgrade the node"), { what: "the advice" });
  await worker.crash();
  await worker.restart({ daemon: false });
  await worker.startDaemon();
  await swarm.allReady();
  await swarm.answering(PORT);
  const uses = ["--secret", "password", "--config", "settings", "--network", "backend"];
  await swarm.create("later", ...uses, "nginx");
});

test("a cluster of 0.8.0 keeps its tasks if it then passes through 0.9.0", { skip }, async () => {
  await using earlier = await EarlierVersion.extract(REFUSED_RELEASE);
  await using swarm = await twoHosts();
  await refusedOn(swarm, earlier.program);
  const containers = () => Promise.all(swarm.hosts.map((host) => host.engineOk(["ps", "-q"])));
  const before = await containers();
  const program = await previousProgram();
  await Promise.all(swarm.hosts.map((host) => host.startDaemon({ program })));
  await swarm.allReady();
  for (const host of swarm.hosts) await host.replaceDaemon(PRESENT);
  await swarm.allReady();
  await swarm.answering(PORT);
  assert.deepEqual(await containers(), before);
});

test("the package names the reboot, after which its daemon starts", {
  skip: skip || ((await releaseUnavailable("trixie")) ?? false),
}, async (t) => {
  const work = mkdtempSync(join(tmpdir(), "weft-skipped-"));
  t.after(() => rmSync(work, { recursive: true }));
  const present = await buildDraft(work, "debian", "later");
  const earlier = await buildEarlierPackage(present, work, REFUSED_RELEASE);
  const fresh = { engine: false, isFresh: true, releases: ["trixie"] } as const;
  await using lab = await Lab.create({ hosts: 1, clients: 0, ...fresh });
  const host = await BootedHost.boot(lab.host(1));
  await host.copy(earlier, "/root/earlier.deb");
  await host.copy(present, "/root/present.deb");
  await host.copy("/etc/resolv.conf", "/etc/resolv.conf");
  await host.aptOnline("update");
  for (const file of ["/root/earlier.deb", "/root/present.deb"])
    await host.aptOnline("install", "--no-install-recommends", "--download-only", "apparmor", file);
  await host.apt("install", "--no-install-recommends", "apparmor", "/root/earlier.deb");
  await host.sh("systemctl is-active weft");
  assert.match(
    await host.sh("apt-get -qy install --no-install-recommends /root/present.deb 2>&1"),
    STEP,
  );
  await host.reboot();
  await host.shows("systemctl is-active weft", /^active$/);
});
