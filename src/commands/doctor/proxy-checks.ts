/** Judges the facts about the HTTP proxy. Only services with host names need it, so no finding is a failure. Pure. */

import { command } from "../../base/text/shell-command.ts";
import { firewallProblems } from "../../node/agent/host/host-checks.ts";
import { HAPROXY_OLDEST } from "../../node/proxy/haproxy-program.ts";
import { LABELS } from "../../shared/cluster/labels/label-table.ts";
import { type Finding, findingOf, ok, warn } from "./finding.ts";
import type { ProxyFacts } from "./probe-proxy.ts";

const NO_KEYS = warn(
  "proxy",
  "the proxy has had no certificates since the boot, so this node serves no HTTPS",
  "start a manager that this node can reach",
);

/** Ubuntu 22.04, for example, has only HAProxy 2.4. */
const OTHER_SOURCES = "upgrade the system, or take a package that HAProxy's wiki lists";

export function proxyFindings(facts: ProxyFacts, usesDnf: boolean): Finding[] {
  const proxy = facts.lacksKeys ? NO_KEYS : programFinding(facts.program, usesDnf);
  const closed = firewallProblems(facts).map((found) => findingOf(found, "firewall"));
  // ufw and firewalld may have written the rules of iptables.
  return [proxy, ...(closed.length > 0 ? closed : iptables(facts.closedInIptables ?? []))];
}

function iptables(closed: readonly number[]): Finding[] {
  if (closed.length === 0) return [];
  return [
    warn(
      "firewall",
      `iptables does not open the proxy's ${closed.map((port) => `${port}/tcp`).join(" and ")}`,
      `run ${command("iptables", "-I", "INPUT", "-p", "tcp", "-m", "multiport", "--dports", closed.join(), "-j", "ACCEPT")}. Also add that rule to the file that loads your rules at boot`,
    ),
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
        `run ${usesDnf ? "dnf" : "apt-get"} install haproxy, if your system has ${HAPROXY_OLDEST} or newer. Otherwise ${OTHER_SOURCES}`,
      );
    case "too-old":
      return without(
        `HAProxy ${program.version} is too old`,
        `install ${HAPROXY_OLDEST} or newer: ${OTHER_SOURCES}`,
      );
    case "broken":
      return without(program.message, "install the package haproxy again");
  }
}
