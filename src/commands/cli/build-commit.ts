/** The commit that this program was built from. */
import { INSTALLATION_ROOT } from "../../base/installation.ts";
import { commitOf } from "./git-commit.ts";

/** Set by scripts/build.ts in compiled code; empty when the sources had no repository. */
declare const WEFT_COMMIT: string;

/** Compiled code knows its commit. Sources that run as they are ask git. */
export async function buildCommit(): Promise<string | undefined> {
  const commit = typeof WEFT_COMMIT === "string" ? WEFT_COMMIT : await commitOf(INSTALLATION_ROOT);
  return commit === "" ? undefined : commit;
}
