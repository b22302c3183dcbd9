/** The commands of HAProxy's runtime API that turn one state of its tables into another. */

import { serverArguments } from "./backend-config.ts";
import { type Server, type Tables, targetOf } from "./desired-tables.ts";
import { mapFile } from "./haproxy-tables.ts";
import { mapSteps } from "./map-steps.ts";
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
  const ofMaps = mapSteps(actual.maps, desired.maps).map((step) =>
    step.map(({ verb, map, key, value = "" }) => ({
      line: `${verb} map ${mapFile(directory, map)} ${key} ${value}`.trimEnd(),
    })),
  );
  const steps = [first, ...ofMaps, last].filter((step) => step.length > 0);
  return steps.flatMap((step) => [...step, AWAIT_THREADS]);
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
