/**
 * Builds images without a registry: this machine's programs and their libraries, in the format of `docker save`. The
 * archives are cached.
 */
import { createHash } from "node:crypto";
import {
  chmodSync,
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { UnavailableError } from "../base/errors.ts";
import { REPOSITORY } from "./directories.ts";
import { type ImageConfig, packImage } from "./image-archive.ts";
import { runOk } from "./process.ts";
import { traced } from "./trace.ts";

export const IMAGE_NAMES = [
  "nginx",
  "busybox",
  "dns-cache",
  "haproxy",
  "caddy",
  "node",
  "postgres",
] as const;
export type ImageName = (typeof IMAGE_NAMES)[number];

export interface Recipe {
  /** The programs to copy from this machine, and the Debian package of each. Their libraries are copied too. */
  readonly programs: Readonly<Record<string, string>>;
  readonly files: Readonly<Record<string, string>>;
  /** Directories to copy from this machine. */
  readonly copied?: readonly string[];
  readonly directories: readonly string[];
  /** Whether /bin has links for busybox's applets. */
  readonly applets: boolean;
  /** Whether /usr/local/bin has the Node.js that runs the lab. */
  readonly node?: true;
  readonly config: ImageConfig;
}

const PASSWD = "root:x:0:0:root:/root:/bin/sh\nnginx:x:101:101:nginx:/nonexistent:/bin/false\n";
const GROUP = "root:x:0:\nnginx:x:101:\n";
const PATH = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/**
 * The configuration of nginx. It answers with the task's name, and with the client's address as the task sees it. See
 * `parseAnswer`.
 */
const NGINX_CONF = `user nginx;
worker_processes 1;
pid /run/nginx.pid;
error_log /dev/stderr notice;
events { worker_connections 4096; }
http {
  default_type text/plain;
  access_log /dev/stdout;
  # A connection is not closed for having been used a thousand times: loads keep theirs for long.
  keepalive_requests 100000000;
  server {
    listen 80;
    listen [::]:80;
    location / { return 200 "task $hostname\\nclient $remote_addr\\nserver $server_addr\\n"; }
    # 1 MiB at 64 KiB/s: a connection that is in use for a quarter of a minute.
    location = /slow { root /usr/share/nginx; limit_rate 64k; }
  }
}
`;

/**
 * The start script of the DNS cache. It answers names below fixed.test with 192.0.2.53, and TXT queries for task.test with
 * the task's name. Logs each client.
 */
const DNS_START = `#!/bin/sh
exec /usr/sbin/dnsmasq --keep-in-foreground --user=root --group=root --pid-file= --no-resolv --no-hosts \\
  --log-queries=extra --log-facility=- --address=/fixed.test/192.0.2.53 \\
  --txt-record="task.test,$(hostname)"
`;

/** The installed version of PostgreSQL. Debian has a directory for each major version. */
export const POSTGRES_VERSION = existsSync("/usr/lib/postgresql")
  ? Math.max(...readdirSync("/usr/lib/postgresql").map(Number))
  : 0;
export const POSTGRES = `/usr/lib/postgresql/${POSTGRES_VERSION}`;
const POSTGRES_FILES = [
  ..."initdb pg_dump pg_isready pg_restore postgres psql".split(" ").map((name) => `bin/${name}`),
  "lib/dict_snowball.so",
  "lib/plpgsql.so",
];

/**
 * The start script of PostgreSQL. It reads the variables and paths of the official image, because the manual's stack runs
 * with this one.
 */
const POSTGRES_START = `#!/bin/sh -e
chown postgres "$PGDATA" /var/run/postgresql
chmod 700 "$PGDATA"
if [ ! -e "$PGDATA/PG_VERSION" ]; then
  su postgres -c "${POSTGRES}/bin/initdb --no-sync --auth-host=scram-sha-256 --pwfile=$POSTGRES_PASSWORD_FILE"
  echo "host all all all scram-sha-256" >>"$PGDATA/pg_hba.conf"
fi
exec su postgres -c "exec ${POSTGRES}/bin/postgres -h 0.0.0.0"
`;

const RECIPES: Readonly<Record<ImageName, Recipe>> = {
  nginx: {
    programs: { "/usr/sbin/nginx": "nginx-light" },
    files: {
      "/etc/passwd": PASSWD,
      "/etc/group": GROUP,
      "/etc/nginx/nginx.conf": NGINX_CONF,
      "/usr/share/nginx/slow": "weft\n".repeat(209_716),
    },
    directories: ["/run", "/tmp", "/var/log/nginx", "/var/lib/nginx", "/var/lock"],
    applets: false,
    config: {
      Cmd: ["nginx", "-g", "daemon off;"],
      Env: [PATH],
      ExposedPorts: { "80/tcp": {} },
      StopSignal: "SIGQUIT",
    },
  },
  busybox: {
    programs: { "/bin/busybox": "busybox-static" },
    files: { "/etc/passwd": PASSWD, "/etc/group": GROUP },
    directories: ["/root", "/run", "/tmp", "/var"],
    applets: true,
    config: { Cmd: ["sh"], Env: [PATH] },
  },
  "dns-cache": {
    programs: { "/bin/busybox": "busybox-static", "/usr/sbin/dnsmasq": "dnsmasq-base" },
    files: { "/etc/passwd": PASSWD, "/etc/group": GROUP, "/start": DNS_START },
    directories: ["/run", "/tmp", "/var/lib/misc"],
    applets: true,
    config: { Cmd: ["/start"], Env: [PATH], ExposedPorts: { "53/tcp": {}, "53/udp": {} } },
  },
  haproxy: {
    programs: { "/usr/sbin/haproxy": "haproxy" },
    files: { "/etc/passwd": PASSWD, "/etc/group": GROUP },
    directories: ["/run", "/tmp", "/var/lib/haproxy"],
    applets: false,
    config: {
      // The path is that of the official image, because the manual's commands run with this one.
      Cmd: ["haproxy", "-db", "-f", "/usr/local/etc/haproxy/haproxy.cfg"],
      Env: [PATH],
      StopSignal: "SIGUSR1",
    },
  },
  caddy: {
    programs: { "/usr/bin/caddy": "caddy" },
    files: { "/etc/passwd": PASSWD, "/etc/group": GROUP },
    directories: ["/root", "/tmp"],
    applets: false,
    config: { Cmd: ["caddy", "run"], Env: [PATH] },
  },
  // Runs the program that is its argument.
  node: {
    programs: {},
    // Without this file, glibc asks DNS for names that are in /etc/hosts.
    files: {
      "/etc/passwd": PASSWD,
      "/etc/group": GROUP,
      "/etc/nsswitch.conf": "hosts: files dns\n",
    },
    directories: ["/root", "/run", "/tmp", "/var"],
    applets: false,
    node: true,
    config: { Entrypoint: ["/usr/local/bin/node"], Cmd: [], Env: [PATH] },
  },
  postgres: {
    programs: {
      "/bin/busybox": "busybox-static",
      ...Object.fromEntries(POSTGRES_FILES.map((file) => [`${POSTGRES}/${file}`, "postgresql"])),
    },
    files: {
      "/etc/passwd": `${PASSWD}postgres:x:999:999:postgres:/:/bin/sh\n`,
      "/etc/group": `${GROUP}postgres:x:999:\n`,
      "/start": POSTGRES_START,
    },
    copied: [`/usr/share/postgresql/${POSTGRES_VERSION}`],
    directories: [
      "/root",
      "/tmp",
      "/usr/share/zoneinfo",
      "/var/lib/postgresql/data",
      "/var/run/postgresql",
    ],
    applets: true,
    config: {
      Cmd: ["/start"],
      Env: [`${PATH}:${POSTGRES}/bin`, "PGDATA=/var/lib/postgresql/data"],
      StopSignal: "SIGINT",
    },
  },
};

const LINKS_KEPT = { recursive: true, verbatimSymlinks: true };
const CACHE_DIR = join(REPOSITORY, ".weft-lab", "images");

/** The path of the archive of `NAME:latest`. Builds it if the cache lacks it. */
export function imageArchive(name: ImageName): Promise<string> {
  return archiveOf(name, RECIPES[name]);
}

/** Like `imageArchive`, for a test's own recipe. */
export async function archiveOf(name: string, recipe: Recipe): Promise<string> {
  const missing = missingIn(recipe);
  if (missing !== undefined) throw new UnavailableError(missing);
  const archive = join(CACHE_DIR, `${name}-${fingerprint(recipe)}.tar`);
  if (!existsSync(archive)) await traced(`build image ${name}`, () => build(name, recipe, archive));
  return archive;
}

/** Names a program that the image needs and this machine lacks. */
export function missingProgram(name: ImageName): string | undefined {
  return missingIn(RECIPES[name]);
}

function missingIn({ programs }: Recipe): string | undefined {
  const [program, pkg] = Object.entries(programs).find(([path]) => !existsSync(path)) ?? [];
  return program && `${program} is not installed; it is in Debian's package ${pkg}`;
}

/** The nginx image's answer: the task's name, and the client's address as the task saw it. */
export interface Answer {
  readonly task: string;
  readonly client: string;
  readonly server: string;
}

export function parseAnswer(body: string): Answer {
  const field = (name: string) => new RegExp(`^${name} (.*)$`, "m").exec(body)?.[1] ?? "";
  return { task: field("task"), client: field("client"), server: field("server") };
}

async function build(name: string, recipe: Recipe, archive: string): Promise<void> {
  mkdirSync(CACHE_DIR, { recursive: true });
  const work = mkdtempSync(join(CACHE_DIR, `.${name}-`));
  try {
    const root = join(work, "root");
    await fillRoot(root, recipe);
    const packed = await packImage({ name: `${name}:latest`, root, config: recipe.config, work });
    renameSync(packed, archive); // a concurrent build makes the same archive
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}

async function fillRoot(root: string, recipe: Recipe): Promise<void> {
  for (const dir of recipe.directories) mkdirSync(join(root, dir), { recursive: true });
  for (const [path, content] of Object.entries(recipe.files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), content);
    if (content.startsWith("#!")) chmodSync(join(root, path), 0o755);
  }
  for (const program of Object.keys(recipe.programs)) {
    for (const file of [program, ...(await librariesOf(program))]) copyInto(root, file);
  }
  for (const dir of recipe.copied ?? []) cpSync(dir, join(root, dir), LINKS_KEPT);
  if (recipe.applets) await linkApplets(root);
  if (recipe.node === true) {
    // conda-forge's Node.js has most libraries beside itself.
    const own = `${dirname(process.execPath)}/`;
    for (const file of await librariesOf(process.execPath))
      copyInto(root, file, file.replace(own, "/usr/local/bin/"));
    mkdirSync(join(root, "usr/local/bin"), { recursive: true });
    copyFileSync(process.execPath, join(root, "usr/local/bin/node"));
  }
}

function copyInto(root: string, file: string, path: string = file): void {
  const target = join(root, path);
  mkdirSync(dirname(target), { recursive: true });
  copyFileSync(realpathSync(file), target);
  chmodSync(target, 0o755);
}

/** The paths of a program's shared libraries and of its loader. */
async function librariesOf(program: string): Promise<string[]> {
  const listing = await runOk(["ldd", program]).catch(() => ""); // a static program has none
  const paths = listing.split("\n").map((line) => /(?:=> )?(\/\S+) \(0x/.exec(line)?.[1]);
  return paths.filter((path) => path !== undefined);
}

async function linkApplets(root: string): Promise<void> {
  const applets = (await runOk(["/bin/busybox", "--list"])).split("\n").filter(Boolean);
  for (const applet of applets) {
    const link = join(root, "bin", applet);
    if (applet !== "busybox" && !existsSync(link)) symlinkSync("busybox", link);
  }
}

/** Identifies the recipe and the versions of its programs. */
function fingerprint(recipe: Recipe): string {
  const hash = createHash("sha256").update(JSON.stringify(recipe));
  if (recipe.node === true) hash.update(process.version);
  for (const program of Object.keys(recipe.programs)) hash.update(readFileSync(program));
  return hash.digest("hex").slice(0, 12);
}
