/**
 * Every label that users give Weft. Labels set what Docker's CLI and stack files have no option for. Code reads a
 * setting as `LABELS.hold.of(labels)`, and docs/reference/configuration.md is generated from this table.
 */

import { PORT_MAX } from "../../../base/net/host-port.ts";
import { parseHostAddresses, parseNetworks } from "./address-values.ts";
import { parsePreference, parseStickiness } from "./balance-values.ts";
import {
  duration,
  FOR_EVER,
  oneOf,
  parseServiceNames,
  parseShare,
  parseWait,
} from "./basic-values.ts";
import {
  option,
  parseBoolean,
  parseDevice,
  parseGPURequest,
  parseNamespace,
  parseSecurityOpts,
  parseSize,
  valuesOf,
} from "./container-values.ts";
import { parseFloatingAddresses } from "./floating-values.ts";
import { parseHosts, parsePath, parsePort, parseTLS } from "./http-values.ts";
import { type Label, label, type Place } from "./label.ts";
import {
  parseAuth,
  parseDefaultPorts,
  parseHeaderValue,
  parseHSTS,
  parseRedirect,
  parseSwitch,
} from "./route-option-values.ts";
import { parseCores, parseReplicas } from "./scale-values.ts";
import { parseExpression, parseZone } from "./schedule-values.ts";

/**
 * The prefix of Weft's labels. Unknown ones with it are refused on services and containers, because they would have no
 * effect.
 */
export const PREFIX = "weft.";
export const CONTAINER_PREFIX = "weft.container.";
export const HTTP_PREFIX = "weft.http.";

const NONE: readonly string[] = [];
/** The limit of a port whose label is wrong. It closes the port to other hosts. */
const HOST_ONLY = ["127.0.0.1"];
/** The shortest deadline of a run. A shorter deadline would lose runs to an ordinary change of the leader. */
const DEADLINE_MS_MIN = 10_000;

/** The table of labels. Durations are in milliseconds, and sizes in bytes. */
export const LABELS = {
  drainTimeout: label({
    name: "weft.drain.timeout",
    place: "service",
    parse: duration("30s, 2m or 1m30s, or 0 to end connections at once"),
    default: undefined,
    defaultText: "the stop grace period, but at most 10 s for streams",
    syntax: "DURATION",
    example: "2m",
    help: "how long requests and transfers may delay a task's stop signal; 0 sends it at once",
  }),
  drainIdle: label({
    name: "weft.drain.idle",
    place: "service",
    ...oneOf("http", "answered", "none"),
    default: "http",
    example: "answered",
    help: "idle connections of a stopping task: http does not wait for them, answered resets them a second after an answer, none waits until they are closed",
  }),
  failover: label({
    name: "weft.failover.after",
    place: "service",
    parse: parseWait,
    default: undefined,
    defaultText:
      "three heartbeat periods, so 15s. 30s for jobs and tasks that write to their node. 10m for local data after an orderly shutdown. Under the volume policy stay, a task with local data waits for ever",
    ifWrong: FOR_EVER,
    syntax: "DURATION|never",
    example: "5m",
    help: "how long a task's node must be away before the task is replaced on another node",
  }),
  volumes: label({
    name: "weft.volumes",
    place: "service",
    ...oneOf("stay", "leave"),
    default: undefined,
    defaultText: "the cluster's `weft volume policy`, else stay",
    example: "stay",
    help: "if the node with a task's local volumes cannot take it: stay waits for that node, leave starts the task elsewhere without its data",
  }),
  snapshot: label({
    name: "weft.snapshot",
    place: "service",
    ...oneOf("pause", "live", "off"),
    default: undefined,
    defaultText: "a pause of at most 10 s",
    example: "live",
    help: "how `weft snapshot` copies its volumes: pause accepts a pause of any length, live copies without one, off leaves them out",
  }),
  sharesVolumes: label({
    name: "weft.volumes.shared",
    place: "service",
    ...oneOf("true", "false"),
    default: "false",
    example: "true",
    help: "true lets another service run the same program on this one's volumes, as a web server and its worker do. Two writers damage a database",
  }),
  canary: label({
    name: "weft.update.canary",
    place: "service",
    parse: parseShare,
    default: undefined,
    defaultText: "no canary",
    syntax: "PERCENT",
    example: "5%",
    help: "an update starts one new task with this share of new connections, and waits for `weft promote`",
  }),
  rebalance: label({
    name: "weft.rebalance",
    place: "service",
    ...oneOf("auto", "manual", "never"),
    default: "manual",
    example: "auto",
    help: "when running tasks move to emptier nodes: auto five minutes after a node joins or returns, manual only with `weft rebalance`",
  }),
  scaleKeep: label({
    name: "weft.scale.keep",
    place: "service",
    parse: parseBoolean,
    default: false,
    defaultText: "false",
    syntax: "true|false",
    example: "true",
    help: "deploys and rollbacks keep the present number of replicas",
  }),
  scaleMin: label({
    name: "weft.scale.min",
    place: "service",
    needs: "weft.scale.max",
    parse: parseReplicas,
    default: 1,
    defaultText: "1",
    syntax: "COUNT",
    example: "2",
    help: "the fewest replicas of a service that follows its load",
  }),
  scaleMax: label({
    name: "weft.scale.max",
    place: "service",
    needs: "weft.scale.cpu",
    parse: parseReplicas,
    default: undefined,
    syntax: "COUNT",
    example: "10",
    help: "the most replicas of a service that follows its load",
  }),
  scaleCPU: label({
    name: "weft.scale.cpu",
    place: "service",
    needs: "weft.scale.max",
    parse: parseCores,
    default: undefined,
    syntax: "CORES",
    example: "0.5",
    help: "the service grows and shrinks so that each task uses about this many cores",
  }),
  publishAllow: label({
    name: "weft.publish.allow",
    place: "service",
    perPort: true,
    parse: parseNetworks,
    default: undefined,
    defaultText: "every client",
    restricts: true,
    ifWrong: HOST_ONLY,
    syntax: "NETWORK,…",
    example: "192.168.99.0/24,fd00:1::/64",
    help: "client networks and addresses that may reach the service's published ports",
  }),
  publishAddress: label({
    name: "weft.publish.address",
    place: "service",
    perPort: true,
    parse: parseHostAddresses,
    default: undefined,
    defaultText: "`--publish-default-address` of each node, else every address",
    restricts: true,
    ifWrong: HOST_ONLY,
    syntax: "NETWORK|INTERFACE,…",
    example: "eth1,10.0.0.0/8",
    help: "host addresses at which the published ports are answered; 0.0.0.0 is every address. Services with different addresses may publish the same port",
  }),
  floating: label({
    name: "weft.publish.floating",
    place: "service",
    parse: parseFloatingAddresses,
    default: NONE,
    syntax: "ADDRESS[,ADDRESS]",
    example: "192.168.99.50",
    help: "a free IPv4 or IPv6 address of the nodes' LAN, or one of each, that one living node holds",
  }),
  httpHost: label({
    name: "weft.http.host",
    place: "service",
    perRoute: true,
    parse: parseHosts,
    default: undefined,
    syntax: "NAME,…",
    example: "shop.example.com,*.shop.example.com",
    help: "host names whose requests at ports 80 and 443 of every node go to the service",
  }),
  httpPort: label({
    name: "weft.http.port",
    place: "service",
    perRoute: true,
    parse: parsePort,
    default: undefined,
    defaultText: "the target port, if the service publishes only one",
    syntax: "PORT",
    example: "8000",
    help: "the port at which the tasks answer these requests",
  }),
  httpPath: label({
    name: "weft.http.path",
    place: "service",
    perRoute: true,
    parse: parsePath,
    default: "",
    defaultText: "/",
    syntax: "PATH",
    example: "/api",
    help: "the service gets only the requests for this path and those below it",
  }),
  httpTLS: label({
    name: "weft.http.tls",
    place: "service",
    perRoute: true,
    parse: parseTLS,
    default: "auto",
    syntax: "auto|off|SECRET",
    example: "off",
    help: "the certificate of the host names: auto orders one, off serves plain HTTP, a secret holds your own with its key",
  }),
  httpScheme: label({
    name: "weft.http.scheme",
    place: "service",
    perRoute: true,
    ...oneOf("http", "https"),
    default: "http",
    example: "https",
    help: "the protocol at the tasks' port; their certificate is not verified",
  }),
  httpRedirect: label({
    name: "weft.http.redirect",
    place: "service",
    perRoute: true,
    parse: parseRedirect,
    default: undefined,
    syntax: "NAME|URL",
    example: "example.com",
    help: "the proxy redirects each request there, with its path and query",
  }),
  httpStrip: label({
    name: "weft.http.strip",
    place: "service",
    perRoute: true,
    parse: parseSwitch,
    default: false,
    defaultText: "false",
    syntax: "true|false",
    example: "true",
    help: "the proxy removes the route's path from each request",
  }),
  httpAuth: label({
    name: "weft.http.auth",
    place: "service",
    perRoute: true,
    parse: parseAuth,
    default: undefined,
    restricts: true,
    syntax: "SECRET|off",
    example: "users",
    help: "clients need a name and a password from this secret, which htpasswd has written; each further route to the tasks then needs its own value",
  }),
  httpRequestHeader: label({
    name: "weft.http.request-header",
    place: "service",
    perRoute: true,
    perHeader: true,
    parse: parseHeaderValue,
    default: undefined,
    syntax: "TEXT|-",
    example: "production",
    help: "sets this header in each request; - or an empty value removes it",
  }),
  httpResponseHeader: label({
    name: "weft.http.response-header",
    place: "service",
    perRoute: true,
    perHeader: true,
    parse: parseHeaderValue,
    default: undefined,
    syntax: "TEXT|-",
    example: "DENY",
    help: "sets this header in each response of a task; - removes it",
  }),
  httpHSTS: label({
    name: "weft.http.hsts",
    place: "service",
    perRoute: true,
    parse: parseHSTS,
    default: "",
    defaultText: "false",
    syntax: "true|AGE[,includeSubDomains][,preload]",
    example: "365d,includeSubDomains",
    help: "browsers use only HTTPS for the names during this time",
  }),
  httpCompress: label({
    name: "weft.http.compress",
    place: "service",
    perRoute: true,
    parse: parseSwitch,
    default: false,
    defaultText: "false",
    syntax: "true|false",
    example: "true",
    help: "the proxy compresses text responses with gzip. That weakens their ETags, and HAProxy 2.6 delays streams",
  }),
  httpDefault: label({
    name: "weft.http.default",
    place: "service",
    parse: parseDefaultPorts,
    default: undefined,
    syntax: "HTTP-PORT[,HTTPS-PORT]",
    example: "80,443",
    help: "these ports of the tasks get all requests and TLS connections without a route, with the PROXY protocol",
  }),
  prefer: label({
    name: "weft.balance.prefer",
    place: "service",
    parse: parsePreference,
    default: undefined,
    syntax: "node|KEY",
    example: "zone",
    help: "a node uses its own tasks, or those on nodes with its value of this node label, while one of them serves",
  }),
  sticky: label({
    name: "weft.balance.sticky",
    place: "service",
    parse: parseStickiness,
    default: "none",
    syntax: "client|none",
    example: "client",
    help: "a client's address reaches the same task through every node and port",
  }),
  dockerSocket: label({
    name: "weft.docker.socket",
    place: "service",
    ...oneOf("cluster", "engine"),
    default: "cluster",
    example: "engine",
    help: "the API that tasks reach when /var/run/docker.sock is mounted: the cluster's, or their own Engine's",
  }),
  after: label({
    name: "weft.after",
    place: "service",
    parse: parseServiceNames,
    default: NONE,
    syntax: "SERVICE,…",
    example: "db,migrate",
    help: "new tasks and updates wait until these services run and these jobs are complete",
  }),
  schedule: label({
    name: "weft.schedule",
    place: "service",
    parse: parseExpression,
    default: undefined,
    defaultText: "at each create and update",
    syntax: "CRON",
    example: "0 3 * * *",
    help: "the times at which a job runs: minute, hour, day, month and weekday",
  }),
  scheduleZone: label({
    name: "weft.schedule.zone",
    place: "service",
    needs: "weft.schedule",
    parse: parseZone,
    default: "UTC",
    syntax: "ZONE",
    example: "Europe/Berlin",
    help: "the time zone of the schedule",
  }),
  scheduleOverlap: label({
    name: "weft.schedule.overlap",
    place: "service",
    needs: "weft.schedule",
    ...oneOf("skip", "allow", "replace"),
    default: "skip",
    example: "replace",
    help: "if the previous run has not ended: skip leaves out the new one, allow runs both, replace stops the previous one",
  }),
  scheduleDeadline: label({
    name: "weft.schedule.deadline",
    place: "service",
    needs: "weft.schedule",
    parse: duration("30s, 10m or 24h", DEADLINE_MS_MIN),
    default: 3_600_000,
    defaultText: "1h",
    syntax: "DURATION",
    example: "10m",
    help: "how late a missed run may still begin",
  }),
  hold: label({
    name: "weft.hold",
    place: "service",
    ...oneOf("true", "prepared", "false"),
    default: "false",
    example: "true",
    help: "true keeps the service without tasks, whatever its mode, which deletes their logs; prepared pulls its images and creates its containers, but starts none",
  }),
  devices: label({
    name: "weft.container.devices",
    place: "container",
    parse: option((text) => valuesOf(text).map(parseDevice)),
    default: undefined,
    syntax: "HOST[:CONTAINER][:rwm]|CDI-NAME …",
    example: "/dev/dri /dev/ttyUSB0:/dev/modem:rw",
    help: "devices of the host; tasks run only on nodes that have them",
  }),
  gpus: label({
    name: "weft.container.gpus",
    place: "container",
    parse: option((text) => valuesOf(text).map(parseGPURequest)),
    default: undefined,
    syntax: "all|COUNT|KEY=VALUE,… …",
    example: "all",
    help: "GPUs of the host",
  }),
  privileged: label({
    name: "weft.container.privileged",
    place: "container",
    parse: option((text) => parseBoolean(text) || undefined),
    default: undefined,
    syntax: "true|false",
    example: "true",
    help: "all capabilities and devices, without seccomp and AppArmor",
  }),
  securityOpt: label({
    name: "weft.container.security-opt",
    place: "container",
    parse: option(parseSecurityOpts),
    default: undefined,
    syntax: "OPTION …",
    example: "no-new-privileges apparmor=unconfined",
    help: "settings of seccomp, AppArmor and SELinux",
  }),
  shmSize: label({
    name: "weft.container.shm-size",
    place: "container",
    parse: option((text) => parseSize(text) || undefined),
    default: undefined,
    syntax: "SIZE",
    example: "256m",
    help: "size of /dev/shm",
  }),
  ipc: label({
    name: "weft.container.ipc",
    place: "container",
    parse: option((text) => parseNamespace(text, ["none", "private", "shareable", "host"])),
    default: undefined,
    syntax: "none|private|shareable|host|container:NAME",
    example: "host",
    help: "the IPC namespace",
  }),
  pid: label({
    name: "weft.container.pid",
    place: "container",
    parse: option((text) => parseNamespace(text, ["host"])),
    default: undefined,
    syntax: "host|container:NAME",
    example: "host",
    help: "the PID namespace",
  }),
} as const;

export type Setting<Name extends keyof typeof LABELS> = ReturnType<(typeof LABELS)[Name]["of"]>;

const ALL: readonly Label[] = Object.values(LABELS);
const BY_NAME = new Map(ALL.map((one) => [one.name, one]));

export function labelsOn(place: Place): readonly Label[] {
  return ALL.filter((one) => one.place === place);
}

/** The label with exactly this key. */
export function labelAt(key: string): Label | undefined {
  return BY_NAME.get(key) ?? portLabelAt(key)?.label ?? routeLabelAt(key)?.label;
}

/** The label and the published port of a key such as `weft.publish.allow.8080`. */
export function portLabelAt(
  key: string,
): { readonly label: Label; readonly port: number } | undefined {
  const [, name = "", port] = /^(weft\..*)\.([1-9]\d{0,4})$/.exec(key) ?? [];
  const found = BY_NAME.get(name);
  return found?.perPort && Number(port) <= PORT_MAX
    ? { label: found, port: Number(port) }
    : undefined;
}

export interface RouteLabel {
  readonly key: string;
  readonly label: Label;
  /** The route's name. Empty for the service's main route. */
  readonly route: string;
  readonly header: string;
}

/** The parts of a key such as `weft.http.admin.response-header.Server`. */
export function routeLabelAt(key: string): RouteLabel | undefined {
  if (!key.startsWith(HTTP_PREFIX)) return undefined;
  const words = key.slice(HTTP_PREFIX.length).split(".");
  const isMain = words.length === 1 || BY_NAME.get(HTTP_PREFIX + words[0])?.perHeader === true;
  const [route = "", word = "", ...rest] = isMain ? ["", ...words] : words;
  const found = BY_NAME.get(HTTP_PREFIX + word);
  if (!found?.perRoute || (rest.length > 0 && !found.perHeader)) return undefined;
  if (!isMain && !/^[\w-]{1,63}$/.test(route)) return undefined;
  return { key, label: found, route, header: rest.join(".") };
}

/** The label's key for the route with this name. */
export function routeKey({ name }: Label, route = ""): string {
  return route === "" ? name : `${HTTP_PREFIX}${route}.${name.slice(HTTP_PREFIX.length)}`;
}

/** The syntax of the label's key, as `weft.publish.allow[.PORT]`. */
export function keySyntaxOf({ name, perPort, perRoute, perHeader }: Label): string {
  const key = perRoute ? name.replace(HTTP_PREFIX, `${HTTP_PREFIX}[ROUTE.]`) : name;
  return `${key}${perPort ? "[.PORT]" : ""}${perHeader ? ".HEADER" : ""}`;
}
