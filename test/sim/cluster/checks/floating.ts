/** A floating address never has two holders for long, and never none while a node could hold it. */

import { SUSPICION_MS_MIN } from "../../../../src/shared/cluster/nodes/failure-times.ts";
import type { Cluster } from "../cluster.ts";
import type { SimNode } from "../node.ts";
import { type Check, Violation } from "./check.ts";

/** Lost packets and slow hosts delay the nodes. The scenarios check the limits of a healthy network. */
const WRONG_MS_MAX = 20_000;

/** The running hosts that have the address. */
export function holdersOf(cluster: Cluster, address: string): readonly SimNode[] {
  return cluster.nodes.filter(
    ({ host, keeper }) => host.isRunning && keeper.held.some((held) => held.address === address),
  );
}

function addressesOf({ kernel }: SimNode): readonly string[] {
  return kernel.view?.services.flatMap(({ floating }) => floating ?? []) ?? [];
}

/** Whether the node's daemon and keeper can act. */
export function isAwake({ host, daemon, weft, services, keeper }: SimNode): boolean {
  const isRunning = host.isRunning && weft !== undefined && daemon?.isPaused === false;
  return isRunning && !services.isPaused && keeper.isAvailable;
}

export function floatingHolders(cluster: Cluster): Check {
  const { world } = cluster;
  let wrongSince = new Map<string, number>();

  function problemsOf(address: string, isSettled: boolean): readonly string[] {
    const holders = holdersOf(cluster, address);
    const isWanted = cluster.nodes.some(
      (node) => isAwake(node) && addressesOf(node).includes(address),
    );
    const isForeign = cluster.nodes.some(({ lan }) => lan.foreign.has(address));
    if (holders.length === 0) return isWanted && !isForeign ? [`no node holds ${address}`] : [];
    if (isSettled && !isWanted) return [`${address} is held without a service`];
    const awake = holders.filter(isAwake);
    // For the gossip, a longer delay is a partition. Each side of one has a holder.
    const hears = ({ host: a }: SimNode, { host: b }: SimNode) =>
      world.network.reaches(a, b) && world.network.delayMs(a, b) < SUSPICION_MS_MIN;
    const meet = (a: SimNode, b: SimNode) => hears(a, b) && hears(b, a);
    return awake.flatMap((one, at) =>
      awake
        .slice(at + 1)
        .filter((other) => meet(one, other))
        .map((other) => `${one.name} and ${other.name} hold ${address}`),
    );
  }

  function problems(isSettled: boolean): readonly string[] {
    const known = cluster.nodes.flatMap((node) => [
      ...addressesOf(node),
      ...node.keeper.held.map(({ address }) => address),
    ]);
    return [...new Set(known)].flatMap((address) => problemsOf(address, isSettled));
  }

  return {
    name: "one holder",
    always() {
      wrongSince = new Map(problems(false).map((one) => [one, wrongSince.get(one) ?? world.now]));
      for (const [problem, since] of wrongSince) {
        if (world.now - since > WRONG_MS_MAX) {
          throw new Violation(`${problem} for more than ${WRONG_MS_MAX} ms`);
        }
      }
    },
    settled: () => problems(true)[0],
  };
}
