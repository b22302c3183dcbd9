/** The part "wear": stacks come and go, each under new names. The hosts are measured between two stacks. */
import { Lab } from "../../src/lab/lab.ts";
import { until } from "../../src/lab/until.ts";
import { Swarm } from "../../test/support/swarm.ts";
import type { Progress } from "../progress.ts";
import { GAUGES_ENV, type Gauge, gaugesOf } from "./gauges.ts";

const STARTS = { quick: 60, full: 3_000 };
const READINGS_MAX = 60;
const REPLICAS = 4;
/** The stack's tasks, and one more of the lasting service. */
const STARTS_PER_ROUND = REPLICAS + 1;
const FIRST_PORT = 10_000;
/** This service keeps the proxy running, and collects a history of tasks. */
const LASTING = "lasting";

export interface WearReport {
  readonly starts: number;
  /** The gauges after evenly spaced rounds. */
  readonly rounds: readonly (readonly Gauge[])[];
}

export async function benchWear(
  options: { readonly isQuick: boolean },
  progress: Progress,
): Promise<WearReport> {
  progress.part("Wear: stacks come and go on a manager and a worker");
  await using swarm = new Swarm(
    await Lab.create({ hosts: 2, clients: 1, images: ["nginx", "busybox"] }),
  );
  await Promise.all(swarm.hosts.map((host) => host.startDaemon({ env: GAUGES_ENV })));
  await swarm.form();
  const labels = routeLabels(LASTING).flatMap((label) => ["--label", label]);
  await swarm.create(LASTING, ...labels, "--constraint", "node.role==worker", "nginx");
  const starts = options.isQuick ? STARTS.quick : STARTS.full;
  const rounds: Gauge[][] = [];
  const roundsPerReading = Math.ceil(starts / STARTS_PER_ROUND / READINGS_MAX);
  for (let round = 0; round < starts / STARTS_PER_ROUND; round++) {
    progress.step(`${round * STARTS_PER_ROUND} of ${starts} starts`);
    await runRound(swarm, `stack${round}`, FIRST_PORT + round);
    if ((round + 1) % roundsPerReading !== 0) continue;
    await swarm.tracesAtRest();
    rounds.push((await Promise.all(swarm.hosts.map(gaugesOf))).flat());
  }
  return { starts, rounds };
}

async function runRound(swarm: Swarm, stack: string, port: number): Promise<void> {
  const [before] = await swarm.running(LASTING);
  await swarm.docker("service", "update", "--detach", "--force", LASTING);
  await swarm.manager.dockerOk(["stack", "deploy", "-c", "-", stack], {
    stdin: stackFile(stack, port),
  });
  await swarm.forwarding(`${stack}_web`);
  await visit(swarm, stack, port);
  const isReplaced = async () => (await swarm.running(LASTING)).some(({ id }) => id !== before?.id);
  await until(isReplaced, { what: `a new task of ${LASTING}` });
  await swarm.remove(`${stack}_web`);
  await until(() => swarm.docker("stack", "rm", stack).then(() => true), {
    what: `the removal of ${stack}`,
  });
}

/** Clients use the port, the host name, and the service's name in its network. */
async function visit(swarm: Swarm, stack: string, port: number): Promise<void> {
  const urls = swarm.hosts.flatMap(({ ip }) => [`http://${ip}:${port}/`, `http://${ip}/`]);
  const curl = ["curl", "-fsS", "--fail-early", "-H", `Host: ${stack}.test`, ...urls];
  await until(() => swarm.client().execOk(curl), { what: `${stack} to answer` });
  const run = ["run", "--rm", "--network", `${stack}_default`, "busybox"];
  await swarm.host(2).dockerOk([...run, "wget", "-qO-", "http://web/"]);
}

function stackFile(stack: string, port: number): string {
  const deploy = { replicas: REPLICAS, labels: routeLabels(stack) };
  return JSON.stringify({
    version: "3.8",
    services: { web: { image: "nginx", ports: [`${port}:80`], secrets: ["password"], deploy } },
    secrets: { password: { file: "/etc/hostname" } },
    networks: { default: { attachable: true } },
  });
}

function routeLabels(name: string): readonly string[] {
  return [`weft.http.host=${name}.test`, "weft.http.port=80", "weft.http.tls=off"];
}
