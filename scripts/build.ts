/**
 * `npm run compile [DIRECTORY]`: bundles the sources and the packages that they use into dist/ or DIRECTORY. The bundle is
 * split into parts that load on use, so a daemon starts with less than half the work of loading its modules one by one.
 * Also writes the man page and the shells' completion scripts, in the layout of /usr/share.
 */
import { mkdirSync, readFileSync, utimesSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { type BuildOptions, build } from "esbuild";
import { VERSION } from "../src/base/version.ts";
import { loadCommands } from "../src/commands/cli/commands.ts";
import { commitOf } from "../src/commands/cli/git-commit.ts";
import { COMPLETIONS } from "../src/commands/cli/help/completion.ts";
import { manPage } from "../src/commands/cli/help/man-page.ts";
import { keeperVersion } from "../src/node/keeper/keeper-version.ts";
import { LUA_SOURCES } from "../src/node/proxy/lua/scripts.ts";
import { bundledPackages } from "./bundled-packages.ts";

const root = resolve(import.meta.dirname, "..");
const directory = resolve(process.argv[2] ?? join(root, "dist"));
const program = join(directory, "cli/main.js");

const forNode = {
  absWorkingDir: root,
  // As deep as src/base, whose installation.ts finds the package relative to import.meta.url.
  outdir: join(directory, "cli"),
  bundle: true,
  format: "esm",
  platform: "node",
  target: "node26",
  // Prefer ES modules. CommonJS modules lose the names of their exports when they are loaded late.
  mainFields: ["module", "main"],
  // koffi looks for its native library beside itself.
  external: ["koffi"],
  define: {
    WEFT_COMMIT: JSON.stringify(await commitOf(root)),
    WEFT_LUA: JSON.stringify(JSON.stringify(LUA_SOURCES)),
  },
  banner: {
    js: 'import { createRequire } from "node:module"; const require = createRequire(import.meta.url);',
  },
  logLevel: "warning",
} satisfies BuildOptions;
await build({ ...forNode, entryPoints: ["src/commands/cli/daily.ts"] });
const { metafile } = await build({
  ...forNode,
  entryPoints: ["src/commands/cli/main.ts"],
  splitting: true,
  // Parts of earlier builds stay in dist/: a running daemon may still load them.
  chunkNames: "[name]-[hash]",
  metafile: true,
});
if (keeperVersion(readFileSync(program, "utf8")) === VERSION)
  throw new Error(
    `${program} does not name the keeper's part: see src/node/keeper/keeper-version.ts`,
  );

// The page of `weft ui`, for browsers.
const { metafile: pageMetafile } = await build({
  absWorkingDir: root,
  entryPoints: ["src/commands/ui/page/page.tsx", "src/commands/ui/page/page.html"],
  outdir: join(directory, "ui"),
  bundle: true,
  minify: true,
  format: "esm",
  target: "es2022",
  loader: { ".html": "copy" },
  tsconfig: join(root, "src/commands/ui/page/tsconfig.json"),
  metafile: true,
  logLevel: "warning",
});
const inputs = [metafile, pageMetafile].flatMap((built) => Object.keys(built.inputs));
const packages = bundledPackages(root, inputs);
writeFileSync(
  join(directory, "LICENSES.txt"),
  packages.map(({ name, licenseText }) => `\n--- ${name}\n\n${licenseText}`).join(""),
);
writeFileSync(
  join(directory, "bundled.tsv"),
  packages.map(({ name, version, license }) => `${name}\t${version}\t${license}\n`).join(""),
);

// esbuild leaves an unchanged file as it is. bin/weft runs the sources when they are newer than this file.
const now = new Date();
utimesSync(program, now, now);

const commands = await loadCommands();
const shared = {
  "man/man8/weft.8": manPage(commands, VERSION),
  "bash-completion/completions/weft": COMPLETIONS.bash(commands),
  "zsh/vendor-completions/_weft": COMPLETIONS.zsh(commands),
  "fish/vendor_completions.d/weft.fish": COMPLETIONS.fish(commands),
};
for (const [name, text] of Object.entries(shared)) {
  const file = join(directory, "share", name);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
}
