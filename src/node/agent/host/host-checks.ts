/** The checks of a host that both the daemon and `weft doctor` make. Pure. */

import type { DiskSpace } from "../../../base/disk/disk-space.ts";
import { FIREWALLS, type HostProblem } from "../../../shared/cluster/objects/host-problem.ts";
import { HTTP_PORT, HTTPS_PORT } from "../../../shared/cluster/routes/http-labels.ts";
import type { Forwarding } from "../../datapath/index.ts";
import type { ConntrackUsage, FirewallStates } from "./host-probes.ts";

/** The Engine needs some megabytes to start a container. */
const FULL_BYTES = 4 * 1024 ** 2;
/** A disk is nearly full below both limits of one pair. */
const LOW = [
  { share: 0.1, bytes: 1024 ** 3 },
  { share: 0.02, bytes: 4 * 1024 ** 3 },
];
/** A table that is this full overflows at the next burst of connections. */
const CONNECTIONS_SHARE_MAX = 0.9;

export function diskProblems({ path, totalBytes, freeBytes }: DiskSpace): readonly HostProblem[] {
  const isLow = LOW.some(({ share, bytes }) => freeBytes < Math.min(share * totalBytes, bytes));
  return isLow ? [{ kind: "disk", path, isFull: freeBytes < FULL_BYTES }] : [];
}

export function flowProblems(found: ConntrackUsage | undefined): readonly HostProblem[] {
  return found && found.count >= found.max * CONNECTIONS_SHARE_MAX
    ? [{ kind: "flows", max: found.max }]
    : [];
}

export function forwardingProblems({ drops, engineRules }: Forwarding): readonly HostProblem[] {
  const problems: HostProblem[] = drops ? [{ kind: "forwarding" }] : [];
  return engineRules === "flushed" ? [...problems, { kind: "engine-rules" }] : problems;
}

export function firewallProblems(states: FirewallStates): readonly HostProblem[] {
  return FIREWALLS.flatMap((firewall) => {
    const state = states[firewall];
    const isOpen = firewall === "ufw" ? isOpenInUfw : isOpenInFirewalld;
    const closed = PORTS.filter((port) => state !== undefined && !isOpen(state, port));
    return closed.length === 0
      ? []
      : { kind: "firewall", firewall, ports: closed.map(({ port }) => port) };
  });
}

/** The ports with their names in firewalld. */
const PORTS = [
  { port: HTTP_PORT, service: "http" },
  { port: HTTPS_PORT, service: "https" },
] as const;
type Port = (typeof PORTS)[number];

/** Any rich rule may open the port for the clients that the user has chosen. */
function isOpenInFirewalld(zone: string, { port, service }: Port): boolean {
  const lines = zone.split("\n").map((line) => line.trim().split(" "));
  const listed = (key: string) => lines.find(([first]) => first === key) ?? [];
  return (
    listed("target:").includes("ACCEPT") ||
    listed("services:").includes(service) ||
    listed("ports:").some((ports) => includesPort(ports, port)) ||
    lines.some((words) => words[0] === "rule" && words.includes("accept"))
  );
}

/** A rule for any client counts. */
function isOpenInUfw(status: string, { port }: Port): boolean {
  if (!/^Default: (?:deny|reject) \(incoming\)/m.test(status)) return true;
  return status.split("\n").some((line) => {
    const [to = "", from] = line.split(/ (?:ALLOW|LIMIT) IN /);
    return from !== undefined && to.split(" ").some((word) => includesPort(word, port));
  });
}

/** For lists such as "80", "80,443/tcp", "1-1024/tcp" and "1:1024/tcp". */
function includesPort(list: string, port: number): boolean {
  const [ranges = "", protocol = "tcp"] = list.split("/");
  return (
    protocol === "tcp" &&
    ranges.split(",").some((range) => {
      const [first = Number.NaN, last = first] = range.split(/[-:]/).map(Number);
      return first <= port && port <= last;
    })
  );
}
