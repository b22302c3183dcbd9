/** The part "commands": the commands of daily work at a usual size and at ten times that, beside Docker Swarm's. */
import { InvalidParameterError } from "../../src/base/errors.ts";
import { composeUnavailable } from "../../src/lab/docker-clis.ts";
import { LabError } from "../../src/lab/errors.ts";
import { Lab } from "../../src/lab/lab.ts";
import { Cluster, type ClusterKind } from "../control/cluster.ts";
import type { Options } from "../options.ts";
import type { Progress } from "../progress.ts";
import { withData } from "./data-stack.ts";
import { CHANGED, fileWithoutTasks, Project } from "./project.ts";
import { withFiles } from "./project-files.ts";
import { HOSTS, type Row, readingRows } from "./rows.ts";
import { untilRemoved, untilRunning } from "./stack-tasks.ts";
import { FILE, type Sample, Stopwatch, type Typed } from "./stopwatch.ts";
import { repeat, type Turn } from "./turn.ts";

const KINDS: readonly ClusterKind[] = ["Weft", "Docker Swarm"];
const FULL = { sizes: [10, 100], rounds: 3 };
const QUICK = { sizes: [10], rounds: 1 };
/** A stack without tasks has this many times the services. */
const WIDTH = 3;
/** The stack of the commands for data has this share of the services. Each of them has a volume. */
const DATA_SHARE = 0.4;
/** A project with a directory of its own has this many times the files. The larger one reaches a deploy's limit. */
const FILES_FOR_A_SERVICE = 10;

const DEPLOY_TITLES = {
  first: "weft deploy, first",
  unchanged: "weft deploy, unchanged",
  changed: "weft deploy, one changed",
  rollback: "weft rollback",
  withoutTasks: "weft deploy, unchanged, no tasks",
} as const;

export interface CommandResult {
  readonly title: string;
  readonly size: string;
  readonly samples: Readonly<Record<ClusterKind, Sample[]>>;
}

export interface CommandsReport {
  readonly rounds: number;
  readonly results: readonly CommandResult[];
  /** The row of each round in which Docker Swarm's command has hung. */
  readonly hangs: readonly string[];
}

export async function benchCommands(
  options: Pick<Options, "isQuick" | "rows">,
  progress: Progress,
): Promise<CommandsReport> {
  const missing = composeUnavailable();
  if (missing !== undefined) throw new LabError(missing);
  const { sizes, rounds } = options.isQuick ? QUICK : FULL;
  const isSelected = (title: string) =>
    options.rows.length === 0 || options.rows.some((text) => title.includes(text));
  const results = new Map<string, CommandResult>();
  const hangs: string[] = [];
  for (const kind of KINDS) {
    progress.part(`Commands: a manager and a worker with ${kind}`);
    await using lab = await Lab.create({
      hosts: HOSTS,
      clients: 0,
      registry: { images: ["busybox"] },
    });
    const cluster = new Cluster(kind, lab.hosts);
    await cluster.form();
    const watch = new Stopwatch(lab, cluster);
    const type = async ({ title, size, weft, swarm }: Row) => {
      const typed = kind === "Weft" ? weft : swarm;
      if (typed === undefined) return;
      progress.step(`${title}: ${size}`);
      const sample = await watch.attempt(typed);
      if (sample === undefined) hangs.push(`${title}, ${size}`);
      if (sample === undefined || !isSelected(title)) return;
      const result = results.getOrInsert(`${title} ${size}`, {
        title,
        size,
        samples: { Weft: [], "Docker Swarm": [] },
      });
      result.samples[kind].push(sample);
    };
    const turn = { watch, rounds, isSelected, type };
    for (const services of sizes) await withTasks(turn, new Project(services));
    for (const services of sizes) await withoutTasks(turn, services * WIDTH);
    for (const services of kind === "Weft" ? sizes : []) {
      await withData(turn, services * DATA_SHARE);
      await withFiles(turn, services * FILES_FOR_A_SERVICE);
    }
    if (results.size === 0) throw new InvalidParameterError("--row selects no row of commands");
  }
  return { rounds, results: [...results.values()], hangs };
}

/** Follows a stack from its first deploy to its removal. */
async function withTasks(turn: Turn, project: Project): Promise<void> {
  const { watch, rounds, isSelected, type } = turn;
  const { cluster } = watch;
  const { stack, services } = project;
  const size = `${services} services`;
  const { first, unchanged, changed, rollback } = DEPLOY_TITLES;
  const removal = "docker stack rm";
  const titles = readingRows(project, "").map(({ title }) => title);
  if (![first, unchanged, changed, rollback, removal, ...titles].some(isSelected)) return;
  const running = (version: number) => ({ effect: () => untilRunning(cluster, project, version) });
  const deploy = (title: string, version: number, prints: Typed["prints"]): Row => {
    watch.write(project.file(version));
    const effect = title === unchanged ? {} : running(version);
    const weft = { ...weftDeploy(stack, prints), ...effect };
    return { title, size, weft, swarm: { ...stackDeploy(stack, services), ...effect } };
  };
  await type(deploy(first, 1, [services, / create$/]));
  await repeat(turn, deploy(unchanged, 1, [services, / unchanged$/]));
  const [task] = await cluster.tasks(`${stack}_${CHANGED}`);
  for (const row of readingRows(project, task?.containerID ?? "")) await repeat(turn, row);
  const oneChange = [1, new RegExp(`_${CHANGED} +change environment$`)] as const;
  for (let round = 0; round < rounds && [changed, rollback].some(isSelected); round++) {
    await type(deploy(changed, 2 + round, oneChange));
    const command = `docker service rollback --detach ${stack}_${CHANGED}`;
    await type({
      title: rollback,
      size,
      weft: { command: `weft rollback ${stack}`, prints: oneChange, ...running(1) },
      swarm: { command, prints: [1, new RegExp(CHANGED)], ...running(1) },
    });
  }
  const remove = { ...stackRemoval(stack, services), effect: () => untilRemoved(cluster) };
  await type({ title: removal, size, weft: remove, swarm: remove });
}

async function withoutTasks(turn: Turn, services: number): Promise<void> {
  const { watch, isSelected } = turn;
  const size = `${services} services`;
  const [own, docker] = [`own${services}`, `docker${services}`];
  watch.write(fileWithoutTasks(services));
  const rows = [
    {
      title: DEPLOY_TITLES.withoutTasks,
      stack: own,
      first: weftDeploy(own, [services, / create$/]),
      weft: weftDeploy(own, [services, / unchanged$/]),
    },
    {
      title: "docker stack deploy, unchanged, no tasks",
      stack: docker,
      first: stackDeploy(docker, services),
      weft: stackDeploy(docker, services),
    },
  ];
  for (const { title, stack, first, weft } of rows.filter((row) => isSelected(row.title))) {
    const swarm = stackDeploy(stack, services);
    await watch.measure(watch.cluster.kind === "Weft" ? first : swarm);
    await repeat(turn, { title, size, weft, swarm });
    await watch.measure(stackRemoval(stack, services));
  }
}

function weftDeploy(stack: string, prints: Typed["prints"]): Typed {
  return { command: `weft deploy -f ${FILE} --stack ${stack}`, prints };
}

/** Without --detach, the CLI would watch one service after the other, for 5 s each. */
function stackDeploy(stack: string, services: number): Typed {
  return {
    command: `docker stack deploy --detach -c ${FILE} ${stack}`,
    prints: [services, /^(Creating|Updating) service /],
  };
}

function stackRemoval(stack: string, services: number): Typed {
  return { command: `docker stack rm ${stack}`, prints: [services, /^Removing service /] };
}
