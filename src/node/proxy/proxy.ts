/** The node's HTTP proxy, as the agent sees it. */

import type { FailingRoute } from "../../shared/cluster/objects/proxy-problem.ts";
import type { ProxyProblem } from "../../shared/cluster/objects.ts";
import { type UserLists } from "../../shared/cluster/routes/htpasswd.ts";
import { type HttpRoute } from "../../shared/cluster/routes/http-labels.ts";
import { type ProxySettings } from "../../shared/cluster/routes/proxy-settings.ts";
import type { RouteCounts } from "../../shared/mesh/route-counts.ts";

export * from "../../shared/mesh/route-counts.ts";
export type { ProxyProblem };

/** All that the proxy serves. It runs only while there is a route and a port. */
export interface ProxyView {
  /** The ports that no service publishes. The proxy binds them at all addresses. */
  readonly ports: ProxyPorts;
  /** The host's addresses or networks at which connections are accepted. All when absent. */
  readonly boundTo?: readonly string[];
  /** The node's address in the ingress network. Connections to tasks come from it. */
  readonly source?: string;
  /** The routes. If two have the same host and path, the first gets the requests. */
  readonly routes: readonly ProxyRoute[];
  /**
   * The certificates. Absent until a manager has sent them. The proxy then keeps the certificates and the thumbprint that
   * it has.
   */
  readonly tls?: ProxyTLS;
  /** The users of protected routes. Absent until a manager has sent them. */
  readonly userLists?: UserLists;
  readonly settings?: ProxySettings;
}

export interface ProxyPorts {
  readonly http?: number;
  readonly https?: number;
}

export interface ProxyTLS {
  readonly certificates: readonly ProxyCertificate[];
  /** The thumbprint of the ACME account's key (RFC 7638). With it the proxy answers HTTP-01 for routes with `tls: "auto"`. */
  readonly thumbprint?: string;
}

export interface ProxyCertificate {
  /** The routes' hosts for which it is presented. */
  readonly hosts: readonly string[];
  /** The certificate, its chain and its key. */
  readonly pem: string;
}

export interface ProxyRoute extends Pick<HttpRoute, "name" | "isDefault" | "options"> {
  readonly serviceID: string;
  /** The host names, as in `HttpRoute`. An exact name comes before a wildcard, then a longer path before a shorter one. */
  readonly hosts: readonly string[];
  readonly path?: string;
  /**
   * The source of the route's certificates. Unless it is "off", HTTP is redirected to HTTPS for each host that has a
   * certificate.
   */
  readonly tls: "auto" | "off" | "secret";
  /** Addresses or networks of the clients that may send requests. All when absent. */
  readonly allow?: readonly string[];
  /** The host's addresses or networks at which the route is answered. All when absent. */
  readonly boundTo?: readonly string[];
  /** Live and draining tasks. Requests that are in progress at any other task are ended after a few seconds. */
  readonly servers: readonly ProxyServer[];
  /** The next task is about to start. While no server has a share, requests wait for it. */
  readonly awaited?: true;
  /** The nodes of all live servers may have failed. Requests wait, because they would use up their retries. */
  readonly suspect?: true;
  /** While several versions serve, a browser's GET requests stay with one server. Its order in `servers` decides which. */
  readonly keepsBrowsers?: true;
}

/** The service's ID, and after a dot the name of a further route. */
export function routeID({ serviceID, name }: ProxyRoute): string {
  return name === undefined ? serviceID : `${serviceID}.${name}`;
}

export interface ProxyServer {
  /** The task's IPv4 address. */
  readonly address: string;
  readonly port: number;
  readonly scheme?: "https";
  /**
   * Whether the server gets new requests. The proxy closes its connections to a draining server when their requests have
   * ended.
   */
  readonly state: "live" | "draining";
  /** The server's weight, relative to the route's other live servers. With 0 it gets only the clients of its slot. */
  readonly share: number;
  /** The task's slot, only for sticky services. A cookie keeps each client with the live server of one slot, on every node. */
  readonly slot?: number | string;
  /** The task is a canary. Its clients stay with it, although an older task has the same slot. */
  readonly canary?: true;
  /**
   * The server gets a request again after a 404, even if it drains. One server of each version has this while there are
   * several.
   */
  readonly takesRepeats?: true;
}

export interface HttpProxy {
  /**
   * Resolves when new requests follow this view or a later one, or when `problems` says why not. It never rejects.
   * The proxy then keeps the view by itself, for example after a crash of HAProxy.
   */
  apply(view: ProxyView): Promise<void>;
  /** The proxy's problems. It is the same array until they change. */
  readonly problems: readonly ProxyProblem[];
  /** Calls the listener when `problems` has changed. Returns a function that ends this. */
  onProblems(listener: () => void): () => void;
  /** The counts of requests, by service ID. */
  counts(): Promise<ReadonlyMap<string, RouteCounts>>;
  /** Judges the requests since the earlier calls. */
  failingRoutes(): Promise<readonly FailingRoute[]>;
  /** Replaces a process that has accepted none of its waiting clients since the last call, or whose files a package has replaced. */
  checkProcess(): Promise<void>;
  /** Stops following the view, and leaves HAProxy running for the next daemon. */
  stop(): Promise<void>;
  /** Stops, ends HAProxy and removes its files. */
  remove(): Promise<void>;
}
