/** Changes the names of images in the manager's Engine. A failure is ignored, because the deploy does not depend on them. */
import { runProgram } from "../../base/process/program.ts";
import { isBuildName } from "../../shared/cluster/build-names.ts";
import { isSameImage } from "../../shared/cluster/image-names.ts";
import type { Workplace } from "./stack-deploy.ts";

/** `docker image` is ended after this time. */
const DEADLINE_MS = 60_000;
const ID_AND_TAGS = "--format={{.Id}}{{range .RepoTags}} {{.}}{{end}}";

export async function untag(names: readonly string[], workplace: Workplace): Promise<void> {
  if (names.length > 0) await dockerImage(["rm", "--no-prune", "--", ...names], workplace);
}

/** Returns the function that gives these names back to the user's images that have them now, and removes the others. */
export async function borrowNames(
  names: readonly string[],
  workplace: Workplace,
): Promise<() => Promise<void>> {
  if (names.length === 0) return async () => {};
  const lines = await dockerImage(["inspect", ID_AND_TAGS, "--", ...names], workplace);
  // An image with a build's name belongs to a deploy that runs at the same time.
  const images = lines
    .split("\n")
    .map((line) => line.split(" "))
    .filter((words) => !words.some(isBuildName));
  const ownerOf = (name: string) =>
    images.find(([, ...tags]) => tags.some((tag) => isSameImage(tag, name)))?.[0];
  return async () => {
    await untag(
      names.filter((name) => ownerOf(name) === undefined),
      workplace,
    );
    for (const name of names) {
      const owner = ownerOf(name);
      if (owner !== undefined) await dockerImage(["tag", owner, name], workplace);
    }
  };
}

async function dockerImage(
  args: readonly string[],
  { environment, signal }: Workplace,
): Promise<string> {
  const init = { environment, signal, deadlineMs: DEADLINE_MS };
  return await runProgram("docker", ["image", ...args], init).then(
    ({ stdout }) => stdout,
    () => "",
  );
}
