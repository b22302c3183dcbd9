/** The common parts of all clients. */
import { setTimeout as pause } from "node:timers/promises";
import { hasTLS, type Protocol } from "../rows.ts";

export interface Target {
  readonly protocol: Protocol;
  readonly host: string;
  readonly port: number;
  /** A file with the server's certificate. */
  readonly certificate: string;
}

/** Reports one request of a connection. `loss` is the reason if it was lost. */
export type Report = (connection: number, loss?: string) => void;

/** Sends POSTs or messages on this many kept connections, until its process ends. */
export type Client = (target: Target, connections: number, report: Report) => Promise<unknown>;

/** A request without an answer after this time is lost. */
export const TIMEOUT_MS = 10_000;
/** The pause after an answer is random, up to this time. */
export const PAUSE_MS_MAX = 400;
export const BODY = "one order";

export function randomPause(): Promise<void> {
  return pause(Math.random() * PAUSE_MS_MAX);
}

/** A client of a function that serves one connection. Each starts at another moment. */
export function eachConnection(
  serve: (target: Target, report: (loss?: string) => void) => Promise<void>,
): Client {
  return (target, connections, report) =>
    Promise.all(
      Array.from({ length: connections }, async (_, connection) => {
        await randomPause();
        await serve(target, (loss) => report(connection, loss));
      }),
    );
}

export function urlOf({ protocol, host, port }: Target): string {
  return `${hasTLS(protocol) ? "https" : "http"}://${host}:${port}/`;
}
