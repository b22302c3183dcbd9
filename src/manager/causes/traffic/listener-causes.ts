/** Published ports that lead to a port on which the task's program does not listen. */

import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import type { RouteTarget } from "../../../shared/cluster/objects/service.ts";
import type {
  Listener,
  Listening,
  PortConfig,
  PortRange,
  Task,
} from "../../../shared/cluster/objects.ts";
import { rangeText } from "../../../shared/cluster/ports/port-ranges.ts";
import { keyIn } from "../../../shared/cluster/routes/http-labels.ts";
import { targetsIn } from "../../../shared/cluster/routes/route-targets.ts";
import { type Cause, cause } from "../cause.ts";
import { type Advice, advice, update } from "../commands.ts";
import { concerning, merged } from "../subject.ts";
import { someOf } from "../words.ts";
import { portKey } from "./port-causes.ts";

const LOOPBACK = /^(?:127\.|::1$)/;
const ON_DEMAND =
  "That is normal if the program opens ports on demand, as FTP and TURN do. Otherwise, make it listen there.";

/** The causes for ports without a listener. It needs only the tasks, so a node can ask without a manager. */
export function listenerCauses(all: readonly Task[]): readonly Cause[] {
  return Array.from(Map.groupBy(all, (task) => listenerProblem(task))).flatMap(
    ([problem, tasks]) => {
      const [task] = tasks;
      const listening = task && listeningOf(task);
      if (problem === undefined || task === undefined || listening === undefined) return [];
      const ports = (task.endpoint?.ports ?? []).filter(({ protocol, targetPort }) =>
        listening.unserved.some((range) => includes(range, protocol, targetPort)),
      );
      const isSpare = tasks.every(hasOnlySparePorts);
      return cause({
        kind: "no-listener",
        severity:
          listening.served.length === 0 || servesNoRoute(task, listening) ? "failing" : "warning",
        ...(isSpare ? { harm: "none" } : {}),
        problem,
        ...(isSpare && mayOpenOnDemand(listening)
          ? { fix: ON_DEMAND }
          : (routeFixOf(listening, task) ?? fixOf(listening, ports, task.serviceAnnotations.name))),
        ports: ports.filter(({ publishedPort }) => publishedPort !== undefined).map(portKey),
        ...concerning(tasks),
      });
    },
  );
}

/**
 * Whether the idle ports may be intended, as FTP's passive ports or an unused 443. That needs a served port beside them.
 * A port is no spare one if a route or an update needs it, or if the program has it at another address.
 */
function hasOnlySparePorts(task: Task): boolean {
  const listening = listeningOf(task);
  if (listening === undefined || listening.served.length === 0) return false;
  const isRouted = unservedRoutes(task, listening).length > 0;
  return task.status.state === "running" && !isRouted && hiddenListeners(listening).length === 0;
}

/**
 * Whether the program may open its idle ports later. A single idle port beside an unpublished listener is more likely a
 * wrong target port.
 */
function mayOpenOnDemand(listening: Listening): boolean {
  return (
    reachable(listening).length === 0 || listening.unserved.some(({ first, last }) => first < last)
  );
}

function unservedRoutes({ endpoint }: Task, { unserved }: Listening): readonly RouteTarget[] {
  return targetsIn(endpoint).filter(({ port }) =>
    unserved.some((range) => includes(range, "tcp", port)),
  );
}

/** Whether the service has host names, and every request for them fails. */
function servesNoRoute(task: Task, listening: Listening): boolean {
  const { length } = unservedRoutes(task, listening);
  return length > 0 && length === targetsIn(task.endpoint).length;
}

/**
 * The remarks on ports at which the program listens with the other protocol only. Some tools publish each port for both
 * TCP and UDP.
 */
export function unusedProtocols(tasks: readonly Task[]): readonly Cause[] {
  return merged(tasks, ({ status }) => {
    const listening = status.findings?.listening;
    const unused = listening?.unserved.filter((range) => isUnusedProtocol(range, listening)) ?? [];
    if (unused.length === 0) return undefined;
    const problem = `nothing listens on ${someOf(unused.map(rangeText))}; the task uses the port's other protocol`;
    return { kind: "no-listener", severity: "warning", problem, fix: "", harm: "none" };
  });
}

function listeningOf({ status }: Task): Listening | undefined {
  const listening = status.findings?.listening;
  return (
    listening && {
      ...listening,
      unserved: listening.unserved.filter((range) => !isUnusedProtocol(range, listening)),
    }
  );
}

function isUnusedProtocol(range: PortRange, { served, instead }: Listening): boolean {
  const isHidden = instead.some(({ protocol, port }) => includes(range, protocol, port));
  return !isHidden && served.some(({ first, last }) => first <= range.first && range.last <= last);
}

/**
 * Names the target ports without a listener. Undefined if the task listens on all its target ports, or if its node does
 * not report that.
 */
export function listenerProblem(task: Task, listening = listeningOf(task)): string | undefined {
  if (listening === undefined || listening.unserved.length === 0) return undefined;
  const hidden = hiddenListeners(listening);
  if (hidden.length > 0) {
    const addresses = hidden.map(({ onlyAt = "" }) => onlyAt);
    // Each replica has another address in a network, and they should have one cause.
    const where = addresses.map((at) =>
      LOOPBACK.test(at) || at === "::" ? at : "another network",
    );
    return `the task listens only on ${someOf(where)} for ${someOf(hidden.map(listenerText))}`;
  }
  const missing = `nothing listens on ${someOf(listening.unserved.map(rangeText))}`;
  // A route may use the target of a published port too.
  const served = unservedRoutes(task, listening).length > 0 ? listening.served : [];
  const others = [...served.map(rangeText), ...reachable(listening).map(listenerText)];
  return others.length === 0 ? missing : `${missing}; the task listens on ${someOf(others)}`;
}

/** The fix for a route whose label names the wrong port. Undefined in any other case. */
function routeFixOf(listening: Listening, task: Task): Advice | undefined {
  const ports = task.endpoint?.ports ?? [];
  const unserved = unservedRoutes(task, listening).find(({ port }) =>
    ports.every(({ targetPort }) => targetPort !== port),
  );
  if (unserved === undefined || hiddenListeners(listening).length > 0) return undefined;
  const key = keyIn(unserved, LABELS.httpPort);
  const general = `Name the port on which the program listens in the label ${key}.`;
  // Users often write the published port in place of its target.
  const published = ports.find(
    ({ protocol, publishedPort, targetPort }) =>
      protocol === "tcp" &&
      publishedPort === unserved.port &&
      listening.served.some((range) => includes(range, protocol, targetPort)),
  );
  const [only, ...more] = published
    ? [published.targetPort]
    : reachable(listening).flatMap(({ protocol, port }) => (protocol === "tcp" ? port : []));
  if (only === undefined)
    return { fix: `${general} If the program only starts slowly, give it a health check.` };
  if (more.length > 0) return { fix: general };
  return advice`${general} Run ${update(task.serviceAnnotations, "--label-add", `${key}=${only}`)}.`;
}

function fixOf(listening: Listening, ports: readonly PortConfig[], name: string): Advice {
  if (hiddenListeners(listening).length > 0) {
    return {
      fix: "Make the program listen on 0.0.0.0. Clients of a published port cannot reach another address of the task.",
    };
  }
  const others = reachable(listening);
  if (others.length === 0) {
    return {
      fix: "Make the program listen on that port, or stop publishing it. If the program only starts slowly, give it a health check.",
    };
  }
  const general = "Publish the port on which the program listens: -p takes PUBLISHED:TARGET.";
  const [port, ...more] = ports;
  const meant = port && more.length === 0 ? meantPort(port, others) : undefined;
  if (port === undefined || meant === undefined) return { fix: general };
  return advice`${general} Run ${update({ name }, "--publish-rm", `${port.targetPort}/${port.protocol}`, "--publish-add", meant)}.`;
}

/** The value of `-p` that the user has probably meant. */
function meantPort(port: PortConfig, others: readonly Listener[]): string | undefined {
  const { publishMode, publishedPort, targetPort, protocol } = port;
  if (publishMode !== "ingress") return undefined;
  const byOtherProtocol = others.find((other) => other.port === targetPort);
  if (byOtherProtocol !== undefined) return `${publishedPort}:${listenerText(byOtherProtocol)}`;
  const alike = new Set(others.filter((other) => other.protocol === protocol).map((it) => it.port));
  const isSwapped = publishedPort !== undefined && alike.has(publishedPort);
  if (isSwapped) return `${targetPort}:${publishedPort}/${protocol}`;
  return alike.size === 1 ? `${publishedPort}:${[...alike].join()}/${protocol}` : undefined;
}

/** Sockets with the right port at an address that clients do not reach. */
function hiddenListeners({ instead, unserved }: Listening): readonly Listener[] {
  return instead.filter(
    ({ protocol, port, onlyAt }) =>
      onlyAt !== undefined && unserved.some((range) => includes(range, protocol, port)),
  );
}

function reachable({ instead }: Listening): readonly Listener[] {
  return instead.filter(({ onlyAt }) => onlyAt === undefined);
}

function includes(range: PortRange, protocol: string, port: number): boolean {
  return range.protocol === protocol && range.first <= port && port <= range.last;
}

function listenerText({ protocol, port }: Listener): string {
  return `${port}/${protocol}`;
}
