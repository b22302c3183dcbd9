/** The things that only a user can finish, after faults have interrupted the user's commands. */

import { hostOf } from "../../../../src/base/net/host-port.ts";
import type { Random } from "../../../../src/base/random.ts";
import { canaryWaitOf } from "../../../../src/shared/cluster/services/canary.ts";
import { stackOf } from "../../../../src/shared/cluster/services/start-order.ts";
import { needsCorrection } from "../checks/bad-versions.ts";
import type { Cluster } from "../cluster.ts";
import type { SimNode } from "../node.ts";
import { promote } from "./canary.ts";
import { join, reconnect, removeNode } from "./nodes.ts";
import { STACK } from "./releases.ts";
import { setImage } from "./services.ts";
import { retryChore } from "./sites.ts";
import { GOOD_IMAGES } from "./specs.ts";

/** Undefined if the cluster needs nothing from its user. */
export function nextChore(cluster: Cluster, random: Random): (() => Promise<void>) | undefined {
  const { objects, nodes } = cluster;
  if (objects === undefined) return undefined;
  const outside = nodes.find(({ weft }) => weft?.status().state === "inactive");
  if (outside !== undefined) return () => join(cluster, random, outside, "Worker");
  const members = new Set(nodes.map(({ nodeID }) => nodeID));
  const left = objects.list("node").find(({ id }) => !members.has(id));
  if (left !== undefined && !members.has("")) return () => removeNode(cluster, random, left.id);
  const stranded = nodes.find((node) => isStranded(cluster, node));
  if (stranded !== undefined) return () => reconnect(cluster, random, stranded);
  // The leader ends a failed release by itself.
  const stuck = objects
    .list("service")
    .find((service) => stackOf(service.spec) !== STACK && needsCorrection(objects, service));
  if (stuck !== undefined) return () => setImage(cluster, random, stuck.spec.name, GOOD_IMAGES[0]);
  const retry = retryChore(cluster, random);
  if (retry !== undefined) return retry;
  const waiting = objects.list("service").find(canaryWaitOf);
  return waiting && (() => promote(cluster, random, waiting.spec.name));
}

/** A worker knows none of the present managers, and has no key to ask the other nodes for them. See operate/managers.md. */
function isStranded({ leader, managers }: Cluster, { weft }: SimNode): boolean {
  const [own, present] = [weft?.member(), leader?.weft?.member()];
  if (own === undefined || present === undefined || weft?.manager() !== undefined) return false;
  const known = weft?.status().remoteManagers.map(({ addr }) => hostOf(addr)) ?? [];
  if (managers.some(({ host }) => known.includes(host.address))) return false;
  return new Set(own.gossip().keys).isDisjointFrom(new Set(present.gossip().keys));
}
