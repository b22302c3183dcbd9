/**
 * The version of the keeper in this program. It changes whenever the keeper's code does, also between two
 * commits: the compiled program names its parts by a hash of their content.
 */
import { readFileSync } from "node:fs";
import { VERSION } from "../../base/version.ts";

/**
 * `program`: the text of the running program. Sources that run directly have no such name, so Weft's version is
 * used alone.
 */
export function keeperVersion(program = readFileSync(process.argv[1] ?? "", "utf8")): string {
  const part = /\/keeper-(\w+)\.js"/.exec(program)?.[1];
  return part === undefined ? VERSION : `${VERSION}+${part}`;
}
