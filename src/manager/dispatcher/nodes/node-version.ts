/** The version of Weft that a node runs. Pure. */
import { plainText } from "../../../base/text/plain-text.ts";

/** Longer versions are cut. */
const LENGTH_MAX = 64;

/** `reported` is the version in the node's hello. Weft 0.1.0 reports none, and 0.2.0 calls itself 0.1.0. */
export function versionOfNode(reported: string): string {
  if (reported === "") return "0.1.0";
  return reported === "0.1.0" ? "0.2.0" : plainText(reported.slice(0, LENGTH_MAX));
}
