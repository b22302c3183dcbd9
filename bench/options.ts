/** The benchmark's command line. */
import { parseArgs } from "node:util";
import { InvalidParameterError } from "../src/base/errors.ts";

export const PARTS = [
  "paths",
  "scale",
  "control",
  "commands",
  "starts",
  "images",
  "deploys",
  "snapshots",
  "drains",
  "https",
  "failures",
  "overload",
  "floating",
  "size",
  "managers",
  "idle",
  "swarm",
  "encryption",
  "wear",
] as const;
export type Part = (typeof PARTS)[number];

export interface Options {
  readonly parts: readonly Part[];
  readonly isQuick: boolean;
  /** Parts of the titles of the rows that "commands", "deploys" and "overload" measure. Empty for all. */
  readonly rows: readonly string[];
  readonly format: "table" | "json";
  /** The file for the chart of the paths. */
  readonly chart: string | undefined;
  /** The documentation page whose tables are replaced. */
  readonly page: string | undefined;
  readonly help: boolean;
}

export const USAGE = `Usage: node bench/main.ts [OPTIONS]

Measures Weft on hosts of the lab. Needs root. Parts:
  paths       published ports, compared with plain routing and with proxies
  scale       thousands of services in one kernel
  control     joining, deploying and stopping, compared with Docker Swarm
  commands    deploy, logs, why and the other commands of daily work at two sizes, compared with Docker Swarm
  starts      CPU time for a task's start on two Docker Engines, compared with Docker Swarm
  images      a deploy of one changed file in an image of 300 MB, compared with Docker Swarm and a registry
  deploys     the wait for a health check, compared with Docker Swarm, and etcd after 40 deploys of 10 MB
  snapshots   a volume of 500 MB and one of 5 GB, compared with tar into restic on one host
  drains      requests that an update loses, by protocol and server, compared with a stop signal at once
  https       host names: requests for each core, lost requests and changed routes, compared with Traefik and Caddy
  failures    hosts that crash or lose their network, compared with Docker Swarm
  overload    pauses, cut links, slow disks and little CPU time, compared with Docker Swarm
  floating    a floating address moves under clients, compared with keepalived
  size        10 and 30 real nodes with 100 services: a deploy, an update, crashes, and the cost at rest
  managers    three managers with 1,000 simulated nodes and 20,000 tasks
  idle        three managers at rest, and the loss of their leader, compared with Docker Swarm
  swarm       instructions for a request, compared with Docker Swarm, on emulated kernels of Debian 12 and 13
  encryption  instructions for an encrypted request, compared with Docker Swarm and plain WireGuard, on an emulated kernel
  wear        memory, descriptors, files and kernel objects over 3,000 starts of tasks

Options:
      --only PART      Measure this part; may be given more than once (default all)
      --quick          Fewer rounds and sizes: some minutes
      --row TEXT       In commands, deploys and overload, measure the rows with this text; may be repeated
      --format FORMAT  table or json, on standard output (default table)
      --chart FILE     Draw the paths as SVG. Needs an idle machine
      --page FILE      Replace the users' tables in this Markdown page. Needs an idle machine
`;

export function parseOptions(words: readonly string[]): Options {
  const { values } = parseArgs({
    args: [...words],
    options: {
      only: { type: "string", multiple: true },
      quick: { type: "boolean", default: false },
      row: { type: "string", multiple: true, default: [] },
      format: { type: "string", default: "table" },
      chart: { type: "string" },
      page: { type: "string" },
      help: { type: "boolean", default: false },
    },
  });
  const { format, chart, page, help } = values;
  if (format !== "table" && format !== "json") {
    throw new InvalidParameterError(`--format is table or json, not ${format}`);
  }
  if (values.row.length > 0 && page !== undefined) {
    throw new InvalidParameterError("--page needs all rows: omit --row");
  }
  const parts = (values.only ?? PARTS).map(partOf);
  return { parts, isQuick: values.quick, rows: values.row, format, chart, page, help };
}

function partOf(word: string): Part {
  const part = PARTS.find((one) => one === word);
  if (part === undefined) {
    throw new InvalidParameterError(`--only is one of ${PARTS.join(", ")}, not ${word}`);
  }
  return part;
}
