/** Chooses the address at which the other nodes reach a new host. Pure. */
import {
  canonicalAddress,
  isOfIPv6,
  isWithin,
  withoutPrefixLength,
} from "../../base/net/ip-address.ts";
import type { Survey } from "./survey.ts";

const CONTAINER_LINK = /^(lo$|docker|br-[\da-f]{12}|veth|virbr|weft|wv)/;
const PRIVATE = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"];

export interface Surroundings {
  /** The user's choice: an address or an interface. */
  readonly asked: string | undefined;
  /** A manager's address, if the cluster exists. */
  readonly manager: string | undefined;
  readonly others: readonly Survey[];
}

/**
 * Undefined without a clear choice. Of several addresses, only one in the manager's subnet is clear, or one in a private
 * subnet of all hosts. The tunnel is not encrypted, so a common public subnet is not enough.
 */
export function addressFor(
  host: Survey,
  { asked, manager, others }: Surroundings,
): string | undefined {
  // Behind NAT, the address is on no interface.
  const literal = canonicalAddress(asked ?? "");
  if (literal !== undefined) return literal;
  const usable =
    asked === undefined ? uplinksOf(host) : host.addresses.filter(({ link }) => link === asked);
  const cidrs = usable.map(({ cidr }) => cidr);
  const isIPv6 = manager === undefined ? cidrs.every(isOfIPv6) : isOfIPv6(manager);
  const candidates = cidrs.filter((cidr) => isOfIPv6(cidr) === isIPv6);
  const isClear = (cidr: string) =>
    manager === undefined ? isCommonAndPrivate(cidr, others) : isWithin(manager, cidr);
  const [only, second] = candidates.length === 1 ? candidates : candidates.filter(isClear);
  return only === undefined || second !== undefined ? undefined : withoutPrefixLength(only);
}

export function uplinksOf({ addresses }: Survey): Survey["addresses"] {
  return addresses.filter(({ link }) => !CONTAINER_LINK.test(link));
}

function isCommonAndPrivate(cidr: string, others: readonly Survey[]): boolean {
  // Virtual machines may all have the same address on an interface with NAT.
  const isInside = (other: Survey) =>
    uplinksOf(other).some(
      (own) => own.cidr !== cidr && isWithin(withoutPrefixLength(own.cidr), cidr),
    );
  const isPrivate = PRIVATE.some((range) => isWithin(withoutPrefixLength(cidr), range));
  return isPrivate && others.length > 0 && others.every(isInside);
}
