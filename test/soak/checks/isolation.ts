/** Tasks try the private port of other tasks. Only those of the same stack may connect. */
import type { AppAnswer } from "../programs/app.ts";
import { PRIVATE_PORT } from "../stacks/places.ts";
import type { DeployedApp } from "../stacks/stacks.ts";
import { answersOf } from "./answers.ts";
import { breach, type Fault } from "./fault.ts";
import { type Probed, send } from "./probes.ts";

/** The overlay networks and the ingress network. Each node has the same addresses on `docker_gwbridge`. */
const CLUSTER_PREFIX = "10.";
const INGRESS_PREFIX = "10.255.";

/** `probed` has the answers in which tasks name their addresses. */
export async function isolationFaults(
  apps: readonly DeployedApp[],
  probed: readonly Probed[],
): Promise<readonly Fault[]> {
  const tasks = apps.flatMap((app) =>
    answersOf(app, probed)
      .slice(0, 1)
      .map((answer) => ({ stack: app.stack, ...answer })),
  );
  const targets = tasks.flatMap(({ stack, said }) =>
    said.addresses
      .filter((address) => address.startsWith(CLUSTER_PREFIX))
      .map((address) => ({ stack, address, name: said.service })),
  );
  const attempts = tasks.flatMap((task) =>
    targets
      .filter(({ stack, address }) => stack !== task.stack || !address.startsWith(INGRESS_PREFIX))
      .map((target) => ({
        ...task,
        target,
        request: { ...task.request, path: `/?reach=${target.address}` },
      })),
  );
  return (await send(attempts)).flatMap(({ service, stack, target, outcome }): Fault[] => {
    if (outcome.kind === "failure") {
      const expected = `port ${PRIVATE_PORT} of ${target.name} is open for ${service}`;
      return target.stack === stack ? [{ expected, seen: outcome.error }] : [];
    }
    // The address may have passed to another task meanwhile, so the answer decides.
    const reached = (JSON.parse(outcome.body) as AppAnswer).service;
    if (reached.startsWith(`${stack}_`)) return [];
    const expected = `port ${PRIVATE_PORT} of ${reached} is closed for ${service}`;
    return [breach(expected, `a connection to ${target.address}`)];
  });
}
