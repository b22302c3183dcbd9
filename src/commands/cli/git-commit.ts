/** Asks git which commit a directory of sources is at. */
import { execFile } from "node:child_process";
import { promisify } from "node:util";

/** As "251a1a0", or "251a1a0 with changes"; empty without git or a repository. */
export async function commitOf(root: string): Promise<string> {
  // Git refuses a repository of another user, such as a user's clone that root builds.
  const git = ["-c", `safe.directory=${root}`, "-C", root];
  try {
    const [commit, changes] = await Promise.all([
      promisify(execFile)("git", [...git, "rev-parse", "--short=7", "HEAD"]),
      promisify(execFile)("git", [...git, "status", "--porcelain", "--untracked-files=no"]),
    ]);
    return commit.stdout.trim() + (changes.stdout === "" ? "" : " with changes");
  } catch {
    return "";
  }
}
