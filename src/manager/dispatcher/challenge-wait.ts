/** The wait until every node answers the ACME issuer's challenge for some names. The issuer may call any node. */

import { type Clock, delay } from "../../base/clock.ts";
import { INGRESS } from "../../shared/mesh/mesh.ts";
import type { MeshTable } from "../../shared/mesh/mesh-table.ts";
import { answersChallenges } from "../store/queries/order-conditions.ts";
import { securedHostsIn } from "../store/queries/route-certificates.ts";
import { acmeAccountIn } from "../store/records/acme-records.ts";
import type { Snapshot, Store } from "../store/store.ts";
import type { NodeSession } from "./node-session.ts";

/** A node that has not confirmed by then may not be in the DNS at all, so the orders begin without it. */
const WAIT_MS_MAX = 30_000;
const POLL_MS = 100;

export interface ChallengeWaitComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly sessions: ReadonlyMap<string, Pick<NodeSession, "confirmed" | "thumbprint">>;
  readonly mesh: () => MeshTable;
}

/** Rejects only with the signal. */
export async function challengesAnswered(
  { store, clock, sessions, mesh }: ChallengeWaitComponents,
  hosts: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const deadline = clock.monotonic() + WAIT_MS_MAX;
  const until = async (isDone: (snapshot: Snapshot) => boolean) => {
    while (!isDone(store.view()) && clock.monotonic() < deadline)
      await delay(clock, "acme nodes", POLL_MS, signal);
  };
  await until((snapshot) => {
    const routed = hostsWithChallenges(mesh());
    return hosts.every((host) => routed.has(host) || !securedHostsIn(snapshot).has(host));
  });
  const { revision } = mesh();
  await until((snapshot) => {
    const thumbprint = acmeAccountIn(snapshot)?.thumbprint;
    const answers = snapshot
      .list("node")
      .filter(answersChallenges)
      .map(({ id }) => sessions.get(id))
      .map((each) => each && each.confirmed >= revision && each.thumbprint === thumbprint);
    return answers.length > 0 && answers.every(Boolean);
  });
}

function hostsWithChallenges({ networks }: MeshTable): ReadonlySet<string> {
  const services = [...(networks.get(INGRESS)?.services.values() ?? [])];
  const routes = services.flatMap((service) => service.routes ?? []);
  return new Set(routes.flatMap(({ tls, hosts }) => (tls === "auto" ? hosts : [])));
}
