/** The cluster's networks as `/networks` lists them (api/types/network.go). */

import { present } from "../../../base/data/defined.ts";
import { isOfIPv6 } from "../../../base/net/ip-address.ts";
import type { Network } from "../../../shared/cluster/objects.ts";
import { knowsVersion } from "../request/client-version.ts";
import { driverOptions, ipamConfigs } from "./task.ts";

/** The first API version whose networks have `EnableIPv4`. */
const IPV4_SINCE = 48;

/**
 * `containers`: the containers of this host, as the Engine describes them; null without any. `path` is that of the
 * request, as "/v1.41/networks".
 */
export function encodeNetwork(network: Network, path: string, containers: unknown = null) {
  const { spec, ipam } = network;
  return {
    Name: spec.name,
    Id: network.id,
    Created: network.createdAt,
    Scope: "swarm",
    Driver: spec.driver,
    ...present({ EnableIPv4: knowsVersion(path, IPV4_SINCE) }),
    EnableIPv6: spec.ipv6Enabled,
    IPAM: {
      Driver: ipam.driver,
      Options: ipam.options ?? null,
      Config: ipamConfigs(network, "IPRange"),
    },
    Internal: spec.internal,
    Attachable: spec.attachable,
    Ingress: spec.ingress,
    ConfigFrom: { Network: spec.configFrom ?? "" },
    ConfigOnly: false,
    Containers: withPrefixLengths(containers, network),
    Options: driverOptions(network),
    Labels: Object.keys(spec.labels).length === 0 && !spec.ingress ? null : spec.labels,
  };
}

/** On the host, the prefix length is 32. Users expect that of the subnet. */
function withPrefixLengths(containers: unknown, { ipam }: Network): unknown {
  if (typeof containers !== "object" || containers === null) return null;
  const lengthOf = (isWanted: (subnet: string) => boolean) =>
    ipam.config.find(({ subnet }) => isWanted(subnet))?.subnet.split("/")[1];
  const lengths = {
    IPv4Address: lengthOf((subnet) => !isOfIPv6(subnet)),
    IPv6Address: lengthOf(isOfIPv6),
  };
  const described = Object.entries(containers).map(([id, container]) => {
    const shown = { ...(container as Record<string, unknown>) };
    for (const [key, length] of Object.entries(lengths)) {
      const given = shown[key];
      const address = typeof given === "string" ? given.split("/")[0] : undefined;
      if (address && length !== undefined) shown[key] = `${address}/${length}`;
    }
    return [id, shown] as const;
  });
  return Object.fromEntries(described);
}
