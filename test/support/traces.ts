/**
 * The state of a host as its administrator sees it: links, routes, rules, sockets, containers. Comparing two
 * states shows what was left behind.
 */

import assert from "node:assert/strict";
import type { Host } from "../../src/lab/host.ts";
import { until } from "../../src/lab/until.ts";
import { get } from "./get.ts";

export type Traces = Readonly<Record<string, readonly string[]>>;

/** The sorted lines of each command, without values that change by themselves. */
const COMMANDS: Readonly<Record<string, readonly string[]>> = {
  rules: ["nft", "list", "ruleset"],
  routes: ["ip", "-4", "route", "show", "table", "all"],
  "IPv6 routes": ["ip", "-6", "route", "show", "table", "all"],
  "policy rules": ["ip", "rule"],
  links: ["ip", "-brief", "link"],
  neighbours: ["ip", "neigh", "show", "nud", "permanent"],
  "proxied neighbours": ["ip", "neigh", "show", "proxy"],
  forwarding: ["bridge", "fdb", "show"],
  listeners: ["ss", "-Hltnu"],
};

/** Reads a host's state. `more` are additional commands. */
export async function tracesOf(
  host: Host,
  more: Readonly<Record<string, readonly string[]>> = {},
): Promise<Traces> {
  const looks = Object.entries({ ...COMMANDS, ...more }).map(async ([what, argv]) => {
    const text = await host.execOk(argv);
    return [what, normalised(text)] as const;
  });
  return {
    ...Object.fromEntries(await Promise.all(looks)),
    ...(await containersAndNetworks(host)),
  };
}

async function containersAndNetworks({ engineSocket }: Host): Promise<Traces> {
  const containers = await get(engineSocket, "/containers/json?all=1");
  const networks = await get(engineSocket, "/networks");
  return {
    containers: (containers as { Id: string; Names: readonly string[] }[])
      .map(({ Id, Names }) => `${Id} ${Names.join()}`)
      .sort(),
    networks: (networks as { Name: string; Driver: string }[])
      .map(({ Name, Driver }) => `${Name} ${Driver}`)
      .sort(),
  };
}

/** Kernel settings that are no traces: counters, and values that follow the load. */
const VOLATILE = /nf_conntrack_count|\.gc_|nf_conntrack_generic|random|neigh\.[^.]+\.(gc|locktime)/;
const FILES = [
  "/run/weft",
  "/run/weft.sock",
  "/run/docker/plugins",
  "/etc/docker",
  "/etc/firewalld",
  "/etc/ufw",
  "/var/lib/weft",
];

/**
 * Like `tracesOf`, with everything that a reset must remove: also files, plugins, processes and kernel settings.
 */
export async function everythingOf(
  host: Host,
  more: Readonly<Record<string, readonly string[]>> = {},
): Promise<Traces> {
  const traces = await tracesOf(host, more);
  const { Plugins } = (await get(host.engineSocket, "/info")) as {
    readonly Plugins: { readonly Network: readonly string[] };
  };
  // `find` fails if some of these paths do not exist.
  const files = await host.exec(["find", ...FILES]);
  const processes = await host.execOk(["ps", "-eo", "args"]);
  // Newer versions fail if any setting is unreadable.
  const sysctls = await host.exec(["sysctl", "-a", "--pattern", "^net\\."]);
  return {
    ...traces,
    plugins: Plugins.Network,
    files: linesOf(files.stdout),
    processes: linesOf(processes).filter((line) => /bin\/weft|cli\/main|keeper/.test(line)),
    sysctls: linesOf(sysctls.stdout).filter((line) => !VOLATILE.test(line)),
  };
}

/** Fails with the added and removed lines of each command. */
export function assertSameTraces(host: Host, before: Traces, after: Traces): void {
  assert.deepEqual(difference(before, after), {}, `traces on ${host.name}`);
}

/** Waits until a host with a running daemon has this state again. */
export async function tracesReturnTo(host: Host, before: Traces): Promise<void> {
  const isSame = async () => {
    assertSameTraces(host, before, await tracesOf(host));
    return true;
  };
  await until(isSame, { what: `${host.name} to be as before`, intervalMs: 250 });
}

/** Lines only in `after` begin with +, and lines only in `before` with -. */
export function difference(before: Traces, after: Traces): Record<string, string[]> {
  const found: Record<string, string[]> = {};
  for (const what of new Set([...Object.keys(before), ...Object.keys(after)])) {
    const [was, is] = [before[what] ?? [], after[what] ?? []];
    const changes = [
      ...without(is, was).map((line) => `+ ${line}`),
      ...without(was, is).map((line) => `- ${line}`),
    ];
    if (changes.length > 0) found[what] = changes;
  }
  return found;
}

/**
 * Removes values that are no traces: counters, queue lengths, and the carrier of a bridge without containers.
 */
function normalised(text: string): string[] {
  return (
    text
      // Expiring elements go by themselves. The others get a line each, so that a removed one changes no other line.
      .replaceAll(/elements = \{([^}]*)\}/g, (_all, elements: string) =>
        elements.includes(" expires ") ? "" : elements.replaceAll(",", "\n"),
      )
      .split("\n")
      .map((line) => line.replace(/^(docker0|br-\S+) .*(UP|DOWN|UNKNOWN) .*/, "$1"))
      .map((line) => line.replace(/counter packets \d+ bytes \d+/g, "counter"))
      .map((line) => line.replace(/^((?:tcp|udp)\s+\S+)\s+\d+\s+\d+/, "$1"))
      .map((line) => line.replace(/expires \S+| linkdown/g, "").trim())
      // A new link gets its own address after duplicate address detection, and its groups when the kernel joins
      // them.
      .filter(
        (line) => line !== "" && !line.startsWith("local fe80:") && !line.startsWith("33:33:"),
      )
      .sort()
  );
}

function without(lines: readonly string[], others: readonly string[]): string[] {
  const left = [...others];
  return lines.filter((line) => {
    const index = left.indexOf(line);
    if (index < 0) return true;
    left.splice(index, 1);
    return false;
  });
}

function linesOf(text: string): string[] {
  return text.split("\n").filter((line) => line !== "");
}
