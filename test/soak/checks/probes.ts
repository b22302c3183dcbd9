/** Sends requests from the clients, and compares their outcomes with what the manual promises. */
import type { Outcome, Request } from "../programs/client.ts";
import type { Client } from "./clients.ts";
import { breach, type Fault } from "./fault.ts";

/** The time for an answer on a busy machine. An answer that must not come gets it too, or the check could miss it. */
export const ANSWER_MS = 4_000;

export interface Probe {
  readonly service: string;
  readonly client: Client;
  readonly request: Request;
  /** Text that the answer must have. Undefined if no answer may come. */
  readonly answer: string | undefined;
}

export interface Probed extends Probe {
  readonly outcome: Outcome;
}

/** Makes all requests at once. */
export async function send<Sent extends Probe>(
  probes: readonly Sent[],
  method: "call" | "callIfRunning" = "call",
): Promise<readonly (Sent & Probed)[]> {
  const calls = [...Map.groupBy(probes, ({ client }) => client)].map(async ([client, own]) => {
    const outcomes = await client[method]({ requests: own.map(({ request }) => request) });
    return own.map((probe, index) => ({ ...probe, outcome: outcomes[index] as Outcome }));
  });
  return (await Promise.all(calls)).flat();
}

/** `isForbidden` selects the answers that must never come. Other wrong outcomes may belong to a change under way. */
export function faultsOf(
  probed: readonly Probed[],
  isForbidden: (probe: Probe, body: string) => boolean,
): readonly Fault[] {
  return probed.flatMap((probe) => {
    const { service, answer, outcome } = probe;
    const expected = `${service} ${answer === undefined ? "is closed for" : "answers"} ${wayOf(probe)}`;
    if (outcome.kind === "failure")
      return answer === undefined ? [] : [{ expected, seen: outcome.error, service }];
    if (answer !== undefined && outcome.body.includes(answer)) return [];
    const seen = outcome.body.trim();
    if (isForbidden(probe, outcome.body)) return [breach(expected, seen)];
    return [answer === undefined ? { expected, seen } : { expected, seen, service }];
  });
}

export function wayOf({ client, request }: Probe): string {
  return `${client.name} at ${describeRequest(request)}`;
}

export function describeRequest(request: Request): string {
  const { address, port, localAddress } = request;
  const from = localAddress === undefined ? "" : ` from ${localAddress}`;
  if (request.kind === "udp") {
    return `udp://${address}:${port}${from}${request.localPort === undefined ? "" : " as the task's peer"}`;
  }
  const { certificate, path = "/", host } = request;
  const url = `${certificate === undefined ? "http" : "https"}://${address}:${port}${path}`;
  return `${url}${host === undefined ? "" : ` for ${host}`}${from}`;
}
