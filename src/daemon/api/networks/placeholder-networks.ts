/**
 * The Engine's placeholders for the cluster's networks. A placeholder has its network's name, but its own ID, driver
 * and prefix lengths. Answers of the Engine get those of the cluster's network.
 */

import { type Json, recordOf, stringOf } from "../../../base/data/decode.ts";
import { NETWORK_ID_LABEL, NETWORK_LABEL } from "../../../shared/cluster/engine-labels.ts";
import type { Network } from "../../../shared/cluster/objects.ts";
import { engineNetworks } from "../engine/engine-networks.ts";
import type { ApiCall } from "../request/call.ts";
import type { Filters } from "../request/filters.ts";
import { withAliases } from "./aliases.ts";

/** The maximum of cached placeholders. An older one is found again by its name. */
const IDS_MAX = 1_000;

export class PlaceholderNetworks {
  /** The cluster's networks that this node knows. */
  readonly #networks: readonly Network[];
  /** IDs of the cluster's networks by ID of the placeholder. */
  readonly #ids: Map<string, string>;
  /** IDs of the Engine's own networks. */
  readonly #own: ReadonlySet<string>;

  /** `local`: the Engine's list of its networks. */
  constructor(networks: readonly Network[], local: readonly unknown[]) {
    this.#networks = networks;
    const listed = local.map(recordOf);
    const isOurs = ({ Labels }: Json) => Object.hasOwn(recordOf(Labels), NETWORK_LABEL);
    this.#own = new Set(listed.filter((each) => !isOurs(each)).map(({ Id }) => textOf(Id)));
    const ids = listed.filter(isOurs).flatMap(({ Id, Name, Labels }) => {
      // The placeholder of the ingress network has no label with an ID. It is found by its name.
      const id = textOf(recordOf(Labels)[NETWORK_ID_LABEL]) || named(networks, textOf(Name))?.id;
      return id === undefined ? [] : [[textOf(Id), id] as const];
    });
    this.#ids = new Map(ids);
  }

  /** Reads the Engine's networks. Outside a cluster there are no placeholders. */
  static async read(call: ApiCall): Promise<PlaceholderNetworks> {
    const { backend } = call.context;
    if (backend.status().state === "inactive") return new PlaceholderNetworks([], []);
    const local = await engineNetworks(call);
    return new PlaceholderNetworks(backend.networks(), local);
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

  get isEmpty(): boolean {
    return this.#networks.length === 0 && this.#ids.size === 0;
  }

  /** Replaces the placeholders' IDs and prefix lengths in a container. Returns the same object when it has none. */
  container(container: unknown): unknown {
    const settings = recordOf(recordOf(container)["NetworkSettings"]);
    const networks = Object.entries(recordOf(settings["Networks"]));
    const shown = networks.map(([name, endpoint]) => [name, this.#endpoint(name, endpoint)]);
    if (shown.every(([, endpoint], index) => endpoint === networks[index]?.[1])) return container;
    const Networks = Object.fromEntries(shown) as Json;
    return { ...recordOf(container), NetworkSettings: { ...settings, Networks } };
  }

  #endpoint(name: string, endpoint: unknown): unknown {
    const given = recordOf(endpoint);
    const id = this.idOf(textOf(given["NetworkID"]), name);
    if (id === undefined) return endpoint;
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
    values.some((value) => value !== "" && id.startsWith(value)),
  );
  return [...new Set([...values, ...meant.map(({ spec }) => spec.name)])];
}

/** On the host, the prefix length is 32. Users expect that of the subnet. */
function prefixLength(given: Json, address: string, key: string, subnet: string | undefined): Json {
  const isGiven = textOf(given[address]) !== "" && typeof given[key] === "number";
  return isGiven && subnet !== undefined ? { [key]: Number(subnet.split("/")[1]) } : {};
}

function subnetOf(network: Network | undefined, isIPv6: boolean): string | undefined {
  const subnets = network?.ipam.config.map(({ subnet }) => subnet) ?? [];
  return subnets.find((subnet) => subnet.includes(":") === isIPv6);
}

function textOf(value: unknown): string {
  return stringOf(value) ?? "";
}
