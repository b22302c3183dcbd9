/** `weft version` */
import { VERSION } from "../../base/version.ts";
import { buildCommit } from "./build-commit.ts";
import type { Command } from "./command.ts";
import { UsageError } from "./usage-error.ts";

export const versionCommand: Command = {
  summary: "Print the versions of Weft and Node.js, and the commit",
  description: [
    "Prints Weft's version with the commit that it was built from, and Node.js' version.",
  ],
  async run([word]) {
    if (word !== undefined) throw new UsageError(`unexpected argument '${word}'`);
    const commit = await buildCommit();
    const build = commit === undefined ? "" : ` (${commit})`;
    process.stdout.write(`Weft ${VERSION}${build}, Node.js ${process.versions.node}\n`);
    return 0;
  },
};
