/** The part "images": a manager's image reaches other nodes, with Weft and with `docker save | docker load`. */
import { setTimeout as pause } from "node:timers/promises";
import type { Host } from "../../src/lab/host.ts";
import { Lab } from "../../src/lab/lab.ts";
import { runOk } from "../../src/lab/process.ts";
import { until } from "../../src/lab/until.ts";
import { get } from "../../test/support/get.ts";
import type { Progress } from "../progress.ts";
import { formWeftCluster } from "../weft-cluster.ts";

const FULL = { megabytes: 500, rounds: 3 };
const QUICK = { megabytes: 20, rounds: 1 };
const RECEIVERS = [1, 3];
const POLL_MS = 50;
const WAIT_MS = 600_000;

export interface ImagesResult {
  readonly nodes: number;
  /** For each round, the time until all these nodes have the image. */
  readonly weftMs: readonly number[];
  readonly pipeMs: readonly number[];
}

export interface ImagesReport {
  readonly megabytes: number;
  readonly results: readonly ImagesResult[];
}

export async function benchImages(
  options: { readonly isQuick: boolean },
  progress: Progress,
): Promise<ImagesReport> {
  const { megabytes, rounds } = options.isQuick ? QUICK : FULL;
  progress.part(`Images: ${megabytes} MB from a manager to its workers`);
  await using lab = await Lab.create({ hosts: 4, clients: 0, images: ["busybox"] });
  await formWeftCluster(lab.hosts);
  const manager = lab.host(1);
  const imageID = await build(manager, megabytes);
  const results: ImagesResult[] = [];
  for (const nodes of RECEIVERS) {
    const copy = { manager, imageID, receivers: lab.hosts.slice(1, 1 + nodes) };
    const [weftMs, pipeMs]: [number[], number[]] = [[], []];
    for (let round = 0; round < rounds; round++) {
      progress.step(`${nodes} of 3 workers, round ${round + 1} of ${rounds}`);
      pipeMs.push(await byPipe(copy));
      weftMs.push(await byWeft(copy));
    }
    results.push({ nodes, weftMs, pipeMs });
  }
  return { megabytes, results };
}

interface Copy {
  readonly manager: Host;
  readonly imageID: string;
  readonly receivers: readonly Host[];
}

/** Resolves with the ID of the image `app`, which has this much random data. */
async function build(host: Host, megabytes: number): Promise<string> {
  const fill = `head -c ${megabytes}000000 /dev/urandom > /data`;
  await host.engineOk(["run", "--name", "fill", "busybox", "sh", "-c", fill], {
    timeoutMs: WAIT_MS,
  });
  const settings = ["--change", 'CMD ["sleep", "100000"]'];
  return (
    await host.engineOk(["commit", ...settings, "fill", "app"], { timeoutMs: WAIT_MS })
  ).trim();
}

/** The pipe joins the Engines' sockets directly, so it has no network and no encryption. */
async function byPipe({ manager, imageID, receivers }: Copy): Promise<number> {
  const script = 'docker -H "unix://$0" save "$2" | docker -H "unix://$1" load --quiet';
  const pipe = ({ engineSocket }: Host) =>
    runOk(["sh", "-c", script, manager.engineSocket, engineSocket, imageID], {
      timeoutMs: WAIT_MS,
    });
  const startedAt = performance.now();
  await Promise.all(receivers.map(pipe));
  const tookMs = performance.now() - startedAt;
  for (const host of receivers) await host.engineOk(["rmi", imageID]);
  return tookMs;
}

/** From the command's start. Its lookup in the registry counts too. */
async function byWeft({ manager, imageID, receivers }: Copy): Promise<number> {
  const others = [1, 2, 3, 4]
    .map((number) => `n${number}`)
    .filter((name) => receivers.every((host) => host.name !== name));
  const placement = others.flatMap((name) => ["--constraint", `node.hostname!=${name}`]);
  const holders = async () => {
    const lists = await Promise.all(
      receivers.map((host) => get(host.engineSocket, "/images/json")),
    );
    return lists.filter((list) => JSON.stringify(list).includes(imageID)).length;
  };
  const startedAt = performance.now();
  await manager.dockerOk([
    "service",
    "create",
    "--detach",
    "--name",
    "app",
    "--mode",
    "global",
    "--stop-signal",
    "SIGKILL",
    ...placement,
    "app",
  ]);
  while ((await holders()) < receivers.length) {
    if (performance.now() - startedAt > WAIT_MS) throw new Error("the image did not arrive");
    await pause(POLL_MS);
  }
  const tookMs = performance.now() - startedAt;
  const isRunning = async () =>
    (await manager.dockerOk(["service", "ls"])).includes(`${receivers.length}/${receivers.length}`);
  await until(isRunning, { what: "the tasks to run", timeoutMs: WAIT_MS });
  await manager.dockerOk(["service", "rm", "app"]);
  await until(async () => (await holders()) === 0, {
    what: "the copies to go",
    timeoutMs: WAIT_MS,
  });
  return tookMs;
}
