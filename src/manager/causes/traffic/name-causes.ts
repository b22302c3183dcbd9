/** Names that lead a service to one of several others. The keeper's `lookUp` has the order of the search. */
import { onceForEach } from "../../../base/data/memo.ts";
import type { Network, Service } from "../../../shared/cluster/objects.ts";
import { stackOf } from "../../../shared/cluster/services/start-order.ts";
import type { Snapshot } from "../../store/store.ts";
import { type Cause, cause } from "../cause.ts";
import { hostsInSettings } from "../reasons/named-hosts.ts";
import { peerOf, peersByName } from "../reasons/peers.ts";
import type { Subject } from "../subject.ts";
import { someOf } from "../words.ts";

/** The number of names that get a remark. */
const SHOWN_MAX = 3;

/** The services that have one name in one network. */
interface Holders {
  readonly name: string;
  readonly network: Network;
  readonly services: ReadonlySet<Service>;
}

/** By network, only for the names that several services of the cluster have. */
const sharedNames = onceForEach((snapshot: Snapshot) => {
  const all = [...peersByName(snapshot)].flatMap(([name, peers]): readonly Holders[] => {
    if (new Set(peers.map(({ service }) => service)).size < 2) return [];
    const byNetwork = new Map<Network, Set<Service>>();
    for (const { service, networks } of peers)
      for (const network of networks) byNetwork.getOrInsert(network, new Set()).add(service);
    return Array.from(byNetwork, ([network, services]) => ({ name, network, services }));
  });
  return Map.groupBy(all, ({ network }) => network);
});

/**
 * The causes for the service's ambiguous names. A name of the service's own stack is never ambiguous. Every shared network
 * has several services called `web` or `app`, so a name within one network gets a remark only if the service's settings
 * use it.
 */
export function nameCauses({ snapshot, service }: Subject): readonly Cause[] {
  const stack = stackOf(service.spec);
  const isOwn = (one: Service | Network) =>
    one === service || (stack !== undefined && stackOf(one.spec) === stack);
  const isUsed = (name: string) =>
    hostsInSettings(service.spec.taskTemplate.containerSpec).some(({ host }) => host === name);
  const visible = peerOf(snapshot, service)
    .networks.toSorted((a, b) => (a.spec.name < b.spec.name ? -1 : 1))
    .flatMap((network) => sharedNames(snapshot).get(network) ?? []);
  return [...Map.groupBy(visible, ({ name }) => name)]
    .filter(
      ([, all]) => !all.some((one) => isOwn(one.network) || one.services.values().some(isOwn)),
    )
    .toSorted(([a], [b]) => Number(isUsed(b)) - Number(isUsed(a)))
    .flatMap(([name, [first, ...later]]) => (first ? ambiguityOf(first, later, isUsed(name)) : []))
    .slice(0, SHOWN_MAX);
}

function ambiguityOf(first: Holders, later: readonly Holders[], isUsed: boolean): Cause | [] {
  const hidden = later.flatMap(({ services }) => [...services.difference(first.services)]);
  if (hidden.length === 0 && !(isUsed && first.services.size > 1)) return [];
  const listed = (services: Iterable<Service>) =>
    someOf(Array.from(services, ({ spec }) => spec.name).sort());
  const others = hidden.length === 0 ? "" : `, and not to ${listed(hidden)}`;
  return cause({
    kind: "ambiguous-name",
    severity: "warning",
    harm: "none",
    problem: `the name ${first.name} is ambiguous: it leads to ${listed(first.services)} in the network ${first.network.spec.name}${others}`,
    fix: "If the program uses this name, replace it with the full name of the service that you mean.",
  });
}
