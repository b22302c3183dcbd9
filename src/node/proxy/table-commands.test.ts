import assert from "node:assert/strict";
import { test } from "node:test";
import { desiredTables, emptyTables, type Tables } from "./desired-tables.ts";
import { FLAGS, type MapName } from "./haproxy-tables.ts";
import type { ProxyRoute } from "./proxy.ts";
import { tableCommands } from "./table-commands.ts";

const SERVERS = [{ address: "10.0.0.1", port: 80, state: "live", share: 1 }] as const;
const PLAIN = { serviceID: "a", hosts: ["a.test"], tls: "off", servers: SERVERS } as const;
const LIMITS = [{}, { allow: ["192.0.2.0/24"] }, { options: { auth: "users" } }];

function tablesOf(routes: readonly ProxyRoute[], actual = emptyTables()): Tables {
  const routing = { routes, boundTo: undefined, secured: new Set([]), thumbprint: undefined };
  return desiredTables(routing, actual, 8);
}

/** The maps before the first command, and after each command. */
function statesBetween(from: readonly ProxyRoute[], to: readonly ProxyRoute[]) {
  const actual = tablesOf(from);
  const desired = tablesOf(to, actual);
  const maps = structuredClone(actual.maps);
  const states = [actual.maps];
  for (const { line } of tableCommands("/", actual, desired)) {
    const [verb, kind, file = "", key = "", value = ""] = line.split(" ");
    if (kind !== "map") continue;
    const map = maps[file.replace(/.*\/(\w+)\.map/, "$1") as MapName];
    assert.equal(map.has(key), verb !== "add", line);
    if (verb === "del") map.delete(key);
    else map.set(key, value);
    states.push(structuredClone(maps));
  }
  assert.deepEqual(maps, desired.maps);
  return states;
}

function longestPrefix(map: ReadonlyMap<string, string>, text: string): string | undefined {
  const matches = [...map].filter(([key]) => text.startsWith(key));
  return matches.toSorted(([a], [b]) => b.length - a.length)[0]?.[1];
}

/** Whether HAProxy's rules admit 203.0.113.1 to this path of a.test, without a password. */
function admits(maps: Tables["maps"], path: string): boolean {
  const index =
    longestPrefix(maps.routes, `a.test${path}`) ?? longestPrefix(maps.routes, `*.test${path}`);
  if (index === undefined) return false;
  const [id = "", flags = ""] = maps.services.get(index)?.split("|") ?? assert.fail(index);
  const nested = longestPrefix(maps.nested, `${index}:a.test${path.toLowerCase()}`);
  if (flags.includes(FLAGS.paths) && nested !== undefined) return false;
  const listed = longestPrefix(maps.allowed, `8/${index}/CB007101`);
  return !maps.locks.has(id) && (!flags.includes(FLAGS.allow) || listed !== undefined);
}

function layouts(limits: readonly object[]): readonly ProxyRoute[][] {
  const choices = (places: readonly object[]) => [
    [],
    ...places.flatMap((place) => limits.map((limit) => [{ ...PLAIN, ...place, ...limit }])),
  ];
  return choices([{}, { hosts: ["*.test"] }, { path: "/public" }]).flatMap((outer) =>
    choices([{ name: "admin", path: "/admin" }]).map((inner) => [...outer, ...inner]),
  );
}

/** Fails if a request has this result before and after a change, but not in between. */
function assertSteady(all: readonly ProxyRoute[][], isAdmitted: boolean): void {
  for (const [from = [], to = []] of all.flatMap((one) => all.map((other) => [one, other]))) {
    const states = statesBetween(from, to);
    for (const path of ["/", "/public/", "/admin/", "/ADMIN/"]) {
      const results = states.map((maps) => admits(maps, path));
      if (results[0] !== isAdmitted || results.at(-1) !== isAdmitted) continue;
      assert.ok(!results.includes(!isAdmitted), JSON.stringify({ path, from, to }));
    }
  }
}

test("a stranger stays out while limits move between routes", () => {
  assertSteady(layouts(LIMITS), false);
});

test("a network that is allowed only with a password always needs it", () => {
  const withPassword = { ...PLAIN, allow: ["203.0.113.0/24"], options: { auth: "users" } };
  assertSteady([[{ ...PLAIN, allow: ["192.0.2.0/24"] }], [withPassword]], false);
});

test("a path stays served while open routes come and go around it", () => {
  assertSteady(layouts([{}]), true);
});

test("an inner route precedes the guard of its spellings, and the whole guard precedes the outer route", () => {
  const routes = [
    { ...PLAIN, path: "/app" },
    { ...PLAIN, name: "admin", path: "/app/a%2Fb" },
  ];
  const guard = tablesOf(routes).maps.nested;
  assert.equal(guard.size, 3);
  for (const maps of [...statesBetween([], routes), ...statesBetween(routes, [])]) {
    if (maps.routes.has("a.test/app/")) assert.deepEqual(maps.nested, guard);
    if (maps.nested.has("0:a.test/app/a/b/")) assert.ok(maps.routes.has("a.test/app/a%2Fb/"));
  }
});
