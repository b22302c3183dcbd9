/** A node that was cut off does not take a floating address from the holder that has served the others meanwhile. */
import type { Cluster } from "../cluster.ts";
import type { SimNode } from "../node.ts";
import { type Check, Violation } from "./check.ts";
import { isAwake } from "./floating.ts";

/** A holder knows the others' claims after so long without a fault, and they know its own. */
const INFORMED_MS = 3_000;

/** A node's time with an address. It ends when the term grows, as in a planned move. */
interface Tenure {
  readonly node: SimNode;
  readonly address: string;
  readonly since: number;
  term: number;
  /** Set when its node is first cut off. */
  isComparable?: boolean;
  /** The tenures of cut-off nodes that this one has to outlast. */
  readonly beats: Set<Tenure>;
}

export function floatingReturns(cluster: Cluster): Check {
  const { world } = cluster;
  let tenures: readonly Tenure[] = [];
  /** By node: when it was last outside of a sound majority. */
  const troubledAt = new Map<SimNode, number>();

  /** The former nodes of a host are members too, but only the other hosts have them as peers. */
  function countMembers(): ReadonlyMap<SimNode, number> {
    const peers = cluster.nodes.flatMap(({ kernel }) => kernel.view?.peers ?? []);
    const byHost = Map.groupBy(peers, ({ underlayAddress }) => underlayAddress);
    const membersFor = ({ kernel: { view }, host }: SimNode) => {
      if (view === undefined) return Number.POSITIVE_INFINITY;
      const own = byHost.get(host.address) ?? [];
      return new Set([view.self, ...view.peers, ...own].map(({ nodeID }) => nodeID)).size;
    };
    return new Map(cluster.nodes.map((node) => [node, membersFor(node)]));
  }

  function isInMajority(node: SimNode, counts: ReadonlyMap<SimNode, number>): boolean {
    const members = counts.get(node) ?? Number.POSITIVE_INFINITY;
    const isSound = (other: SimNode) =>
      isAwake(other) &&
      counts.get(other) === members &&
      world.network.isSound(node.host, other.host) &&
      world.network.isSound(other.host, node.host);
    return (
      isSound(node) && node.lan.hasCarrier && cluster.nodes.filter(isSound).length * 2 > members
    );
  }

  function isCutOff({ host }: SimNode): boolean {
    const others = cluster.nodes.filter((other) => other.host !== host);
    return others.every((other) => !world.network.reaches(other.host, host));
  }

  function tenuresNow(): readonly Tenure[] {
    return cluster.nodes.flatMap((node) =>
      node.keeper.held.map(({ address, term }) => {
        const known = tenures.find(
          (one) => one.node === node && one.address === address && one.term >= term,
        );
        return Object.assign(
          known ?? { node, address, since: world.now, beats: new Set<Tenure>() },
          { term },
        );
      }),
    );
  }

  return {
    name: "no address goes back",
    always() {
      const before = tenures;
      tenures = tenuresNow();
      if (before.length + tenures.length === 0) return troubledAt.clear();
      const counts = countMembers();
      for (const node of cluster.nodes) {
        if (!troubledAt.has(node) || !isInMajority(node, counts)) troubledAt.set(node, world.now);
      }
      const calmMs = (node: SimNode) => world.now - (troubledAt.get(node) ?? world.now);
      for (const { node, address, beats } of before) {
        if (calmMs(node) < INFORMED_MS) beats.clear();
        const [only, other] = tenures.filter((one) => one.address === address);
        const isLost = only !== undefined && other === undefined && beats.has(only);
        const isNamed = () =>
          node.kernel.view?.services.some((one) => one.floating?.includes(address));
        if (isLost && !isCutOff(only.node) && isNamed() === true)
          throw new Violation(
            `${only.node.name} was cut off, and takes ${address} from ${node.name}`,
          );
      }
      for (const away of tenures.filter(({ node }) => isCutOff(node))) {
        // A claim from just before the cut may be unknown to the others.
        away.isComparable ??= away.since === world.now || world.now - away.since >= INFORMED_MS;
        for (const { node, address, beats } of away.isComparable ? tenures : []) {
          const isRival = address === away.address && node !== away.node;
          if (isRival && calmMs(node) >= INFORMED_MS) beats.add(away);
        }
      }
    },
  };
}
