/**
 * Decodes libnetwork's remote driver protocol: the paths that the Engine calls, and the fields that Weft uses
 * (moby/libnetwork docs/remote.md and docs/ipam.md).
 */

import { isIP } from "node:net";
import * as v from "valibot";
import { type Json } from "../../../base/data/decode.ts";
import { defined } from "../../../base/data/defined.ts";
import { InvalidParameterError } from "../../../base/errors.ts";
import {
  IFNAME_OPTION,
  isInterfaceName,
} from "../../../shared/cluster/networks/endpoint-options.ts";
import {
  MTU_MAX,
  MTU_MIN,
  MTU_OPTION,
  VNI_MAX,
  VNI_MIN,
} from "../../../shared/cluster/networks/network-constants.ts";
import {
  INTERFACE_OPTION,
  KIND_OPTION,
  KIND_OVERLAY,
  OVERHEAD_OPTION,
  VNI_OPTION,
} from "../../../shared/plugins/network-plugin.ts";
import {
  address,
  addressIPv4,
  addressIPv6,
  decode,
  flag,
  integer,
  list,
  object,
  objectOrEmpty,
  oneOf,
  optionalText,
  text,
  textThatIs,
  unlessEmpty,
} from "../json-fields.ts";
import type { KeeperNetwork } from "../keeper-state.ts";
import { ADDRESS_SPACE } from "./ipam.ts";

export type PluginRequest =
  | { readonly kind: "activate" }
  | { readonly kind: "network.capabilities" }
  | {
      readonly kind: "network.create";
      readonly networkID: string;
      readonly mtu?: number;
      readonly encryptionOverhead?: number;
      /** Set for overlay networks. */
      readonly vni?: number;
      /** Set for overlay networks with several IPv4 subnets. */
      readonly subnets?: readonly string[];
    }
  | { readonly kind: "network.delete"; readonly networkID: string }
  | {
      readonly kind: "endpoint.create";
      readonly networkID: string;
      readonly endpointID: string;
      readonly address: string;
      readonly addressIPv6?: string;
      readonly macAddress?: string;
      readonly interfacePrefix?: string;
      readonly interfaceName?: string;
    }
  | { readonly kind: "endpoint.info" }
  | { readonly kind: "endpoint.delete"; readonly endpointID: string }
  | { readonly kind: "endpoint.join"; readonly endpointID: string; readonly sandboxKey: string }
  | { readonly kind: "endpoint.leave"; readonly endpointID: string }
  /** Notifications that need no action. */
  | { readonly kind: "acknowledge" }
  | { readonly kind: "ipam.capabilities" }
  | { readonly kind: "ipam.addressSpaces" }
  | {
      readonly kind: "pool.request";
      readonly pool?: string;
      readonly v6: boolean;
      /** The containers' addresses have the subnet's prefix length. */
      readonly bridged: boolean;
    }
  | {
      readonly kind: "address.request";
      readonly poolID: string;
      readonly address?: string;
      readonly gateway: boolean;
    };

const GENERIC_OPTIONS = "com.docker.network.generic";
const ADDRESS_TYPE_OPTION = "RequestAddressType";
const GATEWAY_TYPE = "com.docker.network.gateway";

/** Validated because link names are derived from it. */
const EndpointID = textThatIs("an ID of the Engine", (id) => /^[0-9a-f]{12,64}$/.test(id));
/** Absent for a routed network. */
const kind = unlessEmpty(oneOf([KIND_OVERLAY]));
const pools = list(
  object({ AddressSpace: v.optional(v.unknown()), Pool: v.optional(v.unknown()) }),
);

const ofNetwork = object({ NetworkID: text });
const ofEndpoint = object({ EndpointID });
const join = object({ EndpointID, SandboxKey: text });
const driverOptions = objectOrEmpty({
  [KIND_OPTION]: kind,
  [MTU_OPTION]: unlessEmpty(numberOption(MTU_MIN, MTU_MAX)),
  [OVERHEAD_OPTION]: unlessEmpty(numberOption(0, MTU_MAX)),
  [VNI_OPTION]: v.optional(v.unknown()),
});
const newNetwork = object({
  NetworkID: text,
  Options: objectOrEmpty({ [GENERIC_OPTIONS]: v.optional(v.unknown()) }),
  IPv4Data: pools,
  IPv6Data: pools,
});
const newEndpoint = object({
  NetworkID: text,
  EndpointID,
  Interface: objectOrEmpty({
    Address: addressIPv4,
    AddressIPv6: unlessEmpty(addressIPv6),
    MacAddress: optionalText,
  }),
  Options: objectOrEmpty({ [INTERFACE_OPTION]: optionalText, [IFNAME_OPTION]: optionalText }),
});
const newPool = object({
  V6: flag,
  Pool: optionalText,
  Options: objectOrEmpty({ [KIND_OPTION]: kind }),
});
const newAddress = object({
  PoolID: text,
  Address: unlessEmpty(address("an IP address", (given) => isIP(given) !== 0)),
  Options: objectOrEmpty({ [ADDRESS_TYPE_OPTION]: optionalText }),
});

const acknowledge = (): PluginRequest => ({ kind: "acknowledge" });

const DECODERS: Readonly<Record<string, (body: Json) => PluginRequest>> = {
  "/Plugin.Activate": () => ({ kind: "activate" }),
  "/NetworkDriver.GetCapabilities": () => ({ kind: "network.capabilities" }),
  "/NetworkDriver.CreateNetwork": createNetwork,
  "/NetworkDriver.DeleteNetwork": (body) => ({
    kind: "network.delete",
    networkID: decode(ofNetwork, body).NetworkID,
  }),
  "/NetworkDriver.CreateEndpoint": createEndpoint,
  "/NetworkDriver.EndpointOperInfo": () => ({ kind: "endpoint.info" }),
  "/NetworkDriver.DeleteEndpoint": (body) => ({
    kind: "endpoint.delete",
    endpointID: decode(ofEndpoint, body).EndpointID,
  }),
  "/NetworkDriver.Join": (body) => {
    const { EndpointID: endpointID, SandboxKey: sandboxKey } = decode(join, body);
    return { kind: "endpoint.join", endpointID, sandboxKey };
  },
  "/NetworkDriver.Leave": (body) => ({
    kind: "endpoint.leave",
    endpointID: decode(ofEndpoint, body).EndpointID,
  }),
  "/NetworkDriver.DiscoverNew": acknowledge,
  "/NetworkDriver.DiscoverDelete": acknowledge,
  "/NetworkDriver.ProgramExternalConnectivity": acknowledge,
  "/NetworkDriver.RevokeExternalConnectivity": acknowledge,
  "/IpamDriver.GetCapabilities": () => ({ kind: "ipam.capabilities" }),
  "/IpamDriver.GetDefaultAddressSpaces": () => ({ kind: "ipam.addressSpaces" }),
  "/IpamDriver.RequestPool": requestPool,
  "/IpamDriver.ReleasePool": acknowledge,
  "/IpamDriver.RequestAddress": requestAddress,
  "/IpamDriver.ReleaseAddress": acknowledge,
};

/** Undefined for a path that Weft does not support. */
export function decodeRequest(path: string, body: Json): PluginRequest | undefined {
  return Object.hasOwn(DECODERS, path) ? DECODERS[path]?.(body) : undefined;
}

function createNetwork(body: Json): PluginRequest {
  const { NetworkID, Options, IPv4Data, IPv6Data } = decode(newNetwork, body);
  // Another IPAM driver would assign other addresses than the managers.
  if ([...IPv4Data, ...IPv6Data].some(({ AddressSpace }) => AddressSpace !== ADDRESS_SPACE)) {
    throw new InvalidParameterError(
      "a network of Weft needs Weft's own IPAM driver: create it with --ipam-driver weft",
    );
  }
  const subnets = IPv4Data.map(({ Pool }) => Pool);
  return { kind: "network.create", ...decodeNetwork(NetworkID, Options[GENERIC_OPTIONS], subnets) };
}

/** The keeper's record of a network with these driver options and IPv4 subnets. */
export function decodeNetwork(
  networkID: string,
  given: unknown,
  subnets: readonly unknown[],
): KeeperNetwork {
  const options = decode(driverOptions, given);
  const network = {
    networkID,
    ...defined({ mtu: options[MTU_OPTION], encryptionOverhead: options[OVERHEAD_OPTION] }),
  } as const;
  if (options[KIND_OPTION] !== KIND_OVERLAY) return network;
  const vni = decode(numberOption(VNI_MIN, VNI_MAX), options[VNI_OPTION], `option ${VNI_OPTION}`);
  if (subnets.length <= 1) return { ...network, vni };
  return { ...network, vni, subnets: subnets.map((subnet) => decode(text, subnet, "Pool")) };
}

function numberOption(least: number, most: number) {
  return v.pipe(
    text,
    v.transform((given): unknown => Number(given)),
    integer(least, most),
  );
}

function createEndpoint(body: Json): PluginRequest {
  const { Interface, Options, ...ids } = decode(newEndpoint, body);
  const name = Options[IFNAME_OPTION] ?? "";
  return {
    kind: "endpoint.create",
    networkID: ids.NetworkID,
    endpointID: ids.EndpointID,
    address: Interface.Address,
    ...defined({
      addressIPv6: Interface.AddressIPv6,
      macAddress: Interface.MacAddress,
      interfacePrefix: Options[INTERFACE_OPTION],
      interfaceName: isInterfaceName(name) ? name : undefined,
    }),
  };
}

function requestPool(body: Json): PluginRequest {
  const { V6, Pool, Options } = decode(newPool, body);
  const bridged = Options[KIND_OPTION] === KIND_OVERLAY;
  return { kind: "pool.request", v6: V6, bridged, ...defined({ pool: Pool }) };
}

function requestAddress(body: Json): PluginRequest {
  const { PoolID, Address, Options } = decode(newAddress, body);
  const gateway = Options[ADDRESS_TYPE_OPTION] === GATEWAY_TYPE;
  return { kind: "address.request", poolID: PoolID, gateway, ...defined({ address: Address }) };
}
