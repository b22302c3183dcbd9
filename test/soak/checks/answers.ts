/** Checks that need several answers of the drawn services: the choice of the task, and the isolation of the tasks. */
import type { AppAnswer } from "../programs/app.ts";
import { PRIVATE_PORT } from "../stacks/places.ts";
import type { DeployedApp } from "../stacks/stacks.ts";
import type { Fault } from "./fault.ts";
import { ANSWER_MS, type Probed, send } from "./probes.ts";

export interface Answered extends Probed {
  readonly said: AppAnswer;
}

/** The answers to the LAN client's new connections at the service's own port. */
export function answersOf(
  { name, port }: DeployedApp,
  probed: readonly Probed[],
): readonly Answered[] {
  return probed.flatMap((probe) => {
    const { service, client, request, outcome } = probe;
    const isPlain =
      request.kind === "http" && request.port === port && request.localAddress === undefined;
    if (service !== name || client.kind !== "lan" || !isPlain || outcome.kind !== "answer")
      return [];
    return [{ ...probe, said: JSON.parse(outcome.body) as AppAnswer }];
  });
}

export function stickyFaults(app: DeployedApp, probed: readonly Probed[]): readonly Fault[] {
  if (app.labels["weft.balance.sticky"] !== "client") return [];
  const tasks = new Set(answersOf(app, probed).map(({ said }) => said.task));
  const expected = `${app.name} gives a sticky client one task`;
  return tasks.size > 1 ? [{ expected, seen: [...tasks].join(", ") }] : [];
}

/** A task tries the private port at every address of a task in another stack. */
export async function isolationFaults(
  apps: readonly DeployedApp[],
  probed: readonly Probed[],
): Promise<readonly Fault[]> {
  const tasks = apps.flatMap((app) =>
    answersOf(app, probed)
      .slice(0, 1)
      .map((answer) => ({ app, ...answer })),
  );
  const attempts = tasks.flatMap(({ app, client, request }) =>
    tasks
      .filter((other) => other.app.stack !== app.stack)
      .flatMap(({ said }) => said.addresses.map((address) => ({ address, target: said.service })))
      // Each node has the same addresses on `docker_gwbridge`, so a task could reach itself there.
      .filter(({ address }) => address.startsWith("10."))
      .map(({ address, target }) => ({
        service: `port ${PRIVATE_PORT} of ${target} is closed for ${app.name}`,
        client,
        request: { ...request, path: `/?reach=${address}`, timeoutMs: ANSWER_MS },
        answer: undefined,
      })),
  );
  const reached = (await send(attempts)).filter(({ outcome }) => outcome.kind === "answer");
  return reached.map(({ service }) => ({ expected: service, seen: "a task has connected" }));
}
