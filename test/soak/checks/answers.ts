/** Checks that need several answers of the drawn services. */
import type { AppAnswer } from "../programs/app.ts";
import type { DeployedApp } from "../stacks/stacks.ts";
import type { Fault } from "./fault.ts";
import type { Probe, Probed } from "./probes.ts";

export interface Answered extends Probed {
  readonly said: AppAnswer;
}

/** Whether the probe is a new connection of the LAN's client to the service's own port. */
export function isPlain({ name, port }: DeployedApp, { service, client, request }: Probe): boolean {
  const isAtPort = request.kind === "http" && request.port === port;
  return (
    service === name && client.kind === "lan" && isAtPort && request.localAddress === undefined
  );
}

export function answersOf(app: DeployedApp, probed: readonly Probed[]): readonly Answered[] {
  return probed.flatMap((probe) => {
    const { outcome } = probe;
    if (!isPlain(app, probe) || outcome.kind !== "answer") return [];
    return [{ ...probe, said: JSON.parse(outcome.body) as AppAnswer }];
  });
}

export function stickyFaults(app: DeployedApp, probed: readonly Probed[]): readonly Fault[] {
  if (app.labels["weft.balance.sticky"] !== "client") return [];
  const tasks = new Set(answersOf(app, probed).map(({ said }) => said.task));
  const expected = `${app.name} gives a sticky client one task`;
  return tasks.size > 1 ? [{ expected, seen: [...tasks].join(", ") }] : [];
}
