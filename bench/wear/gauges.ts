/** Reads everything on a host that could grow with use. */
import type { Host } from "../../src/lab/host.ts";
import { get } from "../../test/support/get.ts";
import { tracesOf } from "../../test/support/traces.ts";

export interface Gauge {
  readonly name: string;
  readonly unit: "bytes" | "count";
  readonly value: number;
}

/** The daemon needs this environment, and passes it to the keeper. */
export const GAUGES_ENV = {
  NODE_OPTIONS: `--expose-gc --import=${import.meta.resolve("./heap-server.mjs")}`,
};

const DIRECTORIES = ["/var/lib/weft", "/run/weft"];

export async function gaugesOf(host: Host): Promise<readonly Gauge[]> {
  const traces = await tracesOf(host, { mounts: ["cat", "/proc/mounts"] });
  const gauges = [
    ...(await ofWeft(host, "daemon")),
    ...(await ofWeft(host, "keeper")),
    ...(await ofProcesses(host, "proxy", await linesOf(host, "pgrep", "-x", "haproxy"))),
    ...(await ofFiles(host)),
    ...Object.entries(traces).map(([name, lines]) => count(name, lines)),
  ];
  return gauges.map((gauge) => ({ ...gauge, name: `${host.name} ${gauge.name}` }));
}

async function ofWeft(host: Host, program: string): Promise<readonly Gauge[]> {
  const heap = (await get(host.path(`/run/heap-${program}.sock`), "/")) as {
    pid: number;
    objects: number;
    data: number;
    code: number;
  };
  return [
    { name: `${program}: heap, objects`, unit: "count", value: heap.objects },
    bytes(`${program}: heap, data`, [heap.data]),
    bytes(`${program}: heap, code`, [heap.code]),
    ...(await ofProcesses(host, program, [`${heap.pid}`])),
  ];
}

async function ofProcesses(
  host: Host,
  program: string,
  pids: readonly string[],
): Promise<readonly Gauge[]> {
  const paths = (name: string) => pids.map((pid) => `/proc/${pid}/${name}`);
  const kilobytes = await linesOf(host, "awk", "/^RssAnon:/ { print $2 }", ...paths("status"));
  return [
    bytes(
      `${program}: memory`,
      kilobytes.map((size) => 1_024 * Number(size)),
    ),
    count(`${program}: descriptors`, await listed(host, paths("fd"))),
  ];
}

async function ofFiles(host: Host): Promise<readonly Gauge[]> {
  const files = await listed(host, DIRECTORIES);
  const sizes = (isStore: boolean) =>
    files
      .filter((line) => line.includes("/store/") === isStore)
      .map((line) => Number.parseInt(line, 10));
  return [count("files", files), bytes("store", sizes(true)), bytes("other files", sizes(false))];
}

/** A line with the size and the path of each entry. */
function listed(host: Host, directories: readonly string[]): Promise<readonly string[]> {
  return linesOf(
    host,
    "find",
    ...directories,
    "-ignore_readdir_race",
    "-mindepth",
    "1",
    "-printf",
    "%s %p\n",
  );
}

async function linesOf(host: Host, ...argv: readonly string[]): Promise<readonly string[]> {
  return (await host.execOk(argv)).split("\n").filter((line) => line !== "");
}

function count(name: string, items: readonly string[]): Gauge {
  return { name, unit: "count", value: items.length };
}

function bytes(name: string, sizes: readonly number[]): Gauge {
  return { name, unit: "bytes", value: sizes.reduce((sum, size) => sum + size, 0) };
}
