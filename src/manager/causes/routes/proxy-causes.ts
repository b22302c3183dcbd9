/** The problems that a node has reported about its HTTP proxy. */
import { unreachable } from "../../../base/assert.ts";
import type { Node, ProxyProblem } from "../../../shared/cluster/objects.ts";
import { type Cause, cause } from "../cause.ts";
import { someOf } from "../words.ts";

/** The problems that concern all routes of the node. */
export function proxyCauses({ id, description }: Node): readonly Cause[] {
  return (description?.proxyProblems ?? [])
    .filter((problem) => problem.kind !== "route" && !("hosts" in problem))
    .map((problem) => proxyCause(problem, [id]));
}

export function proxyCause(problem: ProxyProblem, nodeIDs: readonly string[]): Cause {
  const isPort = problem.kind === "port-conflict";
  return cause({
    kind: isPort ? "port-conflict" : "proxy",
    severity: problem.kind === "access-log" ? "warning" : "failing",
    ...wordsOf(problem),
    nodeIDs,
    ports: isPort ? [`tcp/${problem.port}`] : [],
  });
}

function wordsOf(problem: ProxyProblem): Pick<Cause, "problem" | "fix"> {
  switch (problem.kind) {
    case "missing":
      return {
        problem: "host names are not served: HAProxy is not installed",
        fix: "Install the package haproxy there. Weft starts it by itself.",
      };
    case "too-old":
      return {
        problem: `host names are not served: HAProxy ${problem.version} is too old`,
        fix: "Install a newer HAProxy there. 'weft doctor' names the oldest version that works.",
      };
    case "failed":
      return {
        problem: `the proxy does not work: ${problem.message}`,
        fix: "Run 'weft doctor' there, and read the daemon's log. Weft starts the proxy again by itself.",
      };
    case "port-conflict":
      return {
        problem: `port ${problem.port}/tcp of the proxy: address already in use`,
        fix: "Stop the host's program that has the port ('weft doctor' there names it). The proxy then takes the port.",
      };
    case "access-log":
      return {
        problem: `requests are not logged: ${problem.message}`,
        fix: "Start systemd-journald there, or run 'weft http --access-log off'.",
      };
    case "route":
      return {
        problem: `the host names are not served: ${problem.message}`,
        fix: "Correct the service's labels weft.http.* and weft.publish.address, or the node's publish-default-address.",
      };
    case "certificate":
      return {
        problem: `the proxy refuses the certificate of ${someOf(problem.hosts)}: ${problem.message}`,
        fix: "Name a secret with another certificate and its key in the label weft.http.tls.",
      };
    case "other-certificate":
      return {
        problem: `clients of ${someOf(problem.hosts)} get another certificate, for ${problem.message}`,
        fix: "Clients of an IP address send no name, so all addresses need one certificate, and a cluster without a default service. Below a wildcard, use an EC key.",
      };
    case "no-keys":
      return {
        problem: `port ${problem.port}/tcp is closed, because the node has had no keys since its boot`,
        fix: "The node gets them when it reaches a manager.",
      };
    default:
      return unreachable(problem);
  }
}
