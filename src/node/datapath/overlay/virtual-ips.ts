/**
 * The endpoints of a network's virtual IPs, as one node reaches them. Equal for all local containers of the network,
 * which balance in their own namespaces. Pure.
 */

import { defined } from "../../../base/data/defined.ts";
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import { addressesOf, type MeshEndpoint } from "../../../shared/mesh/mesh.ts";
import { chooseTasks, type TaskChoice } from "../../../shared/mesh/task-choice.ts";
import { bucketOf, ownerOf } from "../desired/sticky-buckets.ts";
import { canonical, type OverlayHost, type OverlayOnHost } from "./desired-links.ts";

/** One virtual IP with its endpoints' addresses of the same family. */
export interface VirtualIP {
  readonly address: string;
  /** Endpoints for new connections, unless `chosen` names others. */
  readonly live: readonly string[];
  /** Endpoints that keep their connections. */
  readonly draining: readonly string[];
  /** No endpoint is live, and the next task is starting. */
  readonly awaited?: true;
  /** For a service with `balance`: the live endpoints that get new connections. A canary is the last one. */
  readonly chosen?: readonly string[];
  readonly canaryPercent?: number;
  /** A distant endpoint, for the connections that the only near one refuses. */
  readonly spare?: string;
  /** For a sticky service: the endpoint of each local container, by the file of its namespace. */
  readonly chosenBy?: ReadonlyMap<string, string>;
}

/** The virtual IPs of a network. Empty before the managers have sent the network. */
export function virtualIPsOf(
  host: OverlayHost,
  { network, links }: OverlayOnHost,
): readonly VirtualIP[] {
  const here = new Set(links.map(({ address }) => address));
  const isReached = (endpoint: MeshEndpoint) =>
    endpoint.nodeIndex === host.selfIndex
      ? here.has(endpoint.address)
      : host.peers.has(endpoint.nodeIndex);
  return (network?.services ?? []).flatMap(({ virtualIPs = [], endpoints, awaited, balance }) => {
    const reached = withEarly(endpoints.filter(isReached), awaited);
    const choiceFor = (virtualIP: string) => {
      const live = reached.filter((one) => one.state === "live" && addressFor(one, virtualIP));
      return choiceFields(chooseTasks(balance, live, host.selfIndex), virtualIP, links);
    };
    return virtualIPs.map((address) => ({
      address: canonical(address),
      live: targetsOf(reached, "live", address),
      draining: targetsOf(reached, "draining", address),
      ...defined({ awaited }),
      ...(balance && choiceFor(address)),
    }));
  });
}

/**
 * Adds the endpoints that serve early. A task that waits for its health check serves as a last resort. It keeps those
 * connections when another one is ready.
 */
function withEarly(endpoints: readonly MeshEndpoint[], awaited?: true): readonly MeshEndpoint[] {
  const isNeeded = !awaited && endpoints.every(({ state }) => state !== "live");
  const state = isNeeded ? "live" : "draining";
  return endpoints.map((one) => (one.early && one.state === "starting" ? { ...one, state } : one));
}

/** The virtual IPs for the rules of one container. It has one address, so a sticky service needs no buckets there. */
export function asSeenFrom(
  sandbox: string,
  virtualIPs: readonly VirtualIP[],
): readonly VirtualIP[] {
  return virtualIPs.map((virtualIP) => {
    const endpoint = virtualIP.chosenBy?.get(sandbox);
    return endpoint === undefined ? virtualIP : { ...virtualIP, chosen: [endpoint] };
  });
}

function choiceFields(
  choice: TaskChoice,
  virtualIP: string,
  links: OverlayOnHost["links"],
): Pick<VirtualIP, "chosen" | "spare" | "canaryPercent" | "chosenBy"> {
  const { used, canary, sticky } = choice;
  const chosen = targetsOf([...used, ...(canary ? [canary.endpoint] : [])], "live", virtualIP);
  const [spare] = targetsOf(choice.spare, "live", virtualIP);
  if (sticky === undefined)
    return { chosen, ...defined({ spare, canaryPercent: canary?.percent }) };
  const chosenBy = new Map<string, string>();
  for (const { sandbox, address } of links) {
    // The container's IPv4 address decides for both families.
    const endpoint = chosen[ownerOf(choice, bucketOf(address))];
    if (endpoint !== undefined) chosenBy.set(sandbox, endpoint);
  }
  return { chosenBy };
}

function addressFor(endpoint: MeshEndpoint, virtualIP: string): string | undefined {
  return addressesOf(endpoint).find((address) => isOfIPv6(address) === isOfIPv6(virtualIP));
}

function targetsOf(
  endpoints: readonly MeshEndpoint[],
  state: MeshEndpoint["state"],
  virtualIP: string,
): readonly string[] {
  return endpoints
    .filter((endpoint) => endpoint.state === state)
    .flatMap((endpoint) => addressFor(endpoint, virtualIP) ?? [])
    .map(canonical);
}
