/** Finds Weft's packages by the names that the build gives them, and compares their versions. */
import { readdirSync, statSync } from "node:fs";
import { basename, join } from "node:path";
import { NotFoundError } from "../../base/errors.ts";

export interface Package {
  readonly file: string;
  readonly format: string;
  /** As the format names it: amd64 and arm64, or x86_64 and aarch64. */
  readonly processor: string;
  /** A release such as "1.2.0", or an earlier build such as "1.2.0~TIME.COMMIT". */
  readonly version: string;
}

export interface PackageSource {
  /** The packages of one release, the newest first. Their files may not exist yet. */
  readonly packages: readonly Package[];
  /** Resolves when the files of these packages exist. */
  provide?(needed: readonly Package[], print: (line: string) => void): Promise<void>;
}

const FILE_NAME = /^weft[_-](\d+\.\d+\.\d+(?:~[\da-z.]+)?)(?:_|-1\.)(\w+)\.(deb|rpm)$/;

/** The packages of the newest release in a directory or a file, the newest build first. */
export function findPackages(path: string): readonly Package[] {
  const isDirectory = statSync(path).isDirectory();
  const packages = (isDirectory ? readdirSync(path).map((name) => join(path, name)) : [path])
    .flatMap((file) => {
      const [, version, processor = "", format = ""] = FILE_NAME.exec(basename(file)) ?? [];
      return version === undefined ? [] : [{ file, format, processor, version }];
    })
    .sort((a, b) => compareVersions(b.version, a.version));
  const [newest] = packages;
  if (newest === undefined)
    throw new NotFoundError(
      `found no weft_VERSION_ARCH.deb or weft-VERSION-1.ARCH.rpm at ${path}: 'make deb' and 'make rpm' build them`,
    );
  return packages.filter(({ version }) => releaseOf(version) === releaseOf(newest.version));
}

export function releaseOf(version: string): string {
  return version.replace(/~.*/, "");
}

/** Orders Weft's versions as dpkg and rpm do. */
export function compareVersions(a: string, b: string): number {
  const { compare } = new Intl.Collator("en", { numeric: true });
  const buildsFirst = Number(b.includes("~")) - Number(a.includes("~"));
  return compare(releaseOf(a), releaseOf(b)) || buildsFirst || compare(a, b);
}

/** Only neighbouring releases work together. The third number does not count. */
export function areNeighbours(a: string, b: string): boolean {
  const [[major = 0, minor = 0] = [], [nextMajor = 0, nextMinor = 0] = []] = [a, b]
    .sort(compareVersions)
    .map((version) => version.split(".").map(Number));
  return major === nextMajor ? nextMinor - minor <= 1 : nextMajor === major + 1 && nextMinor === 0;
}
