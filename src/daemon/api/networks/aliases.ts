/**
 * Network aliases of users' own containers. The cluster's DNS answers them. The Engine must not, because it would answer
 * them on this host only. So it keeps them as a driver option, from which `docker inspect` shows them.
 */
import { type Json, stringsOf } from "../../../base/data/decode.ts";
import { defined } from "../../../base/data/defined.ts";
import type { DockerEndpoint } from "../../../shared/docker/engine-objects.ts";
import { ALIASES_OPTION } from "../../../shared/plugins/network-plugin.ts";

/** The part of a new endpoint that hides its aliases from the Engine's DNS. */
export function hiddenAliases({ Aliases, DriverOpts, raw }: DockerEndpoint): Json {
  if (Aliases.length === 0) return { Aliases: raw["Aliases"] ?? null };
  return {
    Aliases: null,
    DriverOpts: { ...DriverOpts, [ALIASES_OPTION]: JSON.stringify(Aliases) },
  };
}

/** An endpoint as users made it. The Engine adds the container's ID to the aliases, and newer ones list all DNS names. */
export function withAliases(endpoint: DockerEndpoint): Json {
  const { [ALIASES_OPTION]: hidden, ...options } = endpoint.DriverOpts;
  if (typeof hidden !== "string") return endpoint.raw;
  const aliases = stringsOf(JSON.parse(hidden));
  const [name, ...others] = endpoint.DNSNames;
  return {
    ...endpoint.raw,
    Aliases: [...aliases, ...endpoint.Aliases],
    DriverOpts: Object.keys(options).length === 0 ? null : options,
    ...defined({ DNSNames: name === undefined ? undefined : [name, ...aliases, ...others] }),
  };
}
