/**
 * The cluster's networks on the local Engine. Their network driver and IPAM driver are `weft`, with the managers' subnet.
 * `docker network prune` may remove an idle one, so each task makes sure that its networks exist.
 */

import { isDeepStrictEqual } from "node:util";
import { type Json } from "../../../base/data/decode.ts";
import { defined } from "../../../base/data/defined.ts";
import {
  ConflictError,
  ForbiddenError,
  InvalidParameterError,
  NotFoundError,
  UnavailableError,
} from "../../../base/errors.ts";
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import { Serial } from "../../../base/serial.ts";
import { commandLine } from "../../../base/text/shell-command.ts";
import { NETWORK_ID_LABEL, NETWORK_LABEL } from "../../../shared/cluster/engine-labels.ts";
import { MTU_OPTION } from "../../../shared/cluster/networks/network-constants.ts";
import type { LocalNetwork } from "../../../shared/cluster/objects.ts";
import {
  type DockerNetwork,
  decodeContainerRows,
  decodeNetwork,
  decodeNetworks,
} from "../../../shared/docker/engine-objects.ts";
import { looksLikeID } from "../../../shared/docker/id-prefixes.ts";
import {
  KIND_OPTION,
  KIND_OVERLAY,
  OVERHEAD_OPTION,
  PLUGIN_NAME,
  VNI_OPTION,
} from "../../../shared/plugins/network-plugin.ts";
import type { ContainerNetwork, PlaceholderNetwork } from "../engine.ts";
import type { EngineClient } from "./engine-client.ts";

interface EngineNetwork {
  readonly id: string;
  readonly name: string;
  readonly driver: string;
  readonly ours: boolean;
  readonly ipamDriver: string;
  readonly subnets: readonly string[];
  readonly internal: boolean;
  readonly networkID: string | undefined;
  readonly options: Json;
  /** Names of the present containers. */
  readonly containers: readonly string[];
}

export class PlaceholderNetworks {
  readonly #client: EngineClient;
  /** One change at a time, because the Engine would create two networks with the same name. */
  readonly #changes = new Serial();
  /** The networks as `ensure` has left them on the Engine, by name. */
  readonly #ensured = new Map<
    string,
    { readonly hasIPv6: boolean; readonly isInternal: boolean }
  >();

  constructor(client: EngineClient) {
    this.#client = client;
  }

  ensure(network: PlaceholderNetwork): Promise<void> {
    return this.#changes.run(async () => {
      const found = await this.#find(network.name);
      if (found?.ours === false) throw foreignNetworkError(network.name, found.driver);
      const stays = found && (isAsWanted(found, network) || !(await this.#replace(found, network)));
      if (stays !== true) {
        await this.#client.call("POST", "/networks/create", { body: networkBody(network) });
      }
      const { subnets } = stays === true ? found : network;
      const isInternal = network.overlay?.internal === true;
      this.#ensured.set(network.name, { hasIPv6: subnets.some(isOfIPv6), isInternal });
    });
  }

  ensureLocal(network: LocalNetwork): Promise<void> {
    return this.#changes.run(async () => {
      const found = await this.#find(network.name);
      if (found !== undefined) {
        if (!found.ours) throw foreignNetworkError(network.name, found.driver);
        if (found.networkID === network.id) return;
        await this.#removeOld(found);
      }
      const settings = await this.#settingsOf(network);
      await this.#client.call("POST", "/networks/create", { body: localBody(network, settings) });
    });
  }

  /**
   * The settings of the node's configuration network (`--config-only`). They are copied, because the Engine takes no
   * labels for a network that refers to them.
   */
  async #settingsOf({ configFrom }: LocalNetwork): Promise<DockerNetwork> {
    if (configFrom === undefined) return decodeNetwork({});
    const found = await this.#named(configFrom);
    if (found?.ConfigOnly === true) return found;
    throw new InvalidParameterError(
      `configuration network ${JSON.stringify(configFrom)} does not exist`,
    );
  }

  /** The addresses that a container can have in the network now. */
  addressesIn({ name, addresses }: ContainerNetwork): readonly string[] {
    if (this.#ensured.get(name)?.hasIPv6 !== false) return addresses;
    return addresses.filter((address) => !isOfIPv6(address));
  }

  isInternal(name: string): boolean {
    return this.#ensured.get(name)?.isInternal === true;
  }

  /** Users' running containers are disconnected first. */
  remove(name: string): Promise<void> {
    return this.#changes.run(async () => {
      const found = await this.#find(name);
      if (found?.ours !== true) return;
      await this.#disconnectAll(found);
      await this.#delete(found.id);
    });
  }

  /** A network that still has a container does not hold back the others. */
  sweep(isWanted: (name: string) => boolean, forGood = false): Promise<void> {
    return this.#changes.run(async () => {
      let used: unknown;
      const present = new Set(await this.list());
      for (const name of this.#ensured.keys())
        if (!present.has(name) && !isWanted(name)) this.#ensured.delete(name);
      for (const name of present) {
        if (isWanted(name)) continue;
        try {
          const found = await this.#find(name);
          if (found?.ours !== true) continue;
          // Nothing makes the network again when a user's own container starts. For overlay networks, attachments do.
          if (!forGood && found.driver !== PLUGIN_NAME && (await this.#hasContainer(name))) {
            throw new ConflictError(`a stopped container uses network ${name}`);
          }
          // The next cluster gives out the same names and addresses, which a user's container would still have.
          if (forGood && found.driver === PLUGIN_NAME) await this.#disconnectAll(found);
          await this.#delete(found.id);
        } catch (error) {
          if (!isUsed(error)) throw error;
          used ??= error;
        }
      }
      if (used !== undefined) throw used;
    });
  }

  /** Names of all networks that Weft made. */
  async list(): Promise<readonly string[]> {
    const filters = JSON.stringify({ label: [NETWORK_LABEL] });
    const networks = await this.#client.call(
      "GET",
      `/networks?filters=${encodeURIComponent(filters)}`,
    );
    return decodeNetworks(networks).map(({ Name }) => Name);
  }

  /**
   * Removes a network that differs from the wanted one. Resolves with false if it stays in use: a network stays while
   * it has containers if the host has only gained or lost IPv6. Any other difference throws UnavailableError until the
   * network's last container has ended.
   */
  async #replace(found: EngineNetwork, wanted: PlaceholderNetwork): Promise<boolean> {
    try {
      await this.#delete(found.id);
      return true;
    } catch (error) {
      if (!isUsed(error)) throw error;
      if (isAsWanted(found, onlyIPv4(wanted)) || isAsWanted(onlyIPv4(found), wanted)) return false;
      throw stillUsed(found, error);
    }
  }

  /** Removes an earlier network with the same name. */
  async #removeOld(found: EngineNetwork): Promise<void> {
    try {
      await this.#delete(found.id);
    } catch (error) {
      throw isUsed(error) ? stillUsed(found, error) : error;
    }
  }

  /** Whether a container refers to the network, running or not. */
  async #hasContainer(name: string): Promise<boolean> {
    const filters = encodeURIComponent(JSON.stringify({ network: [name] }));
    const answer = await this.#client.call("GET", `/containers/json?all=1&filters=${filters}`);
    // The filter also matches networks whose IDs begin with the name.
    return decodeContainerRows(answer).some(({ NetworkSettings }) =>
      Object.hasOwn(NetworkSettings.Networks, name),
    );
  }

  async #disconnectAll(found: EngineNetwork): Promise<void> {
    for (const container of found.containers) {
      const body = { Container: container, Force: true };
      // 404: the container or the network is gone.
      const path = `/networks/${found.id}/disconnect`;
      await this.#client.call("POST", path, { body, harmless: [404] });
    }
  }

  async #delete(id: string): Promise<void> {
    await this.#client.call("DELETE", `/networks/${id}`, { harmless: [404] });
  }

  async #find(name: string): Promise<EngineNetwork | undefined> {
    const found = await this.#named(name);
    return found && networkOf(found);
  }

  /** Without a network of this name, the Engine answers with one whose ID begins so, or refuses if there are several. */
  async #named(name: string): Promise<DockerNetwork | undefined> {
    try {
      const path = `/networks/${encodeURIComponent(name)}`;
      const answer = decodeNetwork(await this.#client.call("GET", path));
      return answer.Name === name ? answer : undefined;
    } catch (error) {
      const isAmbiguous = error instanceof InvalidParameterError && looksLikeID(name);
      if (error instanceof NotFoundError || isAmbiguous) return undefined;
      throw error;
    }
  }
}

/** The Engine's refusal to remove a network with a container. */
function isUsed(error: unknown): boolean {
  return error instanceof ForbiddenError || error instanceof ConflictError;
}

function onlyIPv4<Network extends Pick<PlaceholderNetwork, "subnets">>(network: Network): Network {
  return { ...network, subnets: network.subnets.filter((subnet) => !isOfIPv6(subnet)) };
}

function stillUsed({ id, name, containers }: EngineNetwork, cause: unknown): UnavailableError {
  const [container = "NAME"] = containers;
  return new UnavailableError(
    `container ${container} still uses an earlier network ${name}. Unless it is stopping, run on this node: ${commandLine("docker", "network", "disconnect", id.slice(0, 12), container)}`,
    { cause },
  );
}

function networkOf(network: DockerNetwork): EngineNetwork {
  return {
    id: network.Id,
    name: network.Name,
    driver: network.Driver,
    ours: NETWORK_LABEL in network.Labels,
    ipamDriver: network.IPAM.Driver,
    subnets: network.IPAM.Config.map(({ Subnet = "" }) => Subnet),
    internal: network.Internal,
    networkID: network.Labels[NETWORK_ID_LABEL],
    options: network.Options,
    containers: Object.values(network.Containers).flatMap(({ Name }) => Name ?? []),
  };
}

function isAsWanted(found: EngineNetwork, wanted: PlaceholderNetwork): boolean {
  return (
    found.driver === PLUGIN_NAME &&
    found.ipamDriver === PLUGIN_NAME &&
    isDeepStrictEqual(found.subnets, wanted.subnets) &&
    found.networkID === wanted.overlay?.networkID &&
    found.internal === (wanted.overlay?.internal ?? false) &&
    isDeepStrictEqual(found.options, driverOptionsOf(wanted))
  );
}

function networkBody(network: PlaceholderNetwork) {
  const { name, subnets, overlay } = network;
  const Config = subnets.map((subnet) => ({ Subnet: subnet }));
  const Options = overlay === undefined ? {} : { [KIND_OPTION]: KIND_OVERLAY };
  return {
    Name: name,
    CheckDuplicate: true,
    Driver: PLUGIN_NAME,
    Internal: overlay?.internal ?? false,
    EnableIPv6: subnets.some(isOfIPv6),
    IPAM: { Driver: PLUGIN_NAME, Options, Config },
    Options: driverOptionsOf(network),
    Labels: {
      [NETWORK_LABEL]: name,
      ...defined({ [NETWORK_ID_LABEL]: overlay?.networkID }),
    },
  };
}

/** `settings`: the configuration network as the Engine describes it. */
function localBody(network: LocalNetwork, settings: DockerNetwork) {
  const { id, name, driver, driverOptions, internal, ipv6Enabled, labels } = network;
  const { Driver, Options = {}, Config = [] } = settings.IPAM.raw;
  return {
    Name: name,
    CheckDuplicate: true,
    Driver: driver,
    Internal: internal,
    EnableIPv6: ipv6Enabled || settings.EnableIPv6,
    ...defined({ IPAM: Driver === undefined ? undefined : { Driver, Options, Config } }),
    Options: { ...settings.Options, ...driverOptions },
    Labels: { ...settings.Labels, ...labels, [NETWORK_LABEL]: name, [NETWORK_ID_LABEL]: id },
  };
}

function driverOptionsOf(network: PlaceholderNetwork): Readonly<Record<string, string>> {
  const { overlay, mtu, encryptionOverhead } = network;
  return {
    ...(overlay === undefined
      ? {}
      : { [KIND_OPTION]: KIND_OVERLAY, [VNI_OPTION]: String(overlay.vni) }),
    ...defined({
      [MTU_OPTION]: mtu === undefined ? undefined : String(mtu),
      [OVERHEAD_OPTION]: encryptionOverhead === undefined ? undefined : String(encryptionOverhead),
    }),
  };
}

function foreignNetworkError(name: string, driver: string): ConflictError {
  return new ConflictError(
    `network ${name} on this host's Docker Engine is not Weft's (driver ${driver}); remove it there so that Weft can make its own`,
  );
}
