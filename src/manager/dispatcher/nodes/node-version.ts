/** The version of Weft that a node runs. Pure. */
import { NotImplementedError } from "../../../base/errors.ts";
import { plainText } from "../../../base/text/plain-text.ts";
import { FIRST_VERSION_NODE } from "../../../shared/protocol/first-version.ts";

/** Longer versions are cut. */
const LENGTH_MAX = 64;

/** `reported` is the version in the node's hello. Throws for Weft 0.1.0, which reports none. 0.2.0 calls itself 0.1.0. */
export function versionOfNode(reported: string): string {
  if (reported === "") throw new NotImplementedError(FIRST_VERSION_NODE);
  return reported === "0.1.0" ? "0.2.0" : plainText(reported.slice(0, LENGTH_MAX));
}
