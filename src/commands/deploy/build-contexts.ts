/** Stops a build from a clone that lacks some of its files. Such a build passes, and its image serves an empty page. */
import { existsSync } from "node:fs";
import { isAbsolute, join, posix, relative } from "node:path";
import { type Json, recordOf, stringOf } from "../../base/data/decode.ts";
import { readIfPresent } from "../../base/disk/files.ts";
import { InvalidParameterError } from "../../base/errors.ts";
import { lfsFilesIn, trackedIn } from "../compose/git-files.ts";
import { isLFSPointer } from "../compose/own-paths.ts";

export async function refuseIncompleteContexts({ services }: Json): Promise<void> {
  const contexts = Object.values(recordOf(services)).flatMap(
    (service) => stringOf(recordOf(recordOf(service)["build"])["context"]) ?? [],
  );
  // A context may be the URL of a repository.
  for (const context of new Set(contexts.filter((it) => isAbsolute(it) && existsSync(it)))) {
    const isUsed = usedIn(context);
    const refuse = (path: string, problem: string) => {
      throw new InvalidParameterError(
        `${relative(".", join(context, path))} ${problem}. If the build does not need it, add it to .dockerignore`,
      );
    };
    for (const path of (await trackedIn(context))?.absent.filter(isUsed) ?? [])
      refuse(
        path,
        "is a submodule that is not checked out. Run 'git submodule update --init --recursive'",
      );
    for (const path of (await lfsFilesIn(context)).filter(isUsed))
      if (await isLFSPointer(join(context, path)))
        refuse(path, "is only a pointer of Git LFS. Run 'git lfs pull'");
  }
}

/**
 * Returns a function that says whether a build uses a path. A pattern of `.dockerignore` also covers the paths below its
 * matches, and the last one that matches counts.
 */
function usedIn(context: string): (path: string) => boolean {
  const lines = readIfPresent(join(context, ".dockerignore"))?.split("\n") ?? [];
  const patterns = lines.map((line) => line.trim()).filter((line) => /^[^#]/.test(line));
  return (path) => {
    const covers = (line: string) => {
      const pattern = posix.join(".", line.replace(/^!/, "")).replace(/\/$/, "");
      return [pattern, `${pattern}/**`].some((each) => posix.matchesGlob(path, each));
    };
    return patterns.findLast(covers)?.startsWith("!") ?? true;
  };
}
