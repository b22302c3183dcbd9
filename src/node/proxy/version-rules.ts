/**
 * Lets a page find its scripts while several versions of a service answer a route. README.md has the reasons.
 *
 * HAProxy repeats a request only at the server that its balancing chooses. So the route's GET and HEAD requests use a
 * backend in which only one task of each version has a weight. The map `shares` chooses the task of the first try.
 */
import { BACKENDS, type BackendKind, FLAGS, has, mapFile } from "./haproxy-tables.ts";
import type { ProxyRoute } from "./proxy.ts";

/** The number of points. A request draws one of them, and each task has a range of them. */
const POINTS = 1_000_000;

/** Whether the route's 404s are repeated. */
export function hasVersions({ servers }: ProxyRoute): boolean {
  return servers.filter(({ takesRepeats }) => takesRepeats).length > 1;
}

/** A backend's entries of the map `shares`. Its servers have their own names, so it has its own points. */
export function shareEntries(
  kind: BackendKind,
  index: number,
  servers: readonly { readonly name: string; readonly share: number }[],
): readonly (readonly [key: string, server: string])[] {
  const total = servers.reduce((sum, { share }) => sum + share, 0);
  const base = (2 * index + Number(BACKENDS[kind].compresses)) * POINTS;
  let below = 0;
  const bound = () => base + Math.round((below / total) * POINTS);
  return servers.flatMap(({ name, share }) => {
    const first = bound();
    below += share;
    return first < bound() ? [[`${first}:${bound() - 1}`, name] as const] : [];
  });
}

/** The frontend's rules. A sticky client repeats only scripts and styles, because another task would start a new session. */
export function repeatingBackendRules(): string {
  const condition = `${has("versions")} { method GET HEAD } repeatable`;
  return `  acl repeatable var(txn.flags) -m reg '^[^${FLAGS.sticky}]*$'
  acl repeatable path -i -m end .js .mjs .css
  use_backend z%[var(txn.index)] if ${condition} ${has("compress")}
  use_backend r%[var(txn.index)] if ${condition}`;
}

/** The rules of the repeating backends. `client` is the sample with the client's address. */
export function repeatingRules(directory: string, client: string): string {
  const isBrowser = `${has("browsers")} { req.fhdr(user-agent) -m beg Mozilla/ }`;
  return `  # A repeat avoids the task of the last try. So two of them reach both versions.
  retry-on conn-failure empty-response 404
  retries 2
  http-request set-var-fmt(req.browser) %[${client}]%[req.fhdr(user-agent)] if ${isBrowser}
  http-request set-var(req.point) rand(${POINTS})
  http-request set-var(req.point) var(req.browser),crc32(1),mod(${POINTS})
  http-request set-var(req.point) var(req.point),add(${POINTS}) if { be_name -m beg z }
  http-request set-var(txn.server) var(txn.index),mul(${2 * POINTS}),add(req.point),map_int(${mapFile(directory, "shares")}) unless { var(txn.sticks) -m found }
`;
}
