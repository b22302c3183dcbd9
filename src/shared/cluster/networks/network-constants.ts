/** Limits and options of networks, for managers, nodes and the keeper. */

/** Docker's driver option for the MTU of containers' links. */
export const MTU_OPTION = "com.docker.network.driver.mtu";

/** The limits of IPv4 and Linux for a link. */
export const MTU_MIN = 68;
export const MTU_MAX = 65_535;
export const MTU_ETHERNET = 1_500;

export function isMTU(value: unknown): value is number {
  return Number.isInteger(value) && Number(value) >= MTU_MIN && Number(value) <= MTU_MAX;
}

/** The VXLAN network identifier (VNI) of the ingress network. Lower ones are left to other programs. */
export const INGRESS_VNI = 4_096;

/** VNIs of users' networks. The field has 24 bits (RFC 7348 §5). */
export const VNI_MIN = INGRESS_VNI + 1;
export const VNI_MAX = 2 ** 24 - 1;
