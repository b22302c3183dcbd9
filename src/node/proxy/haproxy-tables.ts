/** The maps and backends that HAProxy's rules and the daemon share. Each route has an index. */
import { join } from "node:path";

/** The maps, in the order in which new entries are added: no entry refers to one of a later map. */
export const MAPS = [
  /** The host's networks at which connections are accepted. */
  "addresses",
  /** `ROUTE_ID` → the ID of its users. It precedes `allowed`, because a new network may need the new password. */
  "locks",
  /** `networkKeys` of the host's addresses at which a service is answered. */
  "bound",
  /** `networkKeys` of a service's allowed clients. */
  "allowed",
  /** `h12/s3` → `COOKIE|PATH` */
  "cookies",
  /** `COOKIE/h12` → `s3` */
  "slots",
  /** A range of points → `s3`. See `shareEntries`. */
  "shares",
  /** The networks of `ProxySettings.trustHeaders`. */
  "proxies",
  /** The networks of `ProxySettings.trustProxyProtocol`. */
  "balancers",
  /** `ROUTE_ID` → `optionsEntry` */
  "options",
  /** `12` → `ROUTE_ID|FLAGS` */
  "services",
  /** `http` or `https` → the index of that default route */
  "defaults",
  /** `shop.example.com/api/` → `12`, `12|redirect` or `default`. The longest prefix wins. */
  "routes",
  /** See `nestedRoutes`. */
  "nested",
  /** `shop.example.com` → the ACME account's thumbprint */
  "challenges",
  /** The hosts whose TLS ends here, while there is a default service. */
  "secured",
] as const;
export type MapName = (typeof MAPS)[number];

/** A service's flags. They spare other services the look-ups. */
export const FLAGS = {
  allow: "a",
  bound: "b",
  /** See `ProxyRoute.keepsBrowsers`. */
  browsers: "k",
  compress: "c",
  default: "d",
  /** Only the daemon reads it: the route is new beside a default service, and has had no task. */
  first: "f",
  paths: "p",
  sticky: "s",
  /** The route's `tls` is not `off`. */
  tls: "t",
  /** Several versions serve. */
  versions: "v",
  waiting: "w",
} as const;

/** The flags with which a route refuses some requests. */
export const LIMITING_FLAGS = [FLAGS.allow, FLAGS.bound, FLAGS.paths] as const;

/**
 * The kinds of backends. Each route has one of each kind. The index follows the letter. A running process cannot change
 * these settings.
 */
export const BACKENDS = {
  h: { compresses: false, repeats: false },
  /** For gRPC. */
  g: { compresses: false, repeats: false },
  c: { compresses: true, repeats: false },
  /** These two repeat a request after a 404. */
  r: { compresses: false, repeats: true },
  z: { compresses: true, repeats: true },
} as const;
export type BackendKind = keyof typeof BACKENDS;
export const BACKEND_KINDS = Object.keys(BACKENDS) as readonly BackendKind[];

/** The kinds of a process that lacks these maps. */
export function kindsWithout(absent: ReadonlySet<MapName>): readonly BackendKind[] {
  return BACKEND_KINDS.filter((kind) => !(BACKENDS[kind].repeats && absent.has("shares")));
}

/** The backend for the TLS that passes through to the default service. */
export const PASSED = "passed";

export function mapFile(directory: string, name: MapName | "latencies"): string {
  // The ID of a list is a digest of its hashes, so that map is in memory with the keys.
  return join(directory, name === "locks" ? "certificates" : "", `${name}.map`);
}

export function has(flag: keyof typeof FLAGS): string {
  return `{ var(txn.flags) -m sub ${FLAGS[flag]} }`;
}

/** Whether the map has a network of the service with the address in `txn.ip`. See `networkKeys`. */
export function isListed(map: string): string {
  return `{ var(txn.ip),length,concat(/,txn.index,/),concat(,txn.ip),map_beg(${map}) -m found }`;
}

/** The only directory that a running HAProxy can see. It has only sockets. */
export function rootDirectory(directory: string): string {
  return join(directory, "empty");
}
