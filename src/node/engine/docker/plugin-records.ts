/** Reads the Engine's records of Weft's network plugin, for a keeper that has lost its own. */
import { defined } from "../../../base/data/defined.ts";
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import {
  type DockerEndpoint,
  decodeContainer,
  decodeContainerRows,
  decodeNetworks,
} from "../../../shared/docker/engine-objects.ts";
import {
  PLUGIN_NAME,
  type PluginEndpoint,
  type PluginNetwork,
  type PluginRecords,
} from "../../../shared/plugins/network-plugin.ts";
import type { EngineClient } from "./engine-client.ts";

/** Inspects only containers with an unknown endpoint, so a keeper with a complete state costs two requests. */
export async function readPluginRecords(
  client: EngineClient,
  knownEndpoints: ReadonlySet<string>,
): Promise<PluginRecords> {
  const networks = await readNetworks(client);
  const networkIDs = new Set(networks.map(({ networkID }) => networkID));
  const isMissing = ({ NetworkID, EndpointID }: DockerEndpoint) =>
    networkIDs.has(NetworkID) && !knownEndpoints.has(EndpointID);
  const running = decodeContainerRows(await client.call("GET", "/containers/json"));
  const endpoints = await Promise.all(
    running
      .filter(({ NetworkSettings }) => Object.values(NetworkSettings.Networks).some(isMissing))
      .map(({ Id }) => readEndpoints(client, Id, isMissing)),
  );
  return { networks, endpoints: endpoints.flat() };
}

async function readNetworks(client: EngineClient): Promise<readonly PluginNetwork[]> {
  const query = { filters: JSON.stringify({ driver: [PLUGIN_NAME] }) };
  const networks = decodeNetworks(await client.call("GET", "/networks", { query }));
  return networks.map(({ Id, Options, IPAM }) => ({
    networkID: Id,
    options: Options,
    subnets: IPAM.Config.flatMap(({ Subnet }) => Subnet ?? []).filter((one) => !isOfIPv6(one)),
  }));
}

async function readEndpoints(
  client: EngineClient,
  containerID: string,
  isWanted: (endpoint: DockerEndpoint) => boolean,
): Promise<readonly PluginEndpoint[]> {
  const answer = await client.call("GET", `/containers/${containerID}/json`, { harmless: [404] });
  const { Networks, SandboxKey: sandboxKey } = decodeContainer(answer).NetworkSettings;
  return Object.values(Networks)
    .filter(isWanted)
    .flatMap((endpoint) => {
      const { NetworkID: networkID, EndpointID: endpointID, IPAddress: address = "" } = endpoint;
      // The container has ended meanwhile.
      if ([endpointID, address, sandboxKey].includes("")) return [];
      const addressIPv6 = endpoint.GlobalIPv6Address || undefined;
      return { networkID, endpointID, address, sandboxKey, ...defined({ addressIPv6 }) };
    });
}
