/** Connections of the LAN client that stay open across an operation. Each has to last as long as its task. */
import type { Host } from "../../../src/lab/host.ts";
import { get } from "../../support/get.ts";
import type { AppAnswer } from "../programs/app.ts";
import type { Client } from "./clients.ts";
import type { Fault } from "./fault.ts";
import { describeRequest, type Probe, send } from "./probes.ts";

/** Connections for each address, so that they reach several tasks. */
const COPIES = [1, 2, 3];

/** Opens connections as the probes do. The returned function uses them again. */
export async function keepConnections(
  lan: Client,
  hosts: readonly Host[],
  probes: readonly Probe[],
): Promise<() => Promise<readonly Fault[]>> {
  await lan.call({ requests: [], close: "connections" });
  const kept = probes.flatMap((probe) =>
    COPIES.map((copy) => ({ ...probe, request: { ...probe.request, keptAs: `${copy}` } })),
  );
  const opened = (await send(kept)).flatMap(({ outcome, ...probe }) =>
    outcome.kind === "answer"
      ? [{ ...probe, task: (JSON.parse(outcome.body) as AppAnswer).task }]
      : [],
  );
  return async () => {
    const running = await runningContainers(hosts);
    const again = await send(
      opened.filter(({ task }) => running.some((id) => id.startsWith(task))),
    );
    return again.flatMap(({ service, request, outcome }) => {
      if (outcome.kind === "answer" && outcome.isReused) return [];
      const expected = `${service} keeps a connection at ${describeRequest(request)}`;
      return [{ expected, seen: outcome.kind === "failure" ? outcome.error : "it was closed" }];
    });
  };
}

async function runningContainers(hosts: readonly Host[]): Promise<readonly string[]> {
  const lists = await Promise.all(
    hosts.map(({ engineSocket }) => get(engineSocket, "/containers/json")),
  );
  return (lists.flat() as readonly { readonly Id: string }[]).map(({ Id }) => Id);
}
