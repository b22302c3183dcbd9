/** The part "images": one small file changes in a large image, which two workers run. Docker Swarm gets it from a registry. */
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { composeUnavailable } from "../../src/lab/docker-clis.ts";
import type { Engines } from "../../src/lab/engines.ts";
import { LabError } from "../../src/lab/errors.ts";
import type { Host } from "../../src/lab/host.ts";
import { packImage } from "../../src/lab/image-archive.ts";
import { Lab } from "../../src/lab/lab.ts";
import { until } from "../../src/lab/until.ts";
import { receivedBytes } from "../../test/support/received-bytes.ts";
import { FILE, Stopwatch } from "../commands/stopwatch.ts";
import { Cluster, type ClusterKind } from "../control/cluster.ts";
import type { Progress } from "../progress.ts";
import { engineVersionOf } from "../starts/engines.ts";

const KINDS: readonly ClusterKind[] = ["Weft", "Docker Swarm"];
const FULL = { megabytes: 300, rounds: 3 } as const;
const QUICK = { megabytes: 20, rounds: 1 } as const;
/** Further images on each host, as builds and releases leave them. Only containerd's store is slower beside them. */
export const OTHER_IMAGES = 100;
const REGISTRY_PORT = 5000;
const WAIT = { timeoutMs: 600_000 };

export interface DeployRound {
  /** From the command's start until both tasks run the change. */
  readonly runningMs: number;
  readonly commandMs: number;
  /** The CPU time of all hosts and of the command, until the command has ended and both tasks run. */
  readonly cpuMs: number;
  /** Of the worker that has received more. */
  readonly receivedBytes: number;
}

export interface ImagesResult {
  readonly kind: ClusterKind;
  readonly engine: string;
  readonly first: DeployRound;
  readonly changes: readonly DeployRound[];
  /** The same beside `OTHER_IMAGES`. Empty with the classic store. */
  readonly crowded: readonly DeployRound[];
}

export interface ImagesReport {
  readonly megabytes: number;
  readonly results: readonly ImagesResult[];
}

interface Size {
  readonly megabytes: number;
  readonly rounds: number;
}

export async function benchImages(
  options: { readonly isQuick: boolean },
  progress: Progress,
): Promise<ImagesReport> {
  const missing = composeUnavailable();
  if (missing !== undefined) throw new LabError(missing);
  const size = options.isQuick ? QUICK : FULL;
  const results: ImagesResult[] = [];
  for (const engines of ["own", "new"] as const) {
    for (const kind of KINDS) {
      progress.part(`Images: ${size.megabytes} MB on two workers with ${kind}, ${engines} Engine`);
      results.push(await measure(kind, engines, size));
    }
  }
  return { megabytes: size.megabytes, results };
}

async function measure(kind: ClusterKind, engines: Engines, size: Size): Promise<ImagesResult> {
  await using lab = await Lab.create({ hosts: 3, clients: 1, images: ["busybox"], engines });
  const registry = kind === "Weft" ? undefined : await startRegistry(lab);
  const cluster = new Cluster(kind, lab.hosts);
  await cluster.form();
  const watch = new Stopwatch(lab, cluster);
  const workers = lab.hosts.slice(1);
  const writeApp = writeProject(watch, size.megabytes, registry);
  const command =
    kind === "Weft"
      ? `weft deploy -f ${FILE} --stack shop`
      : `sh -c 'docker compose -f ${FILE} build && docker compose -f ${FILE} push && docker stack deploy --detach=false -c ${FILE} shop'`;
  let version = -1;
  async function deploy(): Promise<DeployRound> {
    version += 1;
    writeApp(`${version}`);
    const before = await Promise.all(workers.map(receivedBytes));
    const {
      wallMs,
      commandMs,
      hosts,
      runningMs = Number.NaN,
    } = await watch.measure({
      command,
      prints: [1, kind === "Weft" ? /^ +shop_web +(create|change)/ : /^(Creat|Updat)ing service /],
      effect: () => runningSince(cluster, workers, `${version}`),
    });
    const after = await Promise.all(workers.map(receivedBytes));
    const received = after.map((bytes, at) => bytes - (before[at] ?? 0));
    if (kind === "Weft") await untilArchived(lab.hosts, version + 1);
    const cpuMs = hosts.wholeMs + commandMs;
    return { runningMs, commandMs: wallMs, cpuMs, receivedBytes: Math.max(...received) };
  }
  const rounds = (count: number) => Array.fromAsync({ length: count }, deploy);
  const [first, changes] = [await deploy(), await rounds(size.rounds)];
  const result = { kind, engine: await engineVersionOf(cluster.manager), first, changes };
  if (engines === "own") return { ...result, crowded: [] };
  await addOtherImages(lab);
  // A node inspects each new image once. Images usually come a few at a time, so that round is not counted.
  return { ...result, crowded: (await rounds(size.rounds + 1)).slice(1) };
}

async function addOtherImages({ hosts, dataDir }: Lab): Promise<void> {
  const [work, root] = [join(dataDir, "other"), join(dataDir, "other", "root")];
  mkdirSync(root, { recursive: true });
  for (let number = 1; number <= OTHER_IMAGES; number++) {
    writeFileSync(join(root, "number"), `${number}`);
    const config = { Cmd: ["none"], Env: [] };
    const archive = await packImage({ name: `other:${number}`, root, config, work });
    await Promise.all(hosts.map((host) => host.loadArchive(archive)));
    rmSync(join(work, "content"), { recursive: true });
  }
}

/** Docker's registry, on another machine of the LAN. Resolves with its address. */
async function startRegistry(lab: Lab): Promise<string> {
  const machine = lab.client(1);
  const address = `${machine.ip}:${REGISTRY_PORT}`;
  const storage = { filesystem: { rootdirectory: "/var/lib/weft/registry" } };
  const settings = { version: "0.1", storage, http: { addr: address } };
  writeFileSync(machine.path("/run/registry.json"), JSON.stringify(settings));
  const server = await machine.spawn(["docker-registry", "serve", "/run/registry.json"]);
  await until(() => server.output().includes("listening on"), { what: "the registry" });
  for (const host of lab.hosts) {
    host.configureEngine({ "insecure-registries": [address] });
    await host.restartEngine();
  }
  return address;
}

/** Returns the function that writes the small file. Random data cannot be compressed. */
function writeProject(watch: Stopwatch, megabytes: number, registry: string | undefined) {
  const app = watch.cluster.manager.path(join(dirname(FILE), "app"));
  const steps = [
    "FROM busybox",
    `RUN head -c ${megabytes}000000 /dev/urandom >/data`,
    'CMD ["httpd", "-f"]',
    "COPY version /",
  ];
  mkdirSync(app);
  writeFileSync(join(app, "Dockerfile"), steps.join("\n"));
  const web = {
    build: "app",
    ...(registry !== undefined && { image: `${registry}/web` }),
    stop_signal: "SIGKILL",
    deploy: { replicas: 2, placement: { constraints: ["node.role==worker"] } },
  };
  watch.write(JSON.stringify({ services: { web } }));
  return (version: string) => writeFileSync(join(app, "version"), version);
}

/** Resolves with the time at which the later of the workers' containers with this version has started. */
async function runningSince(cluster: Cluster, workers: readonly Host[], version: string) {
  await cluster.untilRunning(workers.length, "shop_web");
  const times = workers.map(async (host) => {
    const id = (await host.engineOk(["ps", "--quiet", "--filter=name=shop_web"])).trim();
    const found = await host.engineOk(["exec", id, "cat", "/version"]);
    if (found !== version) throw new LabError(`${host.name} runs version ${found}, not ${version}`);
    const format = "--format={{.State.StartedAt}}";
    return Date.parse((await host.engineOk(["inspect", format, id])).trim());
  });
  return Math.max(...(await Promise.all(times)));
}

/** The second archive of a large image may still be written. That must not slow the next round. */
async function untilArchived(hosts: readonly Host[], images: number): Promise<void> {
  const count = async () => {
    const lists = hosts.map((host) => host.exec(["ls", "/var/lib/weft/agent/images"]));
    return (await Promise.all(lists)).flatMap(({ stdout }) => stdout.match(/\.json$/gm) ?? [])
      .length;
  };
  await until(async () => (await count()) >= 2 * images, { what: "the archives", ...WAIT });
}
