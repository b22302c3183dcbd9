/** Docker's driver options for a container's connection to a network. Pure. */

/** The Engine applies it for every driver. */
export const SYSCTLS_OPTION = "com.docker.network.endpoint.sysctls";
/** The name of the container's interface. Each driver applies it by itself. */
export const IFNAME_OPTION = "com.docker.network.endpoint.ifname";

/** The prefix of a container's interfaces. The Engine appends the lowest free number. */
export const DEFAULT_PREFIX = "eth";
/**
 * The prefix of the mesh's interface if another network has `eth0`. The Engine numbers each prefix by itself. It begins
 * with `eth`, because the interface has the default route, and VPN servers masquerade on `eth+`.
 */
export const MESH_PREFIX = "ethmesh";

/** Linux allows 15 characters. */
export function isInterfaceName(name: string): boolean {
  return /^\w[\w.-]{0,14}$/.test(name);
}

/**
 * The prefix from which the Engine makes this name. Engines up to 29.7 take only a prefix from a plugin. Undefined if no
 * prefix is sure to give the name.
 */
export function prefixFor(name: string): string | undefined {
  const prefix = /^(.+)0$/.exec(name)?.[1];
  return prefix === DEFAULT_PREFIX || prefix === MESH_PREFIX ? undefined : prefix;
}

/** Warns if an interface in an overlay network may not get the name that these options ask for. */
export function interfaceNameWarnings(
  options: Readonly<Record<string, unknown>> = {},
): readonly string[] {
  const name = options[IFNAME_OPTION];
  if (typeof name !== "string" || name === "") return [];
  const subject = `in an overlay network, the interface name ${JSON.stringify(name)}`;
  if (!isInterfaceName(name)) {
    return [
      `${subject} has no effect: use at most 15 letters, digits, dots, dashes and underscores`,
    ];
  }
  if (prefixFor(name) !== undefined) return [];
  return [
    `${subject} may have no effect, because most Docker Engines number a plugin's interfaces themselves: use a name that ends in 0, other than ${DEFAULT_PREFIX}0 and ${MESH_PREFIX}0`,
  ];
}
