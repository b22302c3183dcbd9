/**
 * Network aliases of users' own containers. The cluster's DNS answers them. The Engine must not, because it would answer
 * them on this host only. So it keeps them as a driver option, from which `docker inspect` shows them.
 */
import { type Json, recordOf, stringOf, stringsOf } from "../../../base/data/decode.ts";

const OPTION = "weft.aliases";

/** The part of a new endpoint that hides its aliases from the Engine's DNS. */
export function hiddenAliases(endpoint: Json): Json {
  const aliases = stringsOf(endpoint["Aliases"]);
  if (aliases.length === 0) return { Aliases: null };
  const options = recordOf(endpoint["DriverOpts"]);
  return { Aliases: null, DriverOpts: { ...options, [OPTION]: JSON.stringify(aliases) } };
}

/** An endpoint as users made it. The Engine adds the container's ID to the aliases, and newer ones list all DNS names. */
export function withAliases(endpoint: Json): Json {
  const { [OPTION]: hidden, ...options } = recordOf(endpoint["DriverOpts"]);
  const text = stringOf(hidden);
  if (text === undefined) return endpoint;
  const aliases = stringsOf(JSON.parse(text));
  const [name, ...others] = stringsOf(endpoint["DNSNames"]);
  return {
    ...endpoint,
    Aliases: [...aliases, ...stringsOf(endpoint["Aliases"])],
    DriverOpts: Object.keys(options).length === 0 ? null : options,
    ...(name === undefined ? {} : { DNSNames: [name, ...aliases, ...others] }),
  };
}
