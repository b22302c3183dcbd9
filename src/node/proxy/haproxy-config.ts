/**
 * HAProxy's configuration. It has no name or path of a user. Those are in maps, which change at run time, as servers
 * and certificates do. Backends cannot be added at run time, so there is a stock of them, and each service has an index.
 */
import { join } from "node:path";
import { ROUTE_AWAITED_MS_MAX } from "../../shared/mesh/stop-limits.ts";
import { pathReadings, UNUSUAL_PATH } from "./path-readings.ts";
import { LATENCY_BOUNDS_MS, type ProxyPorts } from "./proxy.ts";

/** In the order in which new entries are added: no entry refers to one of a later map. */
export const MAPS = [
  /** The host's networks at which connections are accepted. */
  "addresses",
  /** `networkKeys` of the host's addresses at which a service is answered. */
  "bound",
  /** `networkKeys` of a service's allowed clients. */
  "allowed",
  /** `h12/s3` → `COOKIE|PATH` */
  "cookies",
  /** `COOKIE/h12` → `s3` */
  "slots",
  /** `12` → `SERVICE_ID|FLAGS` */
  "services",
  /** `shop.example.com/api/` → `12`, or `12|redirect`. The longest prefix wins. */
  "routes",
  /** See `nestedRoutes`. */
  "nested",
  /** `shop.example.com` → the ACME account's thumbprint */
  "challenges",
] as const;
export type MapName = (typeof MAPS)[number];

/** A service's flags. They spare other services the look-ups. */
export const FLAGS = { allow: "a", bound: "b", paths: "p", sticky: "s", waiting: "w" } as const;

/** Each service has a backend for HTTP/1.1, and one for gRPC. The index follows the letter. */
export const BACKEND_KINDS = ["h", "g"] as const;
/** A key of the table `latencies` is the service's index times this, plus the bucket. */
export const LATENCY_KEY_FACTOR = 100;
/** Limits a request's headers, and a command with a certificate. */
export const BUFFER_BYTES = 32_768;
/** After this time a request that waits for a task gets 503. A working daemon ends the wait earlier. */
const TASK_WAIT_MS = ROUTE_AWAITED_MS_MAX + 15_000;
const TASK_POLL_MS = 50;

/** A name or an IP address, with a port. Programs disagree about the host in any other text, such as `a:1@b`. */
const AUTHORITY = "([-_a-z0-9]+([.][-_a-z0-9]+)*[.]?|[[][0-9a-f:.]+[]])(:[0-9]*)?";
/** Frameworks take the client, the host or the path from these. CGI and its relatives read "_" and "." as "-". */
const PROXY_HEADERS = [
  ...["forwarded", "proxy", "x-forwarded.*", "x-real-ip", "x-host", "x-http-host-override"],
  ...["x-original-(ur[il]|host|forwarded.*)", "x-rewrite-ur[il]", "x-envoy-original-.*"],
  ...["x-replaced-path", "(x-)?script-name", "path-info", "unencoded-url"],
].map((name) => name.replaceAll("-", "[-_.]"));

/** The sockets of a process. */
export interface Sockets {
  readonly ports: ProxyPorts;
  readonly hasIPv6: boolean;
  /** The address from which it connects to tasks. */
  readonly source: string | undefined;
}

export interface ServerLine {
  readonly address: string;
  readonly port: number;
  readonly weight: number;
}

/** The number of services that a new process has backends for. Each takes 21 kB. */
export function capacityFor(services: number): number {
  return services < 256 ? 256 : (Math.floor(services / 2_048) + 1) * 2_048;
}

export function mapFile(directory: string, name: MapName | "latencies"): string {
  return join(directory, `${name}.map`);
}

export function certificateList(directory: string): string {
  return join(directory, "certificates.list");
}

/** What follows `server NAME` in the configuration and in `add server`. */
export function serverArguments(backend: string, { address, port, weight }: ServerLine): string {
  // Idle connections end before the usual servers close them, which could meet a request.
  const pool = "pool-purge-delay 1s";
  return `${address}:${port} weight ${weight} ${pool}${backend.startsWith("g") ? " proto h2" : ""}`;
}

/** The files that depend on no route, by path. */
export function fixedFiles(directory: string, sockets: Sockets): ReadonlyMap<string, string> {
  const buckets = [...LATENCY_BOUNDS_MS, ""].map((bound, at) => {
    const from = at === 0 ? "" : (LATENCY_BOUNDS_MS[at - 1] ?? 0) + 1;
    return `${from}:${bound} ${at}\n`;
  });
  const sections = [globals(directory), ...frontends(directory, sockets)];
  const maps = { routes: mapFile(directory, "routes"), nested: mapFile(directory, "nested") };
  return new Map([
    [join(directory, "haproxy.cfg"), [...sections, backendDefaults(directory, sockets)].join("")],
    [join(directory, "await-task.lua"), awaitTask(directory)],
    [join(directory, "path-readings.lua"), pathReadings(maps)],
    [mapFile(directory, "latencies"), buckets.join("")],
  ]);
}

/** The part of the configuration that belongs to one process. */
export function processConfig(init: {
  readonly socket: string;
  readonly description: string;
  readonly capacity: number;
  readonly servers: ReadonlyMap<string, ReadonlyMap<string, ServerLine>>;
}): string {
  const lines = [
    "global",
    `  description ${init.description}`,
    `  stats socket ${init.socket} mode 600 level admin expose-fd listeners`,
    "  stats timeout 24d",
  ];
  for (let index = 0; index < init.capacity; index++) {
    for (const backend of BACKEND_KINDS.map((kind) => `${kind}${index}`)) {
      lines.push(`backend ${backend} from tasks`);
      lines.push("  use-server %[var(txn.server)] if { var(txn.server) -m found }");
      for (const [name, server] of init.servers.get(backend) ?? []) {
        lines.push(`  server ${name} ${serverArguments(backend, server)}`);
      }
    }
  }
  return `${lines.join("\n")}\n`;
}

function globals(directory: string): string {
  return `global
  user haproxy
  group haproxy
  chroot ${join(directory, "empty")}
  # Otherwise another HAProxy of the host could bind the same ports.
  noreuseport
  fd-hard-limit 200000
  tune.bufsize ${BUFFER_BYTES}
  tune.http.maxhdr 256
  ssl-default-bind-options ssl-min-ver TLSv1.2
  ssl-default-bind-ciphers ECDHE+AESGCM:ECDHE+CHACHA20
  ssl-load-extra-files none
  lua-load ${join(directory, "await-task.lua")}
  lua-load-per-thread ${join(directory, "path-readings.lua")}
`;
}

function frontends(directory: string, { ports, hasIPv6 }: Sockets): readonly string[] {
  const tls = ` ssl crt-list ${certificateList(directory)} alpn h2,http/1.1`;
  return (["http", "https"] as const).map((scheme) => {
    const port = ports[scheme];
    if (port === undefined) return "";
    const addresses = [`0.0.0.0:${port}`, ...(hasIPv6 ? [`[::]:${port} v6only`] : [])];
    const binds = addresses.map((address) => `  bind ${address}${scheme === "https" ? tls : ""}`);
    return `frontend ${scheme}\n${binds.join("\n")}\n${frontendRules(directory, scheme, port)}`;
  });
}

function frontendRules(directory: string, scheme: string, port: number): string {
  const map = (name: MapName | "latencies") => mapFile(directory, name);
  const routeOf = `concat(,txn.path,/),map_beg(${map("routes")})`;
  return `  mode http
  timeout http-request 30s
  timeout http-keep-alive 3m
  timeout client 1h
  timeout client-fin 30s
  option clitcpka
  clitcpka-idle 60s
  option http-ignore-probes
  # A retired process closes a connection only with a response, so that no request meets the close.
  option idle-close-on-response
  tcp-request connection reject unless { dst,map_ip(${map("addresses")}) -m found }

${targetRules()}
  # RFC 8555 §8.3
  acl challenge var(txn.path) -m reg '^/[.]well-known/acme-challenge/[-_A-Za-z0-9]+$'
  http-request set-var(txn.thumbprint) var(txn.host),map(${map("challenges")}) if challenge
  http-request return status 200 content-type text/plain lf-string %[path,field(4,/)].%[var(txn.thumbprint)] if { var(txn.thumbprint) -m found }

  acl routed var(txn.route) -m found
  http-request set-var(txn.route) var(txn.host),${routeOf}
  http-request set-var(txn.parent) var(txn.host),field(2,.,0) if !routed
  http-request set-var(txn.route) str(*.),concat(,txn.parent),${routeOf} if !routed
  http-request set-var(txn.index) var(txn.route),field(1,|)
  http-request set-var(txn.flags) var(txn.index),map(${map("services")}),field(2,|)
  http-request set-var(txn.ip) dst,hex if ${has("bound")}
  http-request unset-var(txn.route) if ${has("bound")} !${isListed(map("bound"))}
  http-request return status 404 content-type text/plain string "No service has this host name and path.\\n" if !routed

${ambiguityRules(map("nested"))}
  # After such an upgrade the client would send its further requests past these rules.
  http-request del-header upgrade if { req.hdr(upgrade) -i -m beg h2 http/ tls/ }
  http-request del-header '^(${PROXY_HEADERS.join("|")})$' -m reg
  http-request add-header x-forwarded-for %[src]
  http-request add-header x-real-ip %[src]
  http-request add-header x-forwarded-host %[req.fhdr(host)]
  http-request add-header x-forwarded-proto ${scheme}
  http-request add-header x-forwarded-port ${port}

  http-request set-var(txn.began) date(0,ms)
  http-response set-var(txn.bucket) date(0,ms),sub(txn.began),map_int_int(${map("latencies")})
  http-response track-sc0 var(txn.index),mul(${LATENCY_KEY_FACTOR}),add(txn.bucket) table latencies

  # gRPC-Web works over HTTP/1.1.
  use_backend g%[var(txn.index)] if { req.fhdr(content-type) -i -m reg '^application/grpc($|[+;])' }
  use_backend h%[var(txn.index)]
`;
}

/** Sets `txn.host` and `txn.path`. The task gets one host, in the spelling that has chosen the route. */
function targetRules(): string {
  const refuse = refusal("The request's target or Host header is malformed.");
  return `  acl absolute url -i -m reg '^https?://${AUTHORITY}([/?]|$)'
  ${refuse} if { req.fhdr_cnt(host) gt 1 } || { req.fhdr(host) -m found } !{ req.fhdr(host) -i -m reg '^${AUTHORITY}$' }
  ${refuse} if METH_CONNECT || { url -m reg '[[:cntrl:] #]' }
  ${refuse} unless { url -m beg / } || absolute || METH_OPTIONS { url -m str * }
  http-request set-var(txn.host) req.fhdr(host),field(1,:),rtrim(.),lower
  ${refuse} if absolute !{ url,field(3,/),field(1,:?),rtrim(.),lower,strcmp(txn.host) eq 0 }
  http-request replace-uri '^[^/]+//[^/?]+/?(.*)' '/\\1' if absolute { fc_http_major eq 1 }
  http-request replace-header host '^[^:]*(.*)' '%[var(txn.host)]\\1' if { req.fhdr(host) -m reg '[A-Z]|[.](:|$)' }

  acl unusual path -m reg '${UNUSUAL_PATH}'
  http-request set-var(txn.path) path
  http-request set-var(txn.path) path,lua.canonical-path if unusual
`;
}

/** Refuses a path that the task could take for one outside its route. A service that has all paths of its hosts gets any. */
function ambiguityRules(nested: string): string {
  const refuse = `${refusal("This spelling of the path could mean another service's path.")} if ${has("paths")}`;
  const isNested = (host: string) =>
    `{ var(txn.index),concat(${host}),concat(,txn.path,/),lower,map_beg(${nested}) -m found }`;
  return `  ${refuse} ${isNested(":,txn.host")}
  ${refuse} { var(txn.parent) -m found } ${isNested(":*.,txn.parent")}
  ${refuse} unusual !{ lua.has-one-route -m bool }
`;
}

function refusal(reason: string): string {
  return `http-request return status 400 content-type text/plain string "${reason}\\n"`;
}

/** The answers that the proxy gives in a backend count for its service. */
function backendDefaults(directory: string, { ports, source }: Sockets): string {
  const map = (name: MapName) => mapFile(directory, name);
  const port = ports.https === undefined || ports.https === 443 ? "" : `:${ports.https}`;
  const cookie = "weft-slot=%[var(txn.cookie),field(1,|)]; Path=%[var(txn.cookie),field(2,|)]";
  return `backend latencies
  stick-table type integer size 1m store conn_cnt
defaults tasks
  mode http
  source ${source ?? "0.0.0.0"}
  balance roundrobin
  http-reuse always
  timeout connect 2s
  timeout server 1h
  timeout tunnel 24h
  option abortonclose
  retries 3
  option redispatch 1
  retry-on conn-failure empty-response
  # RFC 9110 §9.2.2. Other requests are repeated only if the connection failed before they were sent.
  http-request disable-l7-retry unless { method GET HEAD OPTIONS PUT DELETE }

  http-request set-var(txn.ip) src,hex if ${has("allow")}
  http-request deny if ${has("allow")} !${isListed(map("allowed"))}
  http-request redirect code 308 location https://%[var(txn.host)]${port}%[pathq] if !{ ssl_fc } { var(txn.route) -m end |redirect }
  http-request lua.await-task if ${has("waiting")}

  # The condition tries each cookie of that name. Services at other paths of the host set it too.
  http-request set-var(txn.backend) be_name if ${has("sticky")}
  http-request set-var(txn.sticks) bool(true) if ${has("sticky")} { req.cook(weft-slot),concat(/,txn.backend),map(${map("slots")},none),set-var(txn.server) -m beg s }
  http-response set-var-fmt(txn.used) %b/%s if ${has("sticky")} !{ srv_name,strcmp(txn.server) eq 0 }
  http-response set-var(txn.cookie) var(txn.used),map(${map("cookies")})
  http-response add-header set-cookie "${cookie}; HttpOnly%[ssl_fc,iif('; Secure',)]" if { var(txn.cookie) -m found }
`;
}

function has(flag: keyof typeof FLAGS): string {
  return `{ var(txn.flags) -m sub ${FLAGS[flag]} }`;
}

/** Whether the map has a network of the service with the address in `txn.ip`. See `networkKeys`. */
function isListed(map: string): string {
  return `{ var(txn.ip),length,concat(/,txn.index,/),concat(,txn.ip),map_beg(${map}) -m found }`;
}

/** HAProxy has no rule that waits for a server. */
function awaitTask(directory: string): string {
  return `local services = Map.new("${mapFile(directory, "services")}", Map._str)
core.register_action("await-task", { "http-req" }, function(txn)
  local index = txn:get_var("txn.index")
  for _ = 1, ${TASK_WAIT_MS / TASK_POLL_MS} do
    if not (services:lookup(index) or ""):find("|.*${FLAGS.waiting}") then return end
    core.msleep(${TASK_POLL_MS})
  end
end)
`;
}
