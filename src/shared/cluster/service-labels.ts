/**
 * Service labels that begin with `weft.` set what Docker's CLI and stack files have no option for. Unknown ones are
 * refused, because a misspelled label would have no effect.
 */

import { InvalidParameterError } from "../../base/errors.ts";
import { parseDuration } from "../../base/text/duration.ts";
import { PREFER_LABEL, STICKY_LABEL } from "./balance-labels.ts";
import { CANARY_LABEL } from "./canary.ts";
import { FLOATING_LABEL } from "./floating-label.ts";
import { HOST_LABEL, HTTP_LABELS, PATH_LABEL, PORT_LABEL, TLS_LABEL } from "./http-labels.ts";
import type { Labels } from "./objects.ts";
import { isPublishLabel, validatePublishLabels } from "./publish-labels.ts";
import {
  DEADLINE_LABEL,
  deadlineProblem,
  expressionProblem,
  OVERLAP_LABEL,
  OVERLAPS,
  SCHEDULE_DEFAULTS,
  SCHEDULE_LABEL,
  ZONE_LABEL,
  zoneProblem,
} from "./schedule.ts";
import { AFTER_LABEL, afterProblem } from "./start-order.ts";

const PREFIX = "weft.";

/** How long a stopping task's connections may continue, such as "30s". The default is the stop grace period. */
export const DRAIN_TIMEOUT_LABEL = "weft.drain.timeout";

/** How a stopping task treats idle connections: see `IdleRule`. */
export const DRAIN_IDLE_LABEL = "weft.drain.idle";

/**
 * - `http`: idle connections do not delay the stop signal, and clients of HTTP/1 are asked to close theirs.
 * - `answered`: the same, and a connection is reset when its client has had an answer for a second.
 * - `none`: each connection delays the signal until it is closed.
 */
export type IdleRule = "http" | "answered" | "none";
export const IDLE_RULES: readonly IdleRule[] = ["http", "answered", "none"];

/** How long a task's node must be away before the task is replaced elsewhere: a duration, or "never". */
export const FAILOVER_LABEL = "weft.failover.after";

/**
 * What a task does when the node with its local volumes cannot take it.
 * - `leave`: it starts on another node without its data, as without the label.
 * - `stay`: it stays pending until that node takes it or is removed.
 */
export const VOLUMES_LABEL = "weft.volumes";
const VOLUME_RULES = ["stay", "leave"];

/** Keeps a service from starting: see `Hold`. `weft import` makes services so, until they are to start. */
export const HOLD_LABEL = "weft.hold";

/**
 * - `true`: the service has no tasks.
 * - `prepared`: its tasks have an image and a container, and wait for the label's removal to start.
 * - `false`: the same as without the label.
 */
export type Hold = "true" | "prepared" | "false";
const HOLDS: readonly Hold[] = ["true", "prepared", "false"];

/**
 * - `auto`: tasks move by themselves after a node has joined or returned.
 * - `manual`: only `weft rebalance` moves them, as without the label.
 * - `never`: that command leaves them too.
 */
export const REBALANCE_LABEL = "weft.rebalance";
const REBALANCE_RULES = ["auto", "manual", "never"];

/** Which API a task reaches at /var/run/docker.sock: "cluster", the default, or "engine". */
export const DOCKER_SOCKET_LABEL = "weft.docker.socket";

interface ServiceLabel {
  /** `[.PORT]` marks a label that may end in a published port. */
  readonly name: string;
  readonly value: string;
  readonly example: string;
  readonly help: string;
  readonly default: string;
}

/** Every service label that Weft reads. docs/CONFIGURATION.md lists them. */
export const SERVICE_LABELS: readonly ServiceLabel[] = [
  {
    name: DRAIN_TIMEOUT_LABEL,
    value: "DURATION",
    example: "2m",
    help: "how long requests and transfers may delay a task's stop signal; 0 sends it at once",
    default: "the stop grace period",
  },
  {
    name: DRAIN_IDLE_LABEL,
    value: IDLE_RULES.join("|"),
    example: "answered",
    help: "idle connections of a stopping task: http does not wait for them, answered resets them a second after an answer, none waits until they are closed",
    default: "http",
  },
  {
    name: FAILOVER_LABEL,
    value: "DURATION|never",
    example: "5m",
    help: "how long a task's node must be away before the task is replaced on another node",
    default: "30s for jobs, one-shot services and tasks with a writable mount, else 0",
  },
  {
    name: VOLUMES_LABEL,
    value: VOLUME_RULES.join("|"),
    example: "stay",
    help: "if the node with a task's local volumes cannot take it: stay waits for that node, leave starts the task elsewhere without its data",
    default: "leave",
  },
  {
    name: CANARY_LABEL,
    value: "PERCENT",
    example: "5%",
    help: "an update starts one new task with this share of new connections, and waits for `weft promote`",
    default: "no canary",
  },
  {
    name: REBALANCE_LABEL,
    value: REBALANCE_RULES.join("|"),
    example: "auto",
    help: "when running tasks move to emptier nodes: auto five minutes after a node joins or returns, manual only with `weft rebalance`",
    default: "manual",
  },
  {
    name: "weft.publish.allow[.PORT]",
    value: "NETWORK,…",
    example: "192.168.99.0/24,fd00:1::/64",
    help: "client networks and addresses that may reach the service's published ports",
    default: "every client",
  },
  {
    name: "weft.publish.address[.PORT]",
    value: "NETWORK|INTERFACE,…",
    example: "eth1,10.0.0.0/8",
    help: "host addresses at which the published ports are answered; 0.0.0.0 is every address. Services with different addresses may publish the same port",
    default: "`--publish-default-address` of each node, else every address",
  },
  {
    name: FLOATING_LABEL,
    value: "ADDRESS[,ADDRESS]",
    example: "192.168.99.50",
    help: "a free IPv4 or IPv6 address of the nodes' LAN, or one of each, that one living node holds",
    default: "none",
  },
  {
    name: HOST_LABEL,
    value: "NAME,…",
    example: "shop.example.com,*.shop.example.com",
    help: "host names whose requests at ports 80 and 443 of every node go to the service",
    default: "none",
  },
  {
    name: PORT_LABEL,
    value: "PORT",
    example: "8000",
    help: "the port at which the tasks answer these requests, in plain HTTP",
    default: "the target port, if the service publishes only one",
  },
  {
    name: PATH_LABEL,
    value: "PATH",
    example: "/api",
    help: "the service gets only the requests for this path and those below it",
    default: "/",
  },
  {
    name: TLS_LABEL,
    value: "auto|off|SECRET",
    example: "off",
    help: "the certificate of the host names: auto orders one, off serves plain HTTP, a secret holds your own with its key",
    default: "auto",
  },
  {
    name: PREFER_LABEL,
    value: "node|KEY",
    example: "zone",
    help: "a node uses its own tasks, or those on nodes with its value of this node label, while one of them serves",
    default: "none",
  },
  {
    name: STICKY_LABEL,
    value: "client|none",
    example: "client",
    help: "a client's address reaches the same task through every node and port",
    default: "none",
  },
  {
    name: DOCKER_SOCKET_LABEL,
    value: "cluster|engine",
    example: "engine",
    help: "the API that tasks reach when /var/run/docker.sock is mounted: the cluster's, or their own Engine's",
    default: "cluster",
  },
  {
    name: AFTER_LABEL,
    value: "SERVICE,…",
    example: "db,migrate",
    help: "new tasks and updates wait until these services run and these jobs are complete",
    default: "none",
  },
  {
    name: SCHEDULE_LABEL,
    value: "CRON",
    example: "0 3 * * *",
    help: "the times at which a job runs: minute, hour, day, month and weekday",
    default: "at each create and update",
  },
  {
    name: ZONE_LABEL,
    value: "ZONE",
    example: "Europe/Berlin",
    help: "the time zone of the schedule",
    default: SCHEDULE_DEFAULTS.zone,
  },
  {
    name: OVERLAP_LABEL,
    value: OVERLAPS.join("|"),
    example: "replace",
    help: "if the previous run has not ended: skip leaves out the new one, allow runs both, replace stops the previous one",
    default: SCHEDULE_DEFAULTS.overlap,
  },
  {
    name: DEADLINE_LABEL,
    value: "DURATION",
    example: "10m",
    help: "how late a missed run may still begin",
    default: SCHEDULE_DEFAULTS.deadline,
  },
  {
    name: HOLD_LABEL,
    value: HOLDS.join("|"),
    example: "true",
    help: "true keeps the service without tasks, whatever its mode; prepared pulls its images and creates its containers, but starts none",
    default: "false",
  },
];

/** Throws an error for an invalid label with Weft's prefix. Other labels belong to the user. */
export function validateServiceLabels(labels: Labels): void {
  validatePublishLabels(labels);
  for (const [key, value] of Object.entries(labels)) {
    if (!key.startsWith(PREFIX) || isPublishLabel(key)) continue;
    // `httpLabelMistakes` checks these, so that a stored service with a wrong value stays updatable.
    if (HTTP_LABELS.includes(key)) continue;
    const problem = valueProblem(key, value);
    if (problem === undefined) continue;
    // Other spellings are not accepted, because nodes with an earlier version would ignore them.
    const meant = otherSpellings(value).find((other) => valueProblem(key, other) === undefined);
    const fix = meant === undefined ? "" : `. Did you mean '${meant}'?`;
    throw new InvalidParameterError(`label ${key}: "${value}" ${problem}${fix}`);
  }
}

/** Undefined for a valid value. Throws an error for an unknown key. */
function valueProblem(key: string, value: string): string | undefined {
  const noneOf = (choices: readonly string[]) =>
    choices.includes(value) ? undefined : `is none of ${choices.join(", ")}`;
  const noDuration = (examples: string) =>
    parseDuration(value) === undefined
      ? `is not a duration: expected for example ${examples}`
      : undefined;
  switch (key) {
    case AFTER_LABEL:
      return afterProblem(value);
    case SCHEDULE_LABEL:
      return expressionProblem(value);
    case ZONE_LABEL:
      return zoneProblem(value);
    case OVERLAP_LABEL:
      return noneOf(OVERLAPS);
    case DEADLINE_LABEL:
      return deadlineProblem(value);
    case CANARY_LABEL:
    case PREFER_LABEL:
    case STICKY_LABEL:
      // `serviceLabelMistakes` finds these, so that a stored service with a wrong value stays updatable.
      return undefined;
    case HOLD_LABEL:
      return noneOf(HOLDS);
    case VOLUMES_LABEL:
      return noneOf(VOLUME_RULES);
    case REBALANCE_LABEL:
      return noneOf(REBALANCE_RULES);
    case DOCKER_SOCKET_LABEL:
      return noneOf(["cluster", "engine"]);
    case DRAIN_IDLE_LABEL:
      return noneOf(IDLE_RULES);
    case DRAIN_TIMEOUT_LABEL:
      return noDuration("30s, 2m or 1m30s, or 0 to end connections at once");
    case FAILOVER_LABEL:
      if (value === "never") return undefined;
      return noDuration("30s or 5m, 0 to replace tasks at once, or never");
    default:
      throw new InvalidParameterError(
        `unknown label ${key}: the labels that begin with ${PREFIX} are ${SERVICE_LABELS.map(({ name }) => name).join(", ")}`,
      );
  }
}

/** The value without quotes, as a list with commas, in lower case without spaces, and a number as seconds. */
function otherSpellings(value: string): readonly string[] {
  const unquoted = value.replaceAll(/["']/g, "").trim();
  const plain = unquoted.toLowerCase().replaceAll(/\s/g, "");
  const spellings = [unquoted, unquoted.replaceAll(/[\s,;]+/g, ","), plain];
  return /^\d+$/.test(plain) ? [...spellings, `${plain}s`] : spellings;
}

function hasWeftLabels(labels: Labels): boolean {
  for (const key in labels) if (key.startsWith(PREFIX)) return true;
  return false;
}

/** A task's labels with the service's current labels for Weft, which also apply to running tasks. */
export function withServiceLabels(task: Labels, service: Labels): Labels {
  if (!hasWeftLabels(task) && !hasWeftLabels(service)) return task;
  const isForWeft = ([key]: readonly [string, string]) => key.startsWith(PREFIX);
  const own = Object.entries(task).filter((label) => !isForWeft(label));
  return Object.fromEntries([...own, ...Object.entries(service).filter(isForWeft)]);
}
