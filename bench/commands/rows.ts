/** The commands of daily work that change nothing, each with the result that it has to print. Pure. */
import { CHANGED, IMAGE, LINE, LINES, type Project } from "./project.ts";
import type { Typed } from "./stopwatch.ts";

export const HOSTS = 2;
const TAIL = 10;

export interface Row {
  readonly title: string;
  /** As "10 services". */
  readonly size: string;
  readonly weft: Typed;
  /** Absent if Docker Swarm has no such command. */
  readonly swarm?: Typed;
}

/** `container` is the ID of the changed service's. Swarm reaches only a container on the same host. */
export function readingRows(project: Project, container: string): readonly Row[] {
  const { stack, services, replicas, tasks, volumes } = project;
  const size = `${services} services`;
  const typed = (command: string, count: number, line: RegExp): Typed => ({
    command,
    prints: [count, line],
  });
  const docker = (title: string, words: string, count: number, line: RegExp): Row => {
    const both = typed(`${title} ${words}`, count, line);
    return { title, size, weft: both, swarm: both };
  };
  const logs = (command: string, lines: number) => typed(command, lines, new RegExp(` ${LINE}$`));
  const lines = (count: number) => `${(count * LINES).toLocaleString("en-US")} lines`;
  const serviceLogs = logs(`docker service logs ${stack}_web`, replicas * LINES);
  const swarmLogs = { ...serviceLogs, mayHang: true } as const;
  const complete = / (\d+)\/\1 /;
  const running = /^shop\d+_.* running/;
  const gate = (words: string) => `env SSH_ORIGINAL_COMMAND='${words}' weft gate deploy ${stack}`;
  const volume = new RegExp(`\\b${stack}_data-\\d`);
  return [
    { title: "weft releases", size, weft: typed(`weft releases ${stack}`, 1, /\bgood\b/) },
    {
      title: "weft releases STACK NUMBER",
      size,
      weft: typed(`weft releases ${stack} 1`, services, / create$/),
    },
    { title: "weft why", size, weft: typed(`weft why ${stack}`, services, running) },
    { title: "weft gate, why", size, weft: typed(gate("why"), services, running) },
    {
      title: "weft gate, deploy, unchanged",
      size,
      weft: typed(gate(`deploy ${IMAGE}`), services, / unchanged$/),
    },
    { title: "weft stats STACK", size, weft: typed(`weft stats ${stack}`, tasks, /^shop\d+_.*%/) },
    {
      title: "weft nodes",
      size,
      weft: typed("weft nodes", HOSTS, /ready/i),
      swarm: typed("docker node ls", HOSTS, /Ready/),
    },
    { title: "weft volume ls", size, weft: typed("weft volume ls", volumes, volume) },
    {
      title: "weft logs SERVICE",
      size: lines(replicas),
      weft: logs(`weft logs ${stack}_web`, replicas * LINES),
      swarm: swarmLogs,
    },
    {
      title: "weft logs STACK",
      size: lines(tasks),
      weft: logs(`weft logs ${stack}`, tasks * LINES),
    },
    {
      title: `weft logs STACK -n ${TAIL}`,
      size,
      weft: logs(`weft logs ${stack} -n ${TAIL}`, tasks * TAIL),
    },
    {
      title: "the page's data",
      size,
      weft: typed(
        `curl -sSf --unix-socket /run/weft.sock http://weft/weft/overview | grep -o '"Name":"${stack}_[^"]*"' | sort -u`,
        services,
        /./,
      ),
    },
    { title: "docker service logs", size: lines(replicas), weft: serviceLogs, swarm: swarmLogs },
    docker("docker service ls", "", services, complete),
    docker("docker service ps", `${stack}_web`, replicas, /Running +Running/),
    docker("docker stack ls", "", 1, new RegExp(`^${stack} +${services}\\b`)),
    docker("docker stack services", stack, services, complete),
    docker("docker stack ps", stack, tasks, /Running +Running/),
    docker("docker exec", `${container} env`, 1, /^VERSION=1$/),
    {
      title: "weft run",
      size,
      weft: typed(`weft run ${stack}_${CHANGED} env`, 1, /^VERSION=1$/),
    },
  ];
}
