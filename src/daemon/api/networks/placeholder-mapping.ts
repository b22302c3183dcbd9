/**
 * The Engine's placeholders for the cluster's networks. A placeholder has its network's name, but its own ID, driver
 * and prefix lengths. Answers of the Engine get those of the cluster's network.
 */

import { type Json, recordOf } from "../../../base/data/decode.ts";
import { NETWORK_ID_LABEL, NETWORK_LABEL } from "../../../shared/cluster/engine-labels.ts";
import type { Network } from "../../../shared/cluster/objects.ts";
import type {
  ContainerRow,
  DockerContainer,
  DockerEndpoint,
} from "../../../shared/docker/engine-objects.ts";
import { engineNetworks } from "../engine/engine-networks.ts";
import type { NetworkIdentity } from "../engine/network-identities.ts";
import type { ApiCall } from "../request/call.ts";
import type { Filters } from "../request/filters.ts";
import { withAliases } from "./aliases.ts";

/** The maximum of cached placeholders. An older one is found again by its name. */
const IDS_MAX = 1_000;

export class PlaceholderMapping {
  /** The cluster's networks that this node knows. */
  readonly #networks: readonly Network[];
  /** IDs of the cluster's networks by ID of the placeholder. */
  readonly #ids: Map<string, string>;
  /** IDs of the Engine's own networks. */
  readonly #own: ReadonlySet<string>;

  /** `local`: the Engine's networks. */
  constructor(networks: readonly Network[], local: readonly NetworkIdentity[]) {
    this.#networks = networks;
    const isOurs = ({ Labels }: NetworkIdentity) => NETWORK_LABEL in Labels;
    this.#own = new Set(local.filter((each) => !isOurs(each)).map(({ Id }) => Id));
    const ids = local.filter(isOurs).flatMap(({ Id, Name, Labels }) => {
      // The placeholder of the ingress network has no label with an ID. It is found by its name.
      const id = Labels[NETWORK_ID_LABEL] || named(networks, Name)?.id;
      return id === undefined ? [] : [[Id, id] as const];
    });
    this.#ids = new Map(ids);
  }

  /** Reads the Engine's networks. Outside a cluster there are no placeholders. */
  static async read(call: ApiCall): Promise<PlaceholderMapping> {
    const { backend } = call.context;
    if (backend.status().state === "inactive") return new PlaceholderMapping([], []);
    const local = await engineNetworks(call);
    return new PlaceholderMapping(backend.networks(), local);
  }

  /** Knows only the networks of these containers. A list of all costs the Engine several times as much as an inspection. */
  static async of(
    { context, signal }: ApiCall,
    containers: readonly (DockerContainer | ContainerRow)[],
  ): Promise<PlaceholderMapping> {
    const endpoints = containers.flatMap(({ NetworkSettings }) =>
      Object.values(NetworkSettings.Networks),
    );
    const local: NetworkIdentity[] = [];
    for (const id of new Set(endpoints.map(({ NetworkID }) => NetworkID))) {
      const found = id === "" ? undefined : await context.networkIdentities.of(id, signal);
      if (found !== undefined) local.push(found);
    }
    return new PlaceholderMapping(context.backend.networks(), local);
  }

  /**
   * The ID of a placeholder's network; undefined for the Engine's own networks. A placeholder created after the list
   * was read is found by its name in `networks`.
   */
  idOf(localID: string, name: string, networks = this.#networks): string | undefined {
    if (localID === "" || this.#own.has(localID)) return undefined;
    const known = this.#ids.get(localID);
    if (known !== undefined) return known;
    // The Engine may no longer have the networks of an ended container.
    const id = named(networks, name)?.id;
    if (id === undefined) return undefined;
    this.#ids.delete([...this.#ids.keys()].at(-IDS_MAX) ?? "");
    this.#ids.set(localID, id);
    return id;
  }

  /** Replaces the placeholders' IDs and prefix lengths in a container. Returns its `raw` when it has none. */
  container({ raw, NetworkSettings }: DockerContainer | ContainerRow): Json {
    const shown = Object.entries(NetworkSettings.Networks).flatMap(([name, endpoint]) => {
      const id = this.idOf(endpoint.NetworkID, name);
      return id === undefined ? [] : [[name, this.#endpoint(id, endpoint)] as const];
    });
    if (shown.length === 0) return raw;
    const Networks = { ...recordOf(NetworkSettings.raw["Networks"]), ...Object.fromEntries(shown) };
    return { ...raw, NetworkSettings: { ...NetworkSettings.raw, Networks } };
  }

  #endpoint(id: string, given: DockerEndpoint): Json {
    const network = this.#networks.find((each) => each.id === id);
    return {
      ...withAliases(given),
      NetworkID: id,
      ...prefixLength(given, "IPAddress", "IPPrefixLen", subnetOf(network, false)),
      ...prefixLength(given, "GlobalIPv6Address", "GlobalIPv6PrefixLen", subnetOf(network, true)),
    };
  }
}

function named(networks: readonly Network[], name: string): Network | undefined {
  return networks.find(({ spec }) => spec.name === name);
}

/**
 * The values of the filter `network`. IDs of the cluster's networks are replaced by names, because their placeholders
 * have other IDs.
 */
export function localValues(networks: readonly Network[], filters: Filters): readonly string[] {
  const values = filters.get("network");
  const meant = networks.filter(({ id }) =>
    values.some(
      (value) => value !== "" && id.startsWith(value) && named(networks, value) === undefined,
    ),
  );
  return [...new Set([...values, ...meant.map(({ spec }) => spec.name)])];
}

/** On the host, the prefix length is 32. Users expect that of the subnet. */
function prefixLength(
  given: DockerEndpoint,
  address: keyof DockerEndpoint,
  key: keyof DockerEndpoint,
  subnet: string | undefined,
): Json {
  const isGiven = Boolean(given[address]) && given[key] !== undefined;
  return isGiven && subnet !== undefined ? { [key]: Number(subnet.split("/")[1]) } : {};
}

function subnetOf(network: Network | undefined, isIPv6: boolean): string | undefined {
  const subnets = network?.ipam.config.map(({ subnet }) => subnet) ?? [];
  return subnets.find((subnet) => subnet.includes(":") === isIPv6);
}
