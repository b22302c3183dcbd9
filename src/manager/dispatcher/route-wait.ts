/** The wait until every node's proxy has the present routes of some services. */
import { isDeepStrictEqual } from "node:util";
import { delay } from "../../base/clock.ts";
import { nodeStateOf } from "../../shared/cluster/nodes/node-state.ts";
import type { Node } from "../../shared/cluster/objects.ts";
import { INGRESS } from "../../shared/mesh/mesh.ts";
import { servedRoutesOf } from "../store/queries/maintenance.ts";
import type { ChallengeWaitComponents } from "./challenge-wait.ts";

/** The limit of the wait, which outlasts the restart of a daemon. */
const WAIT_MS_MAX = 15_000;
const POLL_MS = 50;

/** Resolves with the nodes that may serve clients, and have not confirmed the routes in time. */
export async function awaitRoutes(
  { store, clock, sessions, mesh }: ChallengeWaitComponents,
  serviceIDs: readonly string[],
): Promise<readonly Node[]> {
  const deadline = clock.monotonic() + WAIT_MS_MAX;
  const isInMesh = (id: string) => {
    const snapshot = store.view();
    const service = snapshot.get("service", id);
    const routes = mesh().networks.get(INGRESS)?.services.get(id)?.routes ?? [];
    return (
      service === undefined || isDeepStrictEqual(routes, servedRoutesOf(snapshot, service.spec))
    );
  };
  let revision: number | undefined;
  for (;;) {
    if (revision === undefined && serviceIDs.every(isInMesh)) revision = mesh().revision;
    const late = store
      .view()
      .list("node")
      .filter(mayServe)
      .filter(({ id }) => (sessions.get(id)?.confirmed ?? -1) < (revision ?? Infinity));
    if (late.length === 0 || clock.monotonic() >= deadline) return late;
    await delay(clock, "routes on nodes", POLL_MS);
  }
}

/** Whether the node may serve clients. A node's proxy also works without its daemon and its Engine. */
function mayServe(node: Node): boolean {
  return !["unreachable", "never connected", "left"].includes(nodeStateOf(node).kind);
}
