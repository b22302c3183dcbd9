/** Names the files of a release. Pure. */
import { dirname, relative, resolve } from "node:path";

/** The names are relative to the first file's directory, so that they are the same on every machine. */
export function releaseFilesOf(files: readonly string[]): {
  readonly directory: string;
  readonly names: readonly string[];
} {
  const directory = resolve(dirname(files.find((file) => file !== "-") ?? "."));
  return {
    directory,
    names: files.map((file) => (file === "-" ? file : relative(directory, file))),
  };
}
