/** Uncompressed packages of this checkout, for tests that upgrade from one to the next. */
import assert from "node:assert/strict";
import { existsSync, globSync } from "node:fs";
import { join } from "node:path";
import { VERSION } from "../../src/base/version.ts";
import { REPOSITORY } from "../../src/lab/directories.ts";
import { runOk } from "../../src/lab/process.ts";

/** The tests set the versions, because all builds of a release's commit would get the same one. */
const DRAFTS = {
  earlier: {
    SOURCE_DATE_EPOCH: "1700000000",
    WEFT_PACKAGE_VERSION: `${VERSION}~20231114221320.unknown`,
  },
  later: {
    SOURCE_DATE_EPOCH: "1700000001",
    WEFT_PACKAGE_VERSION: `${VERSION}~20231114221321.unknown`,
  },
};
export type Draft = keyof typeof DRAFTS;

const BUILD_MS = 900_000;

/** Builds the package below `work`, unless it is there already. Resolves with its path. */
export async function buildDraft(work: string, format: string, draft: Draft): Promise<string> {
  const directory = join(work, format, draft);
  const etcd = join(REPOSITORY, ".weft-lab/etcd");
  const env = { ...DRAFTS[draft], WEFT_DEB_DRAFT: "1", WEFT_ETCD: etcd };
  const build = [join(REPOSITORY, "packaging", format, "build.sh"), directory, "amd64"];
  if (!existsSync(directory)) await runOk(build, { env, timeoutMs: BUILD_MS });
  return globSync(join(directory, "weft*"))[0] ?? assert.fail();
}
