/** Completes the keeper's state from the Engine's records, after its file was lost or not written. Pure. */
import * as v from "valibot";
import type { Json } from "../../../base/data/decode.ts";
import { defined } from "../../../base/data/defined.ts";
import { whole } from "../../../base/data/every-field.ts";
import type { PluginRecords } from "../../../shared/plugins/network-plugin.ts";
import {
  addressIPv4,
  addressIPv6,
  decode,
  list,
  object,
  text,
  unlessEmpty,
} from "../json-fields.ts";
import type { KeeperState } from "../keeper-state.ts";
import { linkNames, type PluginContext } from "./driver.ts";
import { decodeNetwork } from "./requests.ts";

const pluginRecords = object({
  networks: list(object({ networkID: text, options: v.unknown(), subnets: list(text) })),
  endpoints: list(
    object({
      networkID: text,
      endpointID: text,
      address: addressIPv4,
      addressIPv6: unlessEmpty(addressIPv6),
      sandboxKey: text,
    }),
  ),
});

export function decodeRecords(body: Json): PluginRecords {
  return whole<PluginRecords>()(decode(pluginRecords, body));
}

/**
 * The records may be older than the Engine's last calls. So they remove nothing, and an endpoint counts only while its
 * link exists. Returns the same state if it lacks nothing.
 */
export function withRecords(
  state: KeeperState,
  records: PluginRecords,
  { linkExists }: PluginContext,
): KeeperState {
  const networks = new Map(state.networks);
  for (const { networkID, options, subnets } of records.networks) {
    if (!networks.has(networkID))
      networks.set(networkID, decodeNetwork(networkID, options, subnets));
  }
  const missing = records.endpoints.flatMap((endpoint) => {
    const vni = networks.get(endpoint.networkID)?.vni;
    const isRouted = vni === undefined;
    const link = linkNames(endpoint.endpointID)[isRouted ? "link" : "port"];
    if (state.endpoints.get(endpoint.endpointID)?.state === "joined" || !linkExists(link))
      return [];
    return { ...endpoint, link, state: "joined", gateway: isRouted, ...defined({ vni }) } as const;
  });
  if (missing.length === 0 && networks.size === state.networks.size) return state;
  const endpoints = new Map(state.endpoints);
  for (const endpoint of missing) endpoints.set(endpoint.endpointID, endpoint);
  return { ...state, networks, endpoints };
}
