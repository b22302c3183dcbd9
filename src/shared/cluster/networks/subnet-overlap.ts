/** Compares networks of both IP families. */
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import { overlaps, parseCidr } from "./cidr.ts";
import { overlaps6, parseCidr6 } from "./cidr6.ts";

/** Whether two CIDRs have a common address. Throws InvalidParameterError for an invalid CIDR. */
export function subnetsOverlap(a: string, b: string): boolean {
  if (isOfIPv6(a) !== isOfIPv6(b)) return false;
  return isOfIPv6(a)
    ? overlaps6(parseCidr6(a), parseCidr6(b))
    : overlaps(parseCidr(a), parseCidr(b));
}
