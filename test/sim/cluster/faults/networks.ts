/** Faults of the network: partitions in one or both directions, loss and delays. */
import type { Random } from "../../../../src/base/random.ts";
import type { Cluster } from "../cluster.ts";
import { chance, duration, pick } from "../world/chance.ts";
import type { Host } from "../world/host.ts";
import type { LinkFault } from "../world/network.ts";
import { type Fault, lasting, victim } from "./fault.ts";

export const NETWORK_FAULTS: readonly Fault[] = [
  linkFault("a partition", 4, "both", () => ({ loss: 1 })),
  linkFault("a one-way partition", 3, "one", () => ({ loss: 1 })),
  linkFault("packet loss", 2, "both", (random) => ({ loss: pick(random, [0.02, 0.1, 0.5]) })),
  linkFault("delays", 2, "both", (random) => ({
    delayMs: Math.round(duration(random, 10, 3_000)),
  })),
];

/** In some calls, many new connections break until the result is disposed. So each step of an operation can fail. */
export function resetConnections(cluster: Cluster, random: Random): Disposable {
  const { network } = cluster.world;
  network.resetShare = pick(random, [0, 0, 0, 0.2, 0.5, 1]);
  if (network.resetShare > 0)
    cluster.note(`FAULT: ${network.resetShare * 100}% of new connections get a reset`);
  return { [Symbol.dispose]: () => void (network.resetShare = 0) };
}

/** Cuts the host off from all others. Returns the function that ends this. */
export function isolate({ world: { network }, nodes }: Cluster, host: Host): () => void {
  const ends = nodes
    .filter((other) => other.host !== host)
    .flatMap((other) => [network.cut(host, other.host), network.cut(other.host, host)]);
  return () => {
    for (const end of ends) end();
  };
}

function linkFault(
  name: string,
  weight: number,
  directions: "one" | "both",
  choose: (random: Random) => LinkFault,
): Fault {
  return {
    name,
    weight,
    async inject(cluster, random) {
      const { network } = cluster.world;
      const sides = sidesOf(cluster, random);
      const [senders, receivers] = chance(random, 0.5) ? sides : [sides[1], sides[0]];
      const fault = choose(random);
      using ends = new DisposableStack();
      for (const from of senders) {
        for (const to of receivers) {
          ends.defer(network.impair(from, to, fault));
          if (directions === "both") ends.defer(network.impair(to, from, fault));
        }
      }
      const link = [senders, receivers].map(namesOf).join(directions === "both" ? " ↔ " : " → ");
      await lasting(cluster, random, `${link} ${JSON.stringify(fault)}`);
    },
  };
}

/** One host and the rest, two single hosts, or two random groups. */
function sidesOf(cluster: Cluster, random: Random): readonly [readonly Host[], readonly Host[]] {
  const { host } = victim(cluster, random);
  const others = cluster.nodes.map((node) => node.host).filter((other) => other !== host);
  const shape = pick(random, ["alone", "alone", "pair", "groups"]);
  if (shape === "alone") return [[host], others];
  if (shape === "pair") return [[host], [pick(random, others) ?? []].flat()];
  const friends = others.filter(() => chance(random, 0.4));
  return [[host, ...friends], others.filter((other) => !friends.includes(other))];
}

function namesOf(hosts: readonly Host[]): string {
  return hosts.map(({ name }) => name).join(",");
}
