/** Builds the image of a move's tasks from this host's own programs. Weft copies it to the other nodes. */
import { createHash } from "node:crypto";
import { createReadStream, existsSync, mkdtempDisposableSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { NotFoundError, SystemError } from "../../base/errors.ts";
import { runProgram } from "../../base/process/program.ts";
import type { EngineClient } from "../../node/engine/docker/engine-client.ts";
import { inspectImage } from "../../node/engine/docker/inspect-image.ts";
import type { PinnedImage } from "../../shared/cluster/objects.ts";
import { identityOf } from "../../shared/protocol/image-identity.ts";

const PROGRAMS = ["rsync", "socat", "du", "df", "sync"];
/** These are on a container's default PATH too. */
const DIRECTORIES = ["/usr/bin", "/bin", "/usr/local/bin"];
const REPOSITORY = "weft-volume-move";
const LIMIT = { deadlineMs: 120_000 };

/** The tag is a digest of the files, so an upgrade of the host's packages gives a new image. */
export async function rsyncImage(client: EngineClient): Promise<PinnedImage> {
  const programs = PROGRAMS.map(pathOf);
  const libraries = (await runProgram("ldd", programs, LIMIT)).stdout
    .split("\n")
    .flatMap((line) => /\s(\/\S+) \(0x/.exec(line)?.[1] ?? []);
  const files = [...new Set([...programs, ...libraries])];
  const hash = files.reduce((sum, file) => sum.update(readFileSync(file)), createHash("sha256"));
  const name = `${REPOSITORY}:${hash.digest("hex").slice(0, 12)}`;
  const known = await inspectImage(client, name);
  if (known !== undefined) return identityOf(known);
  using directory = mkdtempDisposableSync(join(tmpdir(), "weft-"));
  const archive = join(directory.path, "image.tar");
  const tar = await runProgram("tar", ["-chf", archive, "--owner=0", "--group=0", ...files], LIMIT);
  if (tar.status !== 0) throw new SystemError(`cannot build the image with rsync: ${tar.stderr}`);
  const upload = { query: { fromSrc: "-", repo: name }, upload: createReadStream(archive) };
  const answer = await text(await client.stream("POST", "/images/create", upload));
  const built = await inspectImage(client, name);
  if (built === undefined) throw new SystemError(`cannot build the image with rsync: ${answer}`);
  return identityOf(built);
}

function pathOf(program: string): string {
  const path = DIRECTORIES.map((directory) => join(directory, program)).find((it) =>
    existsSync(it),
  );
  if (path !== undefined) return path;
  throw new NotFoundError(
    `${program} is missing: install the packages rsync and socat on this host, or name an image that has them with --image`,
  );
}
