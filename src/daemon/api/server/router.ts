/**
 * Matches requests to routes and reads the variables in their paths. A web framework would add 11 MB to the daemon
 * for this.
 */

/** Longer variables match no route. IDs and names are shorter. */
const MAX_PARAM_LENGTH = 1_024;

export interface RoutePattern {
  readonly method: string;
  /** Segments between slashes. `:name` is a variable, and `:name+` is a variable that may contain slashes. */
  readonly path: string;
}

export interface RouteMatch<Route> {
  readonly route: Route;
  /** The path's variables, decoded. */
  readonly params: Readonly<Record<string, string>>;
}

interface Row<Route> {
  readonly route: Route;
  readonly segments: readonly string[];
}

export class Router<Route extends RoutePattern> {
  /** Routes by method and number of segments, in the table's order. The first match counts. */
  readonly #rows = new Map<string, Row<Route>[]>();

  constructor(routes: readonly Route[]) {
    for (const route of routes) {
      const segments = route.path.split("/");
      const key = segments.some(isOpen) ? `${route.method} +` : keyOf(route.method, segments);
      const rows = this.#rows.get(key) ?? [];
      this.#rows.set(key, [...rows, { route, segments }]);
    }
  }

  /** `path` has no version and may have a query. Returns undefined without a matching route, and for invalid escapes. */
  match(method: string, path: string): RouteMatch<Route> | undefined {
    const segments = decoded(path.split("?", 1)[0] ?? "");
    if (segments === undefined) return undefined;
    const rows = this.#rows.get(keyOf(method, segments)) ?? [];
    for (const row of [...rows, ...(this.#rows.get(`${method} +`) ?? [])]) {
      const params = paramsOf(row.segments, folded(row.segments, segments));
      if (params !== undefined) return { route: row.route, params };
    }
    return undefined;
  }
}

/** Separates the version from a path: `/v1.41/services` becomes `/services` and 1.41. */
export function unversioned(url: string): { readonly path: string; readonly version?: string } {
  const match = /^\/v([0-9.]+)(\/.*)$/.exec(url);
  if (match?.[1] === undefined || match[2] === undefined) return { path: url };
  return { path: match[2], version: match[1] };
}

function keyOf(method: string, segments: readonly string[]): string {
  return `${method} ${segments.length}`;
}

function isOpen(segment: string): boolean {
  return segment.startsWith(":") && segment.endsWith("+");
}

/** Joins the segments that belong to `:name+`, such as those of an image's name. */
function folded(pattern: readonly string[], segments: readonly string[]): readonly string[] {
  const at = pattern.findIndex(isOpen);
  const count = segments.length - pattern.length + 1;
  if (at === -1 || count < 1) return segments;
  return segments.toSpliced(at, count, segments.slice(at, at + count).join("/"));
}

/** Decodes each segment separately, because an escaped slash is part of a name. */
function decoded(path: string): string[] | undefined {
  try {
    return path.split("/").map(decodeURIComponent);
  } catch {
    return undefined;
  }
}

/** Returns the variables; undefined when the path does not match the pattern. A variable is never empty. */
function paramsOf(
  pattern: readonly string[],
  segments: readonly string[],
): Record<string, string> | undefined {
  const params: Record<string, string> = {};
  if (segments.length !== pattern.length) return undefined;
  for (const [index, wanted] of pattern.entries()) {
    const segment = segments[index] ?? "";
    if (!wanted.startsWith(":")) {
      if (wanted !== segment) return undefined;
    } else if (segment === "" || segment.length > MAX_PARAM_LENGTH) return undefined;
    else params[wanted.replaceAll(/[:+]/g, "")] = segment;
  }
  return params;
}
