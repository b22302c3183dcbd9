/**
 * Root file systems of Debian's releases, so that hosts of the lab run other Docker Engines than this machine has.
 * Each is built once from Debian's packages and kept in a cache that all clones of the repository use.
 */
import { createHash } from "node:crypto";
import {
  existsSync,
  globSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { type Lock, lockFile } from "../base/disk/lock.ts";
import { ConflictError, InvalidParameterError } from "../base/errors.ts";
import { REPOSITORY } from "./directories.ts";
import { type RunOptions, run, runOk } from "./process.ts";
import { traced } from "./trace.ts";
import { until } from "./until.ts";

/** Debian 12, 13, and the next one, which has the newest Docker Engine. */
export const RELEASES = ["bookworm", "trixie", "forky"] as const;
export type Release = (typeof RELEASES)[number];

const CACHE_DIR = "/var/cache/weft-lab";
const MIRROR_SCRIPT = join(REPOSITORY, "scripts/apt-mirror.sh");
/** Time limit of a build. It takes about a minute, and longer with a slow mirror or on a busy machine. */
const BUILD_MS = 900_000;

/** The packages that a host of Weft needs. */
const HOST_PACKAGES = [
  "ca-certificates",
  "conntrack",
  "docker.io",
  "haproxy",
  "iproute2",
  "iptables",
  "iputils-ping",
  "libatomic1",
  "nftables",
  "procps",
];
/** The further packages that tests use in hosts. */
const TEST_PACKAGES = [
  "bind9-dnsutils",
  "busybox-static",
  "curl",
  "firewalld",
  "libnginx-mod-stream",
  "nginx-light",
  "openssl",
  "python3-docker",
  "ufw",
];
/** A system that boots, and has nothing of Weft or Docker yet. */
const FRESH_PACKAGES = ["ca-certificates", "curl", "iproute2", "systemd-sysv"];
/** Debian 12 has the `docker` command in docker.io, and BuildKit in that command. */
const hasCliPackages = (release: Release) => release !== "bookworm";

/** The releases that hosts of every lab have in turn: `WEFT_LAB_RELEASES='bookworm trixie'`. */
export function releasesAskedFor(): readonly Release[] {
  const names = (process.env["WEFT_LAB_RELEASES"] ?? "").split(/[\s,]+/).filter(Boolean);
  return names.map((name) => {
    const release = RELEASES.find((known) => known === name);
    if (release !== undefined) return release;
    throw new InvalidParameterError(
      `WEFT_LAB_RELEASES names ${name}; the lab knows ${RELEASES.join(", ")}`,
    );
  });
}

/** Why a host with this release cannot be started here, for `skip` in tests; undefined when one can. */
export async function releaseUnavailable(release: Release): Promise<string | undefined> {
  if (isOwn(release) || existsSync(planOf(release).directory)) return undefined;
  if (!existsSync("/usr/bin/mmdebstrap")) {
    return `a host with Debian's release ${release} needs mmdebstrap; 'make test' installs it`;
  }
  const mirror = await run([MIRROR_SCRIPT], mirrorOptions());
  if (mirror.code !== 0) return mirror.stderr.trim();
  const url = `${mirror.stdout.trim()}/dists/${release}/InRelease`;
  const file = join(mkdtempSync(join(tmpdir(), "weft-release-")), "InRelease");
  const { code } = await run(["/usr/lib/apt/apt-helper", "download-file", url, file]);
  rmSync(dirname(file), { recursive: true });
  return code === 0 ? undefined : `no registry of Debian packages answers: ${url}`;
}

export interface RootOptions {
  /** Whether it has the programs that tests run in hosts, firewalls among them. The build takes twice as long. */
  readonly hasTestPrograms?: boolean;
  /** Whether it is a fresh Debian with systemd, for tests that install packages. */
  readonly isFresh?: boolean;
  /** Further packages. */
  readonly including?: readonly string[];
}

/** The release's root file system, built if it is not in the cache; undefined when this machine has the release itself. */
export async function rootOf(
  release: Release,
  options: RootOptions = {},
): Promise<string | undefined> {
  if (isOwn(release) && options.isFresh !== true) return undefined;
  const plan = planOf(release, options);
  const { directory } = plan;
  if (existsSync(directory)) return directory;
  const lock = await buildLock();
  try {
    if (!existsSync(directory)) await traced(`build ${release}`, () => build(plan));
  } finally {
    lock.release();
  }
  return directory;
}

function isOwn(release: Release): boolean {
  return new RegExp(`^VERSION_CODENAME=${release}$`, "m").test(
    readFileSync("/etc/os-release", "utf8"),
  );
}

interface Plan {
  readonly release: Release;
  readonly packages: readonly string[];
  readonly directory: string;
}

/** Another list of packages makes another root file system. */
function planOf(
  release: Release,
  { hasTestPrograms = false, isFresh = false, including = [] }: RootOptions = {},
): Plan {
  const cli = hasCliPackages(release) ? ["docker-cli"] : [];
  const buildKit = hasCliPackages(release) ? ["docker-buildx"] : [];
  const programs = hasTestPrograms ? [...TEST_PACKAGES, ...buildKit] : [];
  const base = isFresh ? FRESH_PACKAGES : [...HOST_PACKAGES, ...cli, ...programs];
  const packages = [...base, ...including];
  const hash = createHash("sha256").update(packages.join(" ")).digest("hex").slice(0, 8);
  return { release, packages, directory: join(CACHE_DIR, `${release}-${hash}`) };
}

/** Two builds at once would take twice as long. */
function buildLock(): Promise<Lock> {
  const take = () => {
    try {
      return lockFile(join(CACHE_DIR, "lock"), "another process builds a root file system");
    } catch (error) {
      if (error instanceof ConflictError) return undefined;
      throw error;
    }
  };
  return until(take, { what: "another build of a root file system", timeoutMs: BUILD_MS });
}

async function build({ release, packages, directory }: Plan): Promise<void> {
  const archives = join(CACHE_DIR, "archives");
  mkdirSync(join(archives, "partial"), { recursive: true });
  for (const unfinished of globSync(join(CACHE_DIR, "*.new")))
    rmSync(unfinished, { recursive: true });
  const settings = join(CACHE_DIR, "apt.conf");
  writeFileSync(settings, await aptSettings());
  const mirror = (await runOk([MIRROR_SCRIPT], mirrorOptions())).trim();
  const inRoot = '"$1"/var/cache/apt/archives';
  const argv = [
    // The mount of apt's downloads ends with this namespace, however the build ends.
    ...["unshare", "--mount", "--", "mmdebstrap", "--quiet", "--mode=root", "--variant=minbase"],
    `--include=${packages.join(",")}`,
    `--aptopt=${settings}`,
    "--dpkgopt=force-unsafe-io",
    // Downloads are kept for the next build.
    ...["--skip=download/empty", "--skip=essential/unlink", "--skip=cleanup/apt/cache"],
    `--setup-hook=mkdir -p ${inRoot} && mount --bind ${archives} ${inRoot}`,
    `--customize-hook=umount ${inRoot}`,
    `--customize-hook=rm -rf "$1"/usr/share/doc "$1"/usr/share/man "$1"/usr/share/locale`,
    ...[release, `${directory}.new`, mirror],
  ];
  await runOk(argv, mirrorOptions());
  renameSync(`${directory}.new`, directory);
}

/** As on this machine: proxies, and whether a mirror may be a frozen copy. */
async function aptSettings(): Promise<string> {
  const settings = await runOk(["apt-config", "dump", "Acquire"]);
  return settings
    .split("\n")
    .filter((line) => /^Acquire::(https?|Retries|Check-Date|Check-Valid-Until)\b/.test(line))
    .join("\n");
}

/** For programs that download from the mirror. */
export function mirrorOptions(): RunOptions {
  const { http_proxy: proxy } = process.env;
  return { timeoutMs: BUILD_MS, env: proxy === undefined ? {} : { http_proxy: proxy } };
}
