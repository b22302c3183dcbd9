/** The hook of own-state.ts for a cluster. It removes a test's services, stacks, networks, secrets and configs. */
import assert from "node:assert/strict";
import { unixHttp } from "../../src/lab/unix-http.ts";
import { until } from "../../src/lab/until.ts";
import { get } from "./get.ts";
import { type Hook, OwnState } from "./own-state.ts";
import type { Swarm } from "./swarm.ts";

/** Only a network has its name outside of a specification. */
type Listed = { readonly Spec: { readonly Name: string } } | { readonly Name: string };

export function ownObjects(hook: Hook, swarmOf: () => Swarm): OwnState {
  return new OwnState(hook, async ({ names }) => {
    const swarm = swarmOf();
    await membersReady(swarm);
    if (names.length > 0) await removeObjects(swarm, names);
    await swarm.meshApplied("ready");
  });
}

/** Waits for the nodes that a test has restarted. A host that is off, or has left the cluster, does not count. */
async function membersReady(swarm: Swarm): Promise<void> {
  for (const host of swarm.hosts.filter(({ daemonRunning }) => daemonRunning)) {
    const isReady = async () => {
      const { Swarm } = (await get(host.weftSocket, "/info")) as { Swarm: { NodeID: string } };
      return Swarm.NodeID === "" || (await swarm.node(Swarm.NodeID)).Status.State === "ready";
    };
    await until(isReady, { what: `${host.name} to be ready after the test` });
  }
}

async function removeObjects(swarm: Swarm, names: readonly string[]): Promise<void> {
  const services = await ownIn(swarm, "services", names);
  if (services.length > 0) await swarm.remove(...services);
  for (const kind of ["networks", "secrets", "configs"])
    for (const name of await ownIn(swarm, kind, names)) {
      const isRemoved = async () => {
        const request = { method: "DELETE", path: `/${kind}/${name}` };
        const { status, body } = await unixHttp(swarm.manager.weftSocket, request);
        assert.equal(status, 204, body);
        return true;
      };
      // A removed service's tasks use their networks until their nodes report.
      await until(isRemoved, { what: `${name} to be unused` });
    }
}

/** The objects of a stack begin with its name. */
async function ownIn(swarm: Swarm, kind: string, names: readonly string[]): Promise<string[]> {
  return ((await swarm.api(`/${kind}`)) as readonly Listed[])
    .map((object) => ("Spec" in object ? object.Spec.Name : object.Name))
    .filter((name) => names.some((own) => name === own || name.startsWith(`${own}_`)));
}
