/**
 * `npm run generate:offload`: compiles the datapath's programs for the kernel, and writes each as a module. The modules are
 * committed, so hosts need no compiler.
 */
import { writeFileSync } from "node:fs";
import { basename } from "node:path";
import { pathToFileURL } from "node:url";
import { gzipSync } from "node:zlib";
import { compile, PROGRAMS } from "../src/node/datapath/offload/testing/compile.ts";
import { sourceDigest } from "../src/node/datapath/offload/testing/source-digest.ts";

for (const { source, module } of PROGRAMS) {
  const digest = sourceDigest(pathToFileURL(source));
  const text = gzipSync(compile(source), { level: 9 }).toString("base64");
  writeFileSync(
    module,
    `// Written by scripts/generate-offload.ts from ../${basename(source)}.\n/** SHA-256 of the source that it was compiled from. */\nexport const SOURCE_DIGEST = "${digest}";\n/** An ELF object for BPF, with gzip and base64. */\nexport const OBJECT =\n  "${text}";\n`,
  );
}
