/**
 * HAProxy's configuration. It has no name or path of a user. Those are in maps, which change at run time, as servers
 * and certificates do. Backends cannot be added at run time, so there is a stock of them, and each route has an index.
 */

import { join } from "node:path";
import { TLS_POLICY } from "../../base/net/tls-policy.ts";
import { HEADER_BYTES_MAX } from "../../shared/cluster/labels/route-option-values.ts";
import { type ProxySettings } from "../../shared/cluster/routes/proxy-settings.ts";
import { ROUTE_AWAITED_MS_MAX } from "../../shared/mesh/stop-limits.ts";
import { accessLogRules } from "./access-log.ts";
import { ACCEPTED_TABLE, authRules, authScript } from "./auth/auth-rules.ts";
import { FLAGS, has, isListed, type MapName, mapFile, rootDirectory } from "./haproxy-tables.ts";
import { luaScript } from "./lua/scripts.ts";
import { optionRules, optionScript } from "./option-rules.ts";
import { DECRYPTING, ownTLSAddress, passThroughRules, splitHelloScript } from "./pass-through.ts";
import { pathReadings } from "./path-readings.ts";
import { LATENCY_BOUNDS_MS, type ProxyPorts } from "./proxy.ts";
import { ambiguityRules, targetRules } from "./target-rules.ts";
import { proxyProtocolRules, trustedHeaderRules } from "./trust-rules.ts";
import { repeatingBackendRules, repeatingRules } from "./version-rules.ts";

/** A key of the table `latencies` is the service's index times this, plus the bucket. */
export const LATENCY_KEY_FACTOR = 100;
/** The bucket that counts the responses with status 400 once more. */
export const REJECTED_BUCKET = 99;
/** The same for the statuses from 500 on. 501 and 505 only refuse a client's method or HTTP version. */
export const ERRED_BUCKET = REJECTED_BUCKET - 1;
/**
 * The size of a buffer, which limits a request's headers, and a command with a certificate. Each GET copies a whole
 * buffer: see README.md.
 */
export const BUFFER_BYTES = 32_768;
/** The part of a buffer that stays free for the proxy's own headers. A route's headers have further room. */
const REWRITE_BYTES = 1_024;
/** The part of a body that an HTTP/2 client sends in each round trip. */
const UPLOAD_WINDOW_BYTES = 2 * 1_024 * 1_024;
/** The time after which a request that waits for a task gets 503. A working daemon ends the wait earlier. */
const TASK_WAIT_MS = ROUTE_AWAITED_MS_MAX + 15_000;
const TASK_POLL_MS = 50;

/** The headers from which frameworks take the client, the host or the path. CGI and its relatives read "_" and "." as "-". */
const PROXY_HEADERS = [
  ...["forwarded", "proxy", "x-forwarded.*", "x-real-ip", "x-host", "x-http-host-override"],
  ...["x-original-(ur[il]|host|forwarded.*)", "x-rewrite-ur[il]", "x-envoy-original-.*"],
  ...["x-replaced-path", "(x-)?script-name", "path-info", "unencoded-url"],
].map((name) => name.replaceAll("-", "[-_.]"));

/** The sockets of a process, and the features that it has rules for. Unused ones cost nothing. */
export interface Sockets {
  readonly ports: ProxyPorts;
  readonly hasIPv6: boolean;
  /** The address from which it connects to tasks. */
  readonly source: string | undefined;
  readonly settings: ProxySettings;
  readonly hasDefault: boolean;
}

export function certificateList(directory: string): string {
  return join(directory, "certificates.list");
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
    [join(directory, "auth.lua"), authScript(directory)],
    [join(directory, "options.lua"), optionScript()],
    [join(directory, "split-hello.lua"), splitHelloScript()],
    [mapFile(directory, "latencies"), buckets.join("")],
  ]);
}

function globals(directory: string): string {
  return `global
  user haproxy
  group haproxy
  chroot ${rootDirectory(directory)}
  # Otherwise another HAProxy of the host could bind the same ports.
  noreuseport
  fd-hard-limit 200000
  tune.bufsize ${BUFFER_BYTES + HEADER_BYTES_MAX}
  tune.maxrewrite ${REWRITE_BYTES + HEADER_BYTES_MAX}
  tune.h2.initial-window-size ${UPLOAD_WINDOW_BYTES}
  tune.http.maxhdr 256
  # This cache would grow by a megabyte for each thread. The maps are trees, and need none.
  tune.pattern.cache-size 0
  ssl-default-bind-options ssl-min-ver ${TLS_POLICY.minVersion}
  ssl-default-bind-ciphers ${TLS_POLICY.ciphers}
  ssl-load-extra-files none
  # One request cannot run both shared scripts and those of its thread.
  lua-load-per-thread ${join(directory, "await-task.lua")}
  lua-load-per-thread ${join(directory, "auth.lua")}
  lua-load-per-thread ${join(directory, "options.lua")}
  lua-load-per-thread ${join(directory, "path-readings.lua")}
  lua-load-per-thread ${join(directory, "split-hello.lua")}
`;
}

function frontends(directory: string, sockets: Sockets): readonly string[] {
  const tls = ` ssl crt-list ${certificateList(directory)} alpn h2,http/1.1`;
  return (["http", "https"] as const).map((scheme) => {
    const port = sockets.ports[scheme];
    if (port === undefined) return "";
    const addresses = [`0.0.0.0:${port}`, ...(sockets.hasIPv6 ? [`[::]:${port} v6only`] : [])];
    const entrance = (options = "") => {
      const binds = addresses.map((address) => `  bind ${address}${options}\n`).join("");
      return `frontend ${scheme}\n${binds}${connectionRules(directory, sockets)}`;
    };
    const rules = frontendRules(directory, sockets, scheme);
    if (scheme === "http") return entrance() + rules;
    const own = `  bind ${ownTLSAddress(directory)}${tls}\n${rules}`;
    if (!sockets.hasDefault) return entrance(tls) + own;
    return `${entrance()}${passThroughRules(directory)}frontend ${DECRYPTING}\n${CLIENT_TIMEOUTS}${own}`;
  });
}

const CLIENT_TIMEOUTS = `  timeout client 1h
  timeout client-fin 30s
.if version_atleast(2.9)
  timeout client-hs 30s
.endif
`;

function connectionRules(directory: string, { settings }: Sockets): string {
  return `${CLIENT_TIMEOUTS}  option clitcpka
  clitcpka-idle 60s
  tcp-request connection reject if { dst -m found } !{ dst,map_ip(${mapFile(directory, "addresses")}) -m found }
${settings.trustProxyProtocol ? proxyProtocolRules(directory) : ""}`;
}

/** The sample with the client's address. */
function clientOf({ settings }: Sockets): string {
  return settings.trustHeaders ? "var(txn.client)" : "src";
}

function frontendRules(directory: string, sockets: Sockets, scheme: keyof ProxyPorts): string {
  const { settings, hasDefault } = sockets;
  const map = (name: MapName | "latencies") => mapFile(directory, name);
  const routeOf = `concat(,txn.path,/),map_beg(${map("routes")})`;
  const defaultRule = `  http-request set-var(txn.route) str(${scheme}),map(${map("defaults")}) if !routed || { var(txn.route) -m str default }`;
  return `  mode http
  timeout http-request 30s
  timeout http-keep-alive 3m
  option http-ignore-probes
  # Otherwise the kernel holds back a chunk of a stream for 200 ms.
  option http-no-delay
  # A retired process closes a connection only with a response, so that no request meets the close.
  option idle-close-on-response
  http-request set-var(txn.scheme) str(${scheme})
${settings.trustHeaders ? trustedHeaderRules(directory) : ""}
${settings.accessLog ? accessLogRules(clientOf(sockets)) : ""}
${targetRules()}
  # RFC 8555 §8.3
  acl challenge var(txn.path) -m reg '^/[.]well-known/acme-challenge/[-_A-Za-z0-9]+$'
  http-request set-var(txn.thumbprint) var(txn.host),map(${map("challenges")}) if challenge
  http-request return status 200 content-type text/plain lf-string %[path,field(4,/)].%[var(txn.thumbprint)] if { var(txn.thumbprint) -m found }

  acl routed var(txn.route) -m found
  http-request set-var(txn.route) var(txn.host),${routeOf}
  http-request set-var(txn.parent) var(txn.host),field(2,.,0) if !routed
  http-request set-var(txn.route) str(*.),concat(,txn.parent),${routeOf} if !routed
${hasDefault ? defaultRule : ""}
  http-request set-var(txn.index) var(txn.route),field(1,|)
  http-request set-var(txn.flags) var(txn.index),map(${map("services")}),field(2,|)
  http-request set-var(txn.ip) dst,hex if ${has("bound")}
  http-request unset-var(txn.route) if ${has("bound")} !${isListed(map("bound"))}
  http-request return status 404 content-type text/plain string "No service has this host name and path.\\n" if !routed

${ambiguityRules(map("nested"))}
  # After such an upgrade the client would send its further requests past these rules.
  http-request del-header upgrade if { req.hdr(upgrade) -i -m beg h2 http/ tls/ }
${forwardingRules(sockets, scheme)}
  http-request set-var(txn.began) date(0,ms)
  http-response set-var(txn.bucket) date(0,ms),sub(txn.began),map_int_int(${map("latencies")})
  http-response track-sc0 var(txn.index),mul(${LATENCY_KEY_FACTOR}),add(txn.bucket) table latencies
  http-response track-sc2 var(txn.index),mul(${LATENCY_KEY_FACTOR}),add(${REJECTED_BUCKET}) table latencies if { status 400 }
  http-response track-sc2 var(txn.index),mul(${LATENCY_KEY_FACTOR}),add(${ERRED_BUCKET}) table latencies if { status ge 500 } !{ status 501 505 }

  # gRPC-Web works over HTTP/1.1.
  use_backend g%[var(txn.index)] if { req.fhdr(content-type) -i -m reg '^application/grpc($|[+;])' }
${repeatingBackendRules()}
  use_backend c%[var(txn.index)] if ${has("compress")}
  use_backend h%[var(txn.index)]
`;
}

/**
 * The rules that set the forwarding headers. The default service gets the headers as they came, and decides itself whom it
 * trusts.
 */
function forwardingRules(sockets: Sockets, scheme: keyof ProxyPorts): string {
  const { settings, ports, hasDefault } = sockets;
  const port = settings.trustHeaders
    ? "%[str(https),strcmp(txn.scheme),iif(80,443)]"
    : ports[scheme];
  const rules = [
    `del-header '^(${PROXY_HEADERS.join("|")})$' -m reg`,
    `add-header x-forwarded-for %[${clientOf(sockets)}]`,
    `add-header x-real-ip %[${clientOf(sockets)}]`,
    "add-header x-forwarded-host %[req.fhdr(host)]",
    "add-header x-forwarded-proto %[var(txn.scheme)]",
    `add-header x-forwarded-port ${port}`,
  ];
  const condition = hasDefault ? ` unless ${has("default")}` : "";
  return rules.map((rule) => `  http-request ${rule}${condition}\n`).join("");
}

/** The sections of defaults for the backends. A section of defaults cannot inherit rules, so both have those of `taskRules`. */
function backendDefaults(directory: string, sockets: Sockets): string {
  const connecting = `  source ${sockets.source ?? "0.0.0.0"}
  balance roundrobin
  timeout connect 2s
  timeout server 1h
  timeout tunnel 24h
  retries 3
  option redispatch 1`;
  return `${ACCEPTED_TABLE}
backend latencies
  stick-table type integer size 1m store conn_cnt
defaults connections
  mode tcp
${connecting}
defaults tasks
${connecting}
${taskRules(directory, sockets)}
defaults versions
${connecting}
${taskRules(directory, sockets)}
${repeatingRules(directory, clientOf(sockets))}`;
}

/** The rules of the backends for tasks. The answers that the proxy gives in a backend count for its service. */
function taskRules(directory: string, sockets: Sockets): string {
  const { ports } = sockets;
  const map = (name: MapName) => mapFile(directory, name);
  const port = ports.https === undefined || ports.https === 443 ? "" : `:${ports.https}`;
  const cookie = "weft-slot=%[var(txn.cookie),field(1,|)]; Path=%[var(txn.cookie),field(2,|)]";
  return `  mode http
  http-reuse always
  option abortonclose
  retry-on conn-failure empty-response
  # RFC 9110 §9.2.2. Other requests are repeated only if the connection failed before they were sent.
  http-request disable-l7-retry unless { method GET HEAD OPTIONS PUT DELETE }

  http-request set-var(txn.ip) ${clientOf(sockets)},hex if ${has("allow")}
  http-request deny if ${has("allow")} !${isListed(map("allowed"))}
  http-request redirect code 308 location https://%[var(txn.host)]${port}%[pathq] if { var(txn.scheme) -m str http } { var(txn.route) -m end |redirect }
  http-request set-var(txn.id) var(txn.index),map(${map("services")}),field(1,|)
${optionRules(directory, authRules(directory))}
  # The last task may have left during a password check, so this rule reads the flags again.
  http-request lua.await-task if { var(txn.index),map(${map("services")}),field(2,|) -m sub ${FLAGS.waiting} }

  # The condition tries each cookie of that name. Services at other paths of the host set it too.
  http-request set-var(txn.backend) be_name if ${has("sticky")}
  http-request set-var(txn.sticks) bool(true) if ${has("sticky")} { req.cook(weft-slot),concat(/,txn.backend),map(${map("slots")},none),set-var(txn.server) -m beg s }
  http-response set-var-fmt(txn.used) %b/%s if ${has("sticky")} !{ srv_name,strcmp(txn.server) eq 0 }
  http-response set-var(txn.cookie) var(txn.used),map(${map("cookies")})
  http-response add-header set-cookie "${cookie}; HttpOnly%[str(http),strcmp(txn.scheme),iif('; Secure',)]" if { var(txn.cookie) -m found }
`;
}

function awaitTask(directory: string): string {
  return luaScript("await-task", {
    SERVICES_MAP: mapFile(directory, "services"),
    WAITING_FLAG: FLAGS.waiting,
    POLLS_MAX: TASK_WAIT_MS / TASK_POLL_MS,
    POLL_MS: TASK_POLL_MS,
  });
}
