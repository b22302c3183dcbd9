/** Judges the facts about the HTTP proxy. Only services with host names need it, so no finding is a failure. Pure. */
import { HAPROXY_OLDEST } from "../../node/proxy/haproxy-program.ts";
import { HTTP_PORT, HTTPS_PORT } from "../../shared/cluster/http-labels.ts";
import { LABELS } from "../../shared/cluster/labels/label-table.ts";
import { type Finding, ok, warn } from "./finding.ts";
import type { ProxyFacts } from "./probe-proxy.ts";

/** The ports with their names in firewalld. */
const PORTS = [
  { port: HTTP_PORT, service: "http" },
  { port: HTTPS_PORT, service: "https" },
] as const;
type Port = (typeof PORTS)[number];

export function proxyFindings(
  { program, firewalld, ufw }: ProxyFacts,
  usesDnf: boolean,
): Finding[] {
  return [
    programFinding(program, usesDnf),
    ...closed(
      "firewalld's default zone",
      (port) => firewalld === undefined || isOpenInFirewalld(firewalld, port),
      "firewall-cmd --permanent --add-service=http --add-service=https && firewall-cmd --reload",
    ),
    ...closed("ufw", (port) => ufw === undefined || isOpenInUfw(ufw, port), "ufw allow 80,443/tcp"),
  ];
}

function programFinding(program: ProxyFacts["program"], usesDnf: boolean): Finding {
  const without = (problem: string, fix: string) =>
    warn(
      "proxy",
      `${problem}, so this node serves no host names`,
      `nothing, unless a service has the label ${LABELS.httpHost.name}. Then ${fix}`,
    );
  switch (program.kind) {
    case "found":
      return ok("proxy", `HAProxy ${program.version} can serve host names`);
    case "missing":
      return without(
        "HAProxy is not installed",
        `run ${usesDnf ? "dnf" : "apt-get"} install haproxy`,
      );
    case "too-old":
      return without(`HAProxy ${program.version} is too old`, `install ${HAPROXY_OLDEST} or newer`);
    case "broken":
      return without(program.message, "install the package haproxy again");
  }
}

function closed(firewall: string, isOpen: (port: Port) => boolean, fix: string): Finding[] {
  const ports = PORTS.filter((port) => !isOpen(port)).map(({ port }) => `${port}/tcp`);
  if (ports.length === 0) return [];
  return [warn("firewall", `${firewall} does not open the proxy's ${ports.join(" and ")}`, fix)];
}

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
