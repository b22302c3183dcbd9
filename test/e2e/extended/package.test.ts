/** Weft as users install it: the Debian package, away from the checkout. */
import assert from "node:assert/strict";
import { existsSync, globSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { REQUIRED_TOOLS } from "../../../src/commands/doctor/probe.ts";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { type RunResult, run, runOk } from "../../../src/lab/process.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { Swarm } from "../../support/swarm.ts";

const { version } = JSON.parse(readFileSync(join(REPOSITORY, "package.json"), "utf8")) as {
  readonly version: string;
};

/** Runs the package's script $1 as on a host without it, whose Engine is in swarm mode. Prints the units that it starts. */
const INSTALLATION = `
set -e
for directory in /etc/systemd /usr/local/bin /run; do mount -t tmpfs tmpfs "$directory"; done
mkdir -p /run/systemd/system /run/programs
stub() { printf '#!/bin/sh\\n%s\\n' "$2" > "/run/programs/$1"; chmod +x "/run/programs/$1"; }
stub docker 'echo active'
stub systemctl :
stub deb-systemd-helper :
stub deb-systemd-invoke 'echo "$@" >&2'
PATH=/run/programs:$PATH "$1" configure ""
`;

describe("an installed Weft", { skip: (await labUnavailable()) ?? false }, () => {
  const work = mkdtempSync(join(tmpdir(), "weft-package-"));
  const root = join(work, "root");
  const program = join(root, "usr/bin/weft");
  const lib = join(root, "usr/lib/weft");
  let file = "";
  before(async () => {
    const env = { WEFT_DEB_DRAFT: "1" };
    await runOk([join(REPOSITORY, "packaging/debian/build.sh"), work, "amd64"], { env });
    file = globSync(join(work, "weft_*_amd64.deb"))[0] ?? "";
    await runOk(["dpkg-deb", "-x", file, root]);
  });
  after(() => rmSync(work, { recursive: true }));

  /** With an empty environment, as a script of the system may start it. */
  const bare = (...argv: readonly string[]): Promise<RunResult> => run(["env", "-i", ...argv]);

  it("runs with an empty environment", async () => {
    const { stdout } = await bare(program, "version");
    const { node } = process.versions;
    assert.match(stdout, new RegExp(`^Weft ${version} \\([0-9a-f]{7}.*\\), Node\\.js ${node}\n`));
    assert.match((await bare(program, "--help")).stdout, /^Usage: weft COMMAND/m);
    const doctor = await bare(program, "doctor", "--format", "json");
    const findings = JSON.parse(doctor.stdout) as readonly { readonly about: string }[];
    assert.ok(findings.some(({ about }) => about === "tools"));
    assert.doesNotMatch(doctor.stdout, /\bmake\b/, "a package has no Makefile");
  });

  it("has a Node.js whose OpenSSL reads its configuration and certificates below /etc", () => {
    const [openssl = join(lib, "node")] = globSync(join(lib, "lib/libcrypto.so.*"));
    assert.match(
      /OPENSSLDIR: "(.*?)"/.exec(readFileSync(openssl, "latin1"))?.[1] ?? "",
      /^\/etc\//,
    );
  });

  const skip =
    !existsSync(join(REPOSITORY, "node_modules/.nodejs")) &&
    "conda-forge's Node.js is missing: 'make setup' installs it with micromamba";
  it("has conda-forge's Node.js, which needs only the host's glibc", { skip }, async () => {
    const components = readFileSync(join(root, "usr/share/doc/weft/components"), "utf8");
    assert.ok(components.includes(`Node.js\t${process.versions.node}\tMIT\tconda-forge\n`));
    assert.ok(components.includes(`openssl\t${process.versions.openssl}\t`));
    const libraries =
      (await runOk(["ldd", join(lib, "node")])).match(/\S+ => .*/g) ?? assert.fail();
    for (const line of libraries.filter((each) => !each.includes(lib)))
      assert.match(line, /^lib(c|dl|m|pthread|rt)\.so/);
  });

  it("has each page to which the users' pages link", () => {
    const manual = join(root, "usr/share/doc/weft");
    const links = globSync("{start,guides,operate,reference}/*.md", { cwd: manual }).flatMap(
      (page) =>
        [...readFileSync(join(manual, page), "utf8").matchAll(/\]\(([^)#:]+\.md)[)#]/g)].map(
          ([, target = ""]) => join(page, "..", target),
        ),
    );
    assert.ok(links.includes("src/node/datapath/ACCESS.md"));
    assert.deepEqual(
      links.filter((link) => link.startsWith("..") || !existsSync(join(manual, link))),
      [],
    );
  });

  it("does not contain the path at which the build installed Node.js", async () => {
    const { stdout } = await run(["grep", "-rlF", join(REPOSITORY, "node_modules/.nodejs"), lib]);
    assert.equal(stdout, "");
  });

  it("depends on the packages of all tools that it needs", async () => {
    const depends = await runOk(["dpkg-deb", "-f", file, "Depends"]);
    const packages = depends.split(/[,|]/).map((one) => one.trim().split(" ")[0]);
    for (const tool of REQUIRED_TOOLS) {
      const owners = await runOk(["dpkg-query", "-S", `*bin/${tool}`]);
      const names = owners.split("\n").map((line) => line.split(":")[0] ?? "");
      assert.ok(
        names.some((name) => name !== "" && packages.includes(name)),
        `${tool}: ${owners}`,
      );
    }
  });

  it("replaces a daemon from a clone, and starts beside an Engine in swarm mode, as 'weft import' needs", async () => {
    const control = join(work, "control");
    await runOk(["dpkg-deb", "-e", file, control]);
    const argv = ["unshare", "--mount", "sh", "-c", INSTALLATION, "sh", join(control, "postinst")];
    assert.match((await run(argv)).stderr, /^start weft-keeper\.service\nrestart weft\.service$/m);
  });

  it("publishes a port on every host of a cluster", async () => {
    await using lab = await Lab.create({ hosts: 2, clients: 1, images: ["nginx"] });
    await Promise.all(lab.hosts.map((host) => host.startDaemon({ program })));
    const swarm = new Swarm(lab);
    await swarm.form();
    await swarm.create("web", "--publish", "published=8080,target=80", "nginx");
    await swarm.answering(8080);
    for (const host of lab.hosts) {
      const executable = await runOk(["readlink", `/proc/${host.daemonPid()}/exe`]);
      assert.equal(executable.trim(), join(root, "usr/lib/weft/node"));
    }
  });
});
