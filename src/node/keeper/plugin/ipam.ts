/**
 * Weft's IPAM driver for the Engine. The managers assign all addresses, so the driver keeps no records: a pool
 * is just its own text, pools may overlap, and nothing needs to be released.
 */
import { isIPv4, isIPv6 } from "node:net";
import { InvalidParameterError } from "../../../base/errors.ts";
import { isWithin } from "../../../base/net/ip-address.ts";
import { TASK_GATEWAY, TASK_GATEWAY6 } from "../../../shared/mesh/kernel-names.ts";
import { NO_ADDRESS } from "../../../shared/plugins/network-plugin.ts";

/** For all routed networks. */
const GATEWAYS = { ipv4: `${TASK_GATEWAY}/32`, ipv6: `${TASK_GATEWAY6}/128` } as const;
/** For networks without a gateway. The Engine requires one, but no container gets it. */
const NO_GATEWAY = { ipv4: "0.0.0.0/32", ipv6: "::/128" } as const;

export const ADDRESS_SPACE = "weft";

/** A pool's ID is its subnet. For bridged networks this prefix is added. */
const BRIDGED = "bridged:";

interface PoolRequest {
  readonly pool?: string;
  readonly v6: boolean;
  readonly bridged: boolean;
}

export function requestPool({ pool, v6, bridged }: PoolRequest) {
  if (pool === undefined) {
    throw new InvalidParameterError("a network of Weft needs its subnet: add --subnet");
  }
  parseSubnet(pool, v6 ? 6 : 4);
  return { PoolID: bridged ? `${BRIDGED}${pool}` : pool, Pool: pool, Data: {} };
}

interface AddressRequest {
  readonly poolID: string;
  readonly address?: string;
  readonly gateway: boolean;
}

export function requestAddress({ poolID, address, gateway }: AddressRequest) {
  const bridged = poolID.startsWith(BRIDGED);
  const subnet = bridged ? poolID.slice(BRIDGED.length) : poolID;
  const { prefix, family } = parseSubnet(subnet);
  if (gateway && !bridged) return { Address: GATEWAYS[family], Data: {} };
  if (gateway && address === undefined) return { Address: NO_GATEWAY[family], Data: {} };
  if (address === undefined) {
    throw new InvalidParameterError(
      `${NO_ADDRESS}: Weft's managers assign the addresses of this network, so the Engine alone cannot attach a container. Use Weft's socket and a network with --attachable`,
    );
  }
  if (!isWithin(address, subnet)) {
    throw new InvalidParameterError(`address ${address} is not in subnet ${subnet}`);
  }
  const whole = family === "ipv4" ? 32 : 128;
  return { Address: `${address}/${bridged ? prefix : whole}`, Data: {} };
}

interface Subnet {
  readonly prefix: number;
  readonly family: "ipv4" | "ipv6";
}

/** `version`: the required IP version; any if absent. */
function parseSubnet(text: string, version?: 4 | 6): Subnet {
  const [network = "", length = ""] = text.split("/");
  const prefix = Number(length);
  const family = isIPv4(network) ? "ipv4" : "ipv6";
  const isRight = family === "ipv4" ? version !== 6 : isIPv6(network) && version !== 4;
  if (!isRight || !/^\d{1,3}$/.test(length) || prefix > (family === "ipv4" ? 32 : 128)) {
    throw new InvalidParameterError(`${text} is not an IPv${version ?? 4} subnet`);
  }
  return { prefix, family };
}
