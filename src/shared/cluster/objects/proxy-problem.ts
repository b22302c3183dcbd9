/** What keeps a node's HTTP proxy from serving its routes. */

export type ProxyProblem =
  /** HAProxy is not installed. */
  | { readonly kind: "missing" }
  | { readonly kind: "too-old"; readonly version: string }
  /** HAProxy does not start or does not answer. */
  | { readonly kind: "failed"; readonly message: string }
  /** Another program of the host has the port. The proxy takes it when it is free. */
  | { readonly kind: "port-conflict"; readonly port: number }
  /** The port stays closed after a boot, until a manager has sent the certificates. */
  | { readonly kind: "no-keys"; readonly port: number }
  /** The proxy has the hosts' certificate, but clients get one for the names in `message`. */
  | {
      readonly kind: "other-certificate";
      readonly hosts: readonly string[];
      readonly message: string;
    }
  /** Requests are served, but not logged. */
  | { readonly kind: "access-log"; readonly message: string }
  /** The route is not served. */
  | { readonly kind: "route"; readonly serviceID: string; readonly message: string }
  /** The certificate is refused. The hosts keep their earlier one. */
  | { readonly kind: "certificate"; readonly hosts: readonly string[]; readonly message: string };

/** Whether the proxy answers no request at this port. */
export function closesPort(problem: ProxyProblem, port: number): boolean {
  if ("port" in problem) return problem.port === port;
  return ["missing", "too-old", "failed"].includes(problem.kind);
}

/** A route whose last requests at a node have all failed, although it has live tasks. */
export interface FailingRoute {
  readonly serviceID: string;
  /** Absent for the main route. */
  readonly name?: string;
  /**
   * `unanswered`: its present tasks have never sent a response. `rejected`: they have only sent status 400. `lapsed`:
   * they have stopped responding. `erring`: their last responses all had a status of 500 or more.
   */
  readonly kind: (typeof ROUTE_FAILURES)[number];
}

export const ROUTE_FAILURES = ["unanswered", "rejected", "lapsed", "erring"] as const;
