/**
 * `/metrics`: this node's metrics for Prometheus. The API's socket always has the page. On request it is also served
 * at a TCP address without TLS. The page shows the services and their load, so the user chooses that address.
 */
import type { Server } from "node:http";
import { InvalidParameterError, NotFoundError } from "../../../../base/errors.ts";
import type { Startable } from "../../../../base/lifecycle.ts";
import type { Logger } from "../../../../base/logger.ts";
import { METRICS_CONTENT_TYPE, metricsPage } from "../../../../base/metrics/metrics.ts";
import { createServer } from "../../../../base/net/node-http.ts";
import type { Answer, ApiCall } from "../../request/call.ts";
import { sendError } from "../../request/http.ts";
import { parseTcpAddress, type TcpAddress } from "../../server/address.ts";
import { listenTcp } from "../../server/listeners.ts";

type MetricsPage = () => Promise<string>;

/** Simultaneous connections for metrics. The kernel's backlog refuses more. */
const CONNECTIONS_MAX = 16;
const REQUEST_TIMEOUT_MS = 10_000;

export async function getMetrics({ context, response }: ApiCall): Promise<Answer> {
  const page = metricsPage(await context.backend.metrics());
  response.writeHead(200, { "Content-Type": METRICS_CONTENT_TYPE });
  response.end(page);
  return undefined;
}

export type MetricsAddress = TcpAddress;

/** Throws what is wrong with it. */
export function parseMetricsAddr(text: string): MetricsAddress {
  const address = parseTcpAddress(text);
  if (address !== undefined) return address;
  throw new InvalidParameterError(
    `invalid address ${JSON.stringify(text)} for metrics: expected ADDRESS:PORT, as 127.0.0.1:9480`,
  );
}

export interface MetricsServerInit extends MetricsAddress {
  readonly page: MetricsPage;
  readonly log: Logger;
}

/** Serves only the metrics page, over TCP. */
export class MetricsServer implements Startable {
  readonly #init: MetricsServerInit;
  readonly #server: Server;

  constructor(init: MetricsServerInit) {
    this.#init = init;
    this.#server = createServer({ requestTimeout: REQUEST_TIMEOUT_MS }, (request, response) => {
      const path = request.url?.split("?", 1)[0];
      if (path !== "/metrics" || !["GET", "HEAD"].includes(request.method ?? "")) {
        sendError(response, new NotFoundError("page not found: there is /metrics"));
        return;
      }
      init.page().then(
        (page) => {
          response.writeHead(200, { "Content-Type": METRICS_CONTENT_TYPE });
          response.end(request.method === "HEAD" ? undefined : page);
        },
        (error: unknown) => {
          init.log.warn("the metrics cannot be collected", { error });
          sendError(response, error);
        },
      );
    });
    this.#server.maxConnections = CONNECTIONS_MAX;
  }

  /** Rejects when the address cannot be bound. */
  async start(): Promise<void> {
    const { host, port, log } = this.#init;
    await listenTcp(this.#server, { kind: "tcp", host, port });
    log.info("the metrics page listens", { host, port });
  }

  async stop(): Promise<void> {
    if (!this.#server.listening) return;
    await new Promise<void>((resolve) => {
      this.#server.close(() => resolve());
      this.#server.closeAllConnections();
    });
  }
}
