/**
 * `node bundle.ts DIRECTORY`: compiles each kernel test and each of their programs into one file. In the emulator,
 * loading their TypeScript modules one by one takes longer than most tests. The guest copies DIRECTORY/links over the sources.
 */
import { globSync, mkdirSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { build, type Plugin } from "esbuild";
import { REPOSITORY } from "../../src/lab/directories.ts";

const directory = resolve(process.argv[2] ?? "bundles");
const PATTERNS = ["test/netns/**/*.ts", "test/kernel/*.test.ts", "test/support/kept/*.ts"];
const sources = globSync(PATTERNS, { cwd: REPOSITORY });

/** Modules find other files by their own place in the sources. The kernel tests only import the modules that read `main`. */
const sourcePlaces: Plugin = {
  name: "source-places",
  setup(bundler) {
    bundler.onLoad({ filter: /\.ts$/ }, ({ path }) => {
      const meta = {
        url: pathToFileURL(path),
        dirname: dirname(path),
        filename: path,
        main: false,
      };
      const contents = readFileSync(path, "utf8").replace(
        /\bimport\.meta\.(url|dirname|filename|main)\b/g,
        (_, name: keyof typeof meta) => JSON.stringify(meta[name]),
      );
      if (contents.includes("import.meta."))
        return { errors: [{ text: `${path}: use import.meta.dirname to find another file` }] };
      return { contents, loader: "ts" };
    });
  },
};

/** A process can configure Koffi only once, also if it imports further modules from the sources. */
const oneKoffi: Plugin = {
  name: "one-koffi",
  setup(bundler) {
    bundler.onResolve({ filter: /\/koffi\.ts$/ }, ({ path, resolveDir }) => ({
      path: resolve(resolveDir, path),
      external: true,
    }));
  },
};

await build({
  absWorkingDir: REPOSITORY,
  entryPoints: sources,
  outbase: ".",
  outdir: directory,
  outExtension: { ".js": ".mjs" },
  bundle: true,
  packages: "external",
  format: "esm",
  platform: "node",
  target: "node26",
  plugins: [sourcePlaces, oneKoffi],
  logLevel: "warning",
});
rmSync(join(directory, "links"), { recursive: true, force: true });
for (const source of sources) {
  const link = join(directory, "links", source);
  mkdirSync(dirname(link), { recursive: true });
  symlinkSync(join(directory, source.replace(/\.ts$/, ".mjs")), link);
}
