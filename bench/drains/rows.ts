/** The rows of the part "drains": which server answers which protocol, and what Weft promises for it. */

export type Protocol = "HTTP/1.1" | "HTTPS" | "HTTP/2" | "gRPC" | "WebSockets";
export type Server = "nginx" | "Node.js" | "Caddy";
export type Balancer = "HAProxy" | "nginx";
/** The server's reaction to its stop signal. */
export type Stop = "graceful" | "exits";

export const DISTANCES = ["near", "far"] as const;
export type Distance = (typeof DISTANCES)[number];
/** The round trip of the far clients. */
export const FAR_MS = 80;

export interface Row {
  readonly protocol: Protocol;
  readonly server: Server;
  readonly stop: Stop;
  /** Runs on the clients' machine, and keeps its connections to the mesh. */
  readonly balancer?: Balancer;
  /** The size of each answer of Node.js. Its last bytes are still on their way when a graceful server exits. */
  readonly answerKB?: number;
  /** The clients that must lose nothing with Weft's default. */
  readonly promised: readonly Distance[];
}

const behind = (balancer: Balancer): readonly Row[] => [
  { protocol: "HTTP/1.1", balancer, server: "Node.js", stop: "graceful", promised: DISTANCES },
  { protocol: "HTTP/1.1", balancer, server: "Node.js", stop: "exits", promised: DISTANCES },
  { protocol: "HTTP/1.1", balancer, server: "Caddy", stop: "graceful", promised: [] },
  { protocol: "HTTP/1.1", balancer, server: "Caddy", stop: "exits", promised: [] },
];

/**
 * nginx and Caddy close idle connections at their stop signal, and a request may cross that. Only Weft's
 * `Connection: close` prevents it, which needs plain HTTP/1.1 and a `Connection: keep-alive`. Caddy sends none.
 */
export const ROWS: readonly Row[] = [
  { protocol: "HTTP/1.1", server: "nginx", stop: "graceful", promised: DISTANCES },
  { protocol: "HTTP/1.1", server: "Node.js", stop: "graceful", promised: DISTANCES },
  { protocol: "HTTP/1.1", server: "Node.js", stop: "exits", promised: DISTANCES },
  { protocol: "HTTP/1.1", server: "Caddy", stop: "graceful", promised: [] },
  { protocol: "HTTP/1.1", server: "Caddy", stop: "exits", promised: [] },
  ...behind("HAProxy"),
  ...behind("nginx"),
  { protocol: "HTTPS", server: "nginx", stop: "graceful", promised: [] },
  { protocol: "HTTPS", server: "Caddy", stop: "graceful", promised: [] },
  { protocol: "HTTPS", server: "Node.js", stop: "graceful", promised: DISTANCES },
  { protocol: "HTTPS", server: "Node.js", stop: "exits", promised: [] },
  { protocol: "HTTPS", answerKB: 100, server: "Node.js", stop: "graceful", promised: DISTANCES },
  { protocol: "HTTP/2", server: "nginx", stop: "graceful", promised: [] },
  { protocol: "HTTP/2", server: "Caddy", stop: "graceful", promised: [] },
  { protocol: "HTTP/2", server: "Node.js", stop: "graceful", promised: [] },
  { protocol: "HTTP/2", server: "Node.js", stop: "exits", promised: [] },
  { protocol: "gRPC", server: "Node.js", stop: "graceful", promised: DISTANCES },
  { protocol: "gRPC", server: "Node.js", stop: "exits", promised: [] },
  { protocol: "WebSockets", server: "Node.js", stop: "graceful", promised: DISTANCES },
  { protocol: "WebSockets", server: "Node.js", stop: "exits", promised: [] },
];

export function hasTLS(protocol: Protocol): boolean {
  return protocol === "HTTPS" || protocol === "HTTP/2";
}

/** Such as "HTTP/1.1 behind HAProxy". */
export function trafficOf({ protocol, balancer, answerKB }: Row): string {
  if (answerKB !== undefined) return `${protocol}, answers of ${answerKB} kB`;
  return balancer === undefined ? protocol : `${protocol} behind ${balancer}`;
}

/** Such as "HTTPS, nginx, graceful". */
export function titleOf(row: Row): string {
  return `${trafficOf(row)}, ${row.server}, ${row.stop}`;
}
