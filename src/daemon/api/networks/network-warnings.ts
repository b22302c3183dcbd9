/** The parts of a valid request for a cluster's network that do not apply as written. Pure. */
import { isOfIPv6, withoutPrefixLength } from "../../../base/net/ip-address.ts";
import { shortList } from "../../../base/text/short-list.ts";
import type {
  NetworkCreateRequest,
  RequestedIPAMConfig,
} from "../../../manager/control/networks/network-request.ts";
import { IPV4_OPTION, VNI_OPTION } from "../../../manager/control/networks/network-writes.ts";
import { ENCRYPTED_OPTION } from "../../../manager/store/queries/encryption.ts";
import { parseCidr } from "../../../shared/cluster/networks/cidr.ts";
import { parseCidr6 } from "../../../shared/cluster/networks/cidr6.ts";
import { MTU_OPTION } from "../../../shared/cluster/networks/network-constants.ts";

const OVERLAY_OPTIONS = [ENCRYPTED_OPTION, MTU_OPTION, VNI_OPTION, IPV4_OPTION];

export function networkWarnings(request: NetworkCreateRequest): readonly string[] {
  const { driver, ipam, options, ingress, internal, enableIPv6 } = request;
  const warnings = Object.keys(ipam.options).length > 0 ? ["IPAM options have no effect"] : [];
  if (driver !== "overlay") {
    if (ipam.config.length > 0)
      warnings.push(
        `subnets have no effect with the driver ${driver}: give each node its own with --config-from`,
      );
    return warnings;
  }
  const unknown = Object.keys(options).filter((key) => !OVERLAY_OPTIONS.includes(key));
  if (unknown.length > 0)
    warnings.push(`these options have no effect in an overlay network: ${shortList(unknown)}`);
  if (ingress && internal) warnings.push("--internal has no effect in the ingress network");
  return [...warnings, ...ipam.config.flatMap((config) => subnetWarnings(config, enableIPv6))];
}

function subnetWarnings(
  { subnet, ipRange, gateway, auxAddresses }: RequestedIPAMConfig,
  hasIPv6: boolean,
): readonly string[] {
  if (subnet === "") {
    const isEmpty = ipRange + gateway === "" && Object.keys(auxAddresses).length === 0;
    return isEmpty
      ? []
      : ["a gateway, a range and auxiliary addresses have no effect without their subnet"];
  }
  if (isOfIPv6(subnet) && !hasIPv6) return [`subnet ${subnet} has no effect without --ipv6`];
  return [
    ...(hasHostBits(subnet) ? [`the host bits of subnet ${subnet} have no effect`] : []),
    ...(isOfIPv6(subnet) && ipRange !== ""
      ? [`range ${ipRange} has no effect, because a task's IPv6 address follows its IPv4 address`]
      : []),
  ];
}

function hasHostBits(subnet: string): boolean {
  const [parse, bits] = isOfIPv6(subnet) ? [parseCidr6, 128] : [parseCidr, 32];
  return parse(subnet).base !== parse(`${withoutPrefixLength(subnet)}/${bits}`).base;
}
