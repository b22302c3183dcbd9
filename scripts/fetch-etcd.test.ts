/** fetch-etcd.sh on a system whose sources name an archive of this test. Apt reads it from a directory. */
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { describe, it, type TestContext } from "node:test";

interface System {
  readonly origin: string;
  /** Whether `apt-get update` has run. */
  readonly hasLists?: boolean;
  /** For each release: its component, the version of its etcd, and the glibc that this needs. */
  readonly releases: Readonly<Record<string, readonly [string, string, string]>>;
}

describe("fetching etcd", { skip: !existsSync("/usr/bin/apt-get") && "needs apt" }, () => {
  it("prefers the newer of Debian's versions", (t) => {
    const releases = {
      forky: ["main", "3.5.30-2", "2.34"],
      trixie: ["main", "3.5.16-4", "2.34"],
    } as const;
    assert.equal(fetchOn(t, { origin: "Debian", releases }).etcd, "3.5.30-2");
  });

  it("passes over etcd 3.6", (t) => {
    const releases = {
      forky: ["main", "3.6.0-1", "2.34"],
      trixie: ["main", "3.5.30-1~deb13u1", "2.34"],
    } as const;
    assert.equal(fetchOn(t, { origin: "Debian", releases }).etcd, "3.5.30-1~deb13u1");
  });

  it("takes no older etcd than the last release had, when Debian testing moves on", (t) => {
    const releases = {
      forky: ["main", "3.6.0-1", "2.34"],
      trixie: ["main", "3.5.29-4", "2.34"],
    } as const;
    const { status, etcd } = fetchOn(t, { origin: "Debian", releases });
    assert.deepEqual([status, etcd], [1, undefined]);
  });

  it("uses Ubuntu's archive on Ubuntu, also before the first 'apt-get update'", (t) => {
    const releases = { resolute: ["universe", "3.5.16-8", "2.34"] } as const;
    const { etcd, stderr } = fetchOn(t, { origin: "Ubuntu", hasLists: false, releases });
    assert.equal(etcd, "3.5.16-8");
    assert.match(stderr, /older than the 3\.5\.\d+ of Weft's last release/);
  });

  it("says for each release why its etcd does not suit", (t) => {
    const releases = {
      forky: ["main", "3.5.30-2", "2.38"],
      trixie: ["main", "3.5.15-1", "2.34"],
    } as const;
    const { status, stderr, etcd } = fetchOn(t, { origin: "Debian", releases });
    assert.deepEqual([status, etcd], [1, undefined]);
    assert.match(stderr, /forky: its etcd needs glibc 2\.38.*\n.*trixie: it has etcd 3\.5\.15-1/);
  });

  it("does not take another vendor's archive for Debian's", (t) => {
    const releases = { forky: ["main", "3.5.30-2", "2.34"] } as const;
    const { status, stderr } = fetchOn(t, { origin: "Vendor", releases });
    assert.equal(status, 1);
    assert.match(stderr, /name no archive of Debian/);
  });
});

/** The program `etcd` of each package is a text with its version. */
function fetchOn(t: TestContext, { origin, hasLists = true, releases }: System) {
  const root = mkdtempSync(join(tmpdir(), "weft-apt-"));
  t.after(() => rmSync(root, { recursive: true }));
  const archive = join(root, "archive");
  const all = { own: ["main", "3.3.25-1", "2.34"] as const, ...releases };
  for (const [release, content] of Object.entries(all)) publish(archive, origin, release, content);
  write(join(root, "etc/apt/sources.list"), `deb file://${archive} own main\n`);
  write(join(root, "var/lib/dpkg/status"), "");
  for (const name of ["lib/apt/lists", "cache/apt/archives"])
    mkdirSync(join(root, "var", name, "partial"), { recursive: true });
  const settings = [
    `Dir "${root}";`,
    'APT::Architecture "amd64";',
    'APT::Sandbox::User "root";',
    // The archive is not signed.
    'Acquire::AllowInsecureRepositories "true";',
    'APT::Get::AllowUnauthenticated "true";',
  ];
  write(join(root, "apt.conf"), settings.join("\n"));
  const env = { ...process.env, APT_CONFIG: join(root, "apt.conf") };
  if (hasLists) execFileSync("apt-get", ["update"], { env, stdio: "pipe" });
  const script = join(import.meta.dirname, "fetch-etcd.sh");
  const { status, stderr } = spawnSync(script, ["amd64", root], { env, encoding: "utf8" });
  const file = join(root, "etcd");
  return { status, stderr, etcd: existsSync(file) ? readFileSync(file, "utf8") : undefined };
}

function publish(
  archive: string,
  origin: string,
  release: string,
  [component, version, glibc]: readonly [string, string, string],
): void {
  const tree = join(archive, release);
  const control = `Package: etcd-server\nVersion: ${version}\nArchitecture: amd64\nMaintainer: test\nDepends: libc6 (>= ${glibc})\nDescription: test\n`;
  write(join(tree, "DEBIAN/control"), control);
  write(join(tree, "usr/bin/etcd"), version);
  write(join(tree, "usr/share/doc/etcd-server/copyright"), "");
  execFileSync("dpkg-deb", ["--nocheck", "-Znone", "-b", tree, `${tree}.deb`], { stdio: "pipe" });
  const deb = readFileSync(`${tree}.deb`);
  const index = `${control}Filename: ${release}.deb\nSize: ${deb.length}\nSHA256: ${sha256(deb)}\n`;
  const path = `${component}/binary-amd64/Packages`;
  write(join(archive, "dists", release, path), index);
  write(
    join(archive, "dists", release, "Release"),
    `Origin: ${origin}\nLabel: ${origin}\nSuite: ${release}\nSHA256:\n ${sha256(index)} ${index.length} ${path}\n`,
  );
}

function sha256(content: string | Buffer): string {
  return createHash("sha256").update(content).digest("hex");
}

function write(file: string, text: string): void {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
}
