/** No address, port or node index is given twice: neither in any manager's objects, nor among a host's containers. */
import type { Snapshot } from "../../../../src/manager/store/store.ts";
import { isTerminal } from "../../../../src/shared/cluster/objects.ts";
import type { Cluster } from "../cluster.ts";
import type { SimNode } from "../node.ts";
import { type Check, Violation } from "./check.ts";

/** A thing that only one may have, and the one that has it. */
type Claim = readonly [thing: string, owner: string];

export function uniqueness(cluster: Cluster): Check {
  const checked = new WeakSet<Snapshot>();
  return {
    name: "nothing is given twice",
    always() {
      for (const { name, weft } of cluster.managers) {
        const objects = weft?.manager()?.store.view();
        if (objects === undefined || checked.has(objects)) continue;
        checked.add(objects);
        refuseDoubles(`in the objects of ${name}`, claimsIn(objects));
      }
      for (const node of cluster.nodes) refuseDoubles(`on ${node.name}`, claimsOn(node));
      // During faults, a node that is cut off may still run a task whose address is free for the managers.
      if (cluster.calm !== undefined)
        refuseDoubles("in the cluster", cluster.nodes.flatMap(claimsOn));
    },
  };
}

function* claimsIn(objects: Snapshot): Iterable<Claim> {
  const ingress = objects.list("network").find(({ spec }) => spec.ingress)?.id;
  const address = (network: unknown, cidr: string) =>
    `${cidr.split("/")[0]} of network ${String(network)}`;
  for (const { id, index, ingressAddress } of objects.list("node")) {
    if (index !== undefined) yield [`index ${index}`, `node ${id}`];
    if (ingressAddress !== undefined) yield [address(ingress, ingressAddress), `node ${id}`];
  }
  for (const { spec, endpoint } of objects.list("service")) {
    for (const { networkID, addr } of endpoint?.virtualIPs ?? [])
      yield [address(networkID, addr), spec.name];
    for (const { publishedPort, protocol, publishMode } of endpoint?.ports ?? [])
      if (publishMode === "ingress") yield [`port ${publishedPort}/${protocol}`, spec.name];
  }
  for (const { id, nodeID, status, networksAttachments } of objects.list("task")) {
    if (isTerminal(status.state)) continue;
    for (const { network, addresses } of networksAttachments)
      for (const cidr of addresses) yield [address(network.id, cidr), `task ${id}`];
    if (status.state !== "running") continue;
    for (const { publishedPort } of status.portStatus?.ports ?? [])
      yield [`port ${publishedPort} of node ${nodeID}`, `task ${id}`];
  }
}

function claimsOn({ engine }: SimNode): Claim[] {
  return [...engine.programs.values()].flatMap(({ config: { name, networks = [] } }) =>
    networks.map((network): Claim => [`${network.addresses[0]} of ${network.name}`, name]),
  );
}

function refuseDoubles(where: string, claims: Iterable<Claim>): void {
  const owners = new Map<string, string>();
  for (const [thing, owner] of claims) {
    const other = owners.get(thing);
    if (other !== undefined)
      throw new Violation(`${where}, ${other} and ${owner} both have ${thing}`);
    owners.set(thing, owner);
  }
}
