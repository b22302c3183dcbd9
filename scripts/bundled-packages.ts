/** The npm packages in a bundle. Their licences have to be distributed with it, and operators need their versions. */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";

export interface BundledPackage {
  readonly name: string;
  readonly version: string;
  /** An SPDX expression, such as "MIT". */
  readonly license: string;
  readonly licenseText: string;
}

/** `inputs`: the files that esbuild's metafile lists, relative to `root`. */
export function bundledPackages(
  root: string,
  inputs: readonly string[],
): readonly BundledPackage[] {
  const directories = inputs.flatMap(
    (path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? [],
  );
  return [...new Set(directories)].toSorted().map((path) => packageIn(join(root, path)));
}

interface Manifest {
  readonly name: string;
  readonly version: string;
  readonly license?: string;
}

function packageIn(directory: string): BundledPackage {
  const read = (file: string): string => readFileSync(join(directory, file), "utf8");
  const {
    name,
    version,
    license = "no licence is stated",
  } = JSON.parse(read("package.json")) as Manifest;
  const [file] = globSync("{LICENSE,LICENCE,license,licence}*", { cwd: directory });
  return { name, version, license, licenseText: file === undefined ? `${license}\n` : read(file) };
}
