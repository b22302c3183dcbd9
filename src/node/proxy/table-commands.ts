/** The commands of HAProxy's runtime API that turn one state of its tables into another. */

import { serverArguments } from "./backend-config.ts";
import { type Server, type Tables, targetOf } from "./desired-tables.ts";
import { MAPS, mapFile } from "./haproxy-tables.ts";
import type { Command } from "./runtime-api.ts";

/**
 * Waits for the requests that are in the middle of the rules, and may have read an earlier state. HAProxy has no command
 * for that purpose. But it answers this one only when every other thread has finished its current work.
 */
const AWAIT_THREADS: Command = { line: "show fd 0", answer: /^/ };

/** Additions come before removals, so that each request in between finds a route and a server. */
export function tableCommands(directory: string, actual: Tables, desired: Tables): Command[] {
  const first: Command[] = [];
  const last: Command[] = [];
  for (const [backend, servers] of desired.servers) {
    for (const [name, server] of servers) {
      const before = actual.servers.get(backend)?.get(name);
      const path = `${backend}/${name}`;
      if (server.state === "ready") first.push(...enabling(path, before, server));
      if (before?.state !== "ready") continue;
      if (server.weight !== before.weight) {
        (server.weight > before.weight ? first : last).push(setWeight(path, server.weight));
      }
      if (server.state !== "ready") last.push({ line: `set server ${path} state maint` });
    }
  }
  const added = MAPS.flatMap((name) => {
    const had = actual.maps[name];
    const changed = [...desired.maps[name]].filter(([key, value]) => had.get(key) !== value);
    if (name === "routes") changed.sort(([a], [b]) => narrowestFirst(a, b));
    return changed.map(([key, value]) => ({
      line: `${had.has(key) ? "set" : "add"} map ${mapFile(directory, name)} ${key} ${value}`,
    }));
  });
  const removed = MAPS.toReversed().flatMap((name) => {
    const keys = [...actual.maps[name].keys()].filter((key) => !desired.maps[name].has(key));
    if (name === "routes") keys.sort((a, b) => narrowestFirst(b, a));
    return keys.map((key) => ({ line: `del map ${mapFile(directory, name)} ${key}` }));
  });
  const removals = [removed, last].filter((commands) => commands.length > 0);
  return [...first, ...added, ...removals.flatMap((commands) => [AWAIT_THREADS, ...commands])];
}

/** A wide route must not get the requests of a protected one within it, not even for a moment. */
function narrowestFirst(a: string, b: string): number {
  return Number(a.startsWith("*")) - Number(b.startsWith("*")) || b.length - a.length;
}

function enabling(path: string, before: Server | undefined, server: Server): readonly Command[] {
  if (before?.state === "ready") return [];
  const ready = { line: `set server ${path} state ready` };
  if (before === undefined) {
    const line = `add server ${path} ${serverArguments(path, server)}`;
    return [{ line, answer: /^New server registered/ }, ready];
  }
  const line = `set server ${path} addr ${server.address} port ${server.port}`;
  const moving = targetOf(before) === targetOf(server) ? [] : [{ line, answer: /changed/ }];
  return [...moving, setWeight(path, server.weight), ready];
}

function setWeight(path: string, weight: number): Command {
  return { line: `set server ${path} weight ${weight}` };
}
