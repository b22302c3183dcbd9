/** The limits and maps of lua/path-readings.lua, which finds the paths that could reach two routes. */

import { PATH_LENGTH_MAX } from "../../shared/cluster/labels/http-values.ts";
import { luaScript } from "./lua/scripts.ts";
import { ASCII_OF, NESTED } from "./nested-routes.ts";

/** A regular expression for the paths that need the script. The readings of all others differ only in the case of letters. */
export const UNUSUAL_PATH = "[^-A-Za-z0-9_.~!&+=:@/]|//|/[.][.]?(/|$)";

/** Only the beginning of a path chooses its route. An escape has three characters. */
const ROUTED_LENGTH_MAX = 3 * (PATH_LENGTH_MAX + 2);
/** An unusual path with more segments is refused. A request could otherwise keep a thread busy for tens of milliseconds. */
const SEGMENTS_MAX = 512;

export function pathReadings(maps: { readonly routes: string; readonly nested: string }): string {
  return luaScript("path-readings", {
    ROUTES_MAP: maps.routes,
    NESTED_MAP: maps.nested,
    NESTED,
    ASCII_OF,
    PATH_LENGTH_MAX,
    ROUTED_LENGTH_MAX,
    SEGMENTS_MAX,
  });
}
