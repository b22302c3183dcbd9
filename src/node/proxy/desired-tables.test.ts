import assert from "node:assert/strict";
import { test } from "node:test";
import { desiredTables, emptyTables, indexesOf, type Tables } from "./desired-tables.ts";
import type { ProxyRoute } from "./proxy.ts";
import { tableCommands } from "./table-commands.ts";

function route(serviceID: string, ...addresses: readonly string[]): ProxyRoute {
  const servers = addresses.map((address, slot) => {
    return { address, port: 80, state: "live", share: 1, slot } as const;
  });
  return { serviceID, hosts: [`${serviceID}.test`], tls: "off", servers };
}

function tablesOf(routes: readonly ProxyRoute[], actual: Tables = emptyTables()): Tables {
  const routing = { routes, boundTo: undefined, secured: new Set([]), thumbprint: undefined };
  return desiredTables(routing, actual, 256);
}

function linesFor(actual: Tables, routes: readonly ProxyRoute[]): readonly string[] {
  return tableCommands("/d", actual, tablesOf(routes, actual)).map(({ line }) => line);
}

test("unchanged routes need no command, in any order", () => {
  const routes = [route("a", "10.0.0.1", "10.0.0.2"), route("b", "10.0.0.3")];
  assert.deepEqual(linesFor(tablesOf(routes), routes.toReversed()), []);
});

test("a slot has the same cookie on nodes with other histories", () => {
  const shop = route("shop", "10.0.0.1");
  const cookieOf = ({ maps }: Tables, server: string) => maps.cookies.get(server) ?? assert.fail();
  const late = tablesOf([shop], tablesOf([route("other"), route("shop", "10.0.0.9")]));
  assert.equal(cookieOf(late, "h1/s1"), cookieOf(tablesOf([shop]), "h0/s0"));
});

test("a new service does not get the index of a removed one that may have requests", () => {
  const tables = tablesOf([route("new")], tablesOf([route("old", "10.0.0.1")]));
  assert.deepEqual(Object.fromEntries(indexesOf(tables)), { old: 0, new: 1 });
  assert.deepEqual([...tables.maps.routes.keys()], ["new.test/"]);
});

test("a server gets another task only when it is free", () => {
  const second = tablesOf([route("a", "10.0.0.2")], tablesOf([route("a", "10.0.0.1")]));
  const third = [route("a", "10.0.0.3")];
  assert.match(linesFor(second, third)[0] ?? "", /^add server h0\/s2 10.0.0.3:80 /);
  second.servers.get("h0")?.set("s0", { address: "10.0.0.1", port: 80, weight: 0, state: "free" });
  assert.equal(linesFor(second, third)[0], "set server h0/s0 addr 10.0.0.3 port 80");
});

test("requests wait before the last server stops, and until the next one is ready", () => {
  const waiting = [{ ...route("a"), awaited: true } as const];
  const steps = (lines: readonly string[]) =>
    lines.filter((line) => /services.map|h0\/s\d state/.test(line));
  const first = tablesOf([route("a", "10.0.0.1")]);
  assert.deepEqual(steps(linesFor(first, waiting)), [
    "set map /d/services.map 0 a|w",
    "set server h0/s0 state maint",
  ]);
  assert.deepEqual(steps(linesFor(tablesOf(waiting, first), [route("a", "10.0.0.2")])), [
    "set server h0/s1 state ready",
    "set map /d/services.map 0 a|s",
  ]);
});

const TASK = { address: "10.0.0.1", port: 80, state: "live", share: 1 } as const;
const OPEN = { serviceID: "a", hosts: ["a.test"], tls: "off", servers: [TASK] } as const;
const LOCKED = { ...OPEN, name: "admin", path: "/admin", options: { auth: "users" } };
const BOTH = {
  routes: [OPEN, LOCKED],
  boundTo: undefined,
  secured: new Set<string>(),
  thumbprint: undefined,
};

test("a process that cannot protect a route serves no route of its service", () => {
  assert.equal(desiredTables(BOTH, emptyTables(), 1).maps.routes.size, 0);
});

test("a protected path is never open while its service comes and goes", () => {
  const tables = desiredTables(BOTH, emptyTables(), 8);
  const removed = desiredTables({ ...BOTH, routes: [] }, tables, 8);
  const commands = [
    ...tableCommands("/", emptyTables(), tables),
    ...tableCommands("/", tables, removed),
  ];
  assert.deepEqual(
    commands.flatMap(
      ({ line }) => /^(\w+) .*(?:routes|locks)\.map (\S+)/.exec(line)?.slice(1).join(" ") ?? [],
    ),
    ["add a.admin", "add a.test/admin/", "add a.test/", "del a.test/", "del a.test/admin/"],
  );
});

test("a task that loses one of its routes keeps its connections", () => {
  const tables = desiredTables(
    { ...BOTH, routes: [OPEN] },
    desiredTables(BOTH, emptyTables(), 8),
    8,
  );
  assert.equal(tables.servers.get("h1")?.get("s0")?.state, "draining");
});

test("requests that wait in the compressing backend get the next task, also without the option", () => {
  const compressed = { ...route("a", "10.0.0.1"), options: { compress: true } } as const;
  const waiting = tablesOf([{ ...compressed, servers: [], awaited: true }], tablesOf([compressed]));
  assert.ok(linesFor(waiting, [route("a", "10.0.0.2")]).includes("set server c0/s1 state ready"));
});
