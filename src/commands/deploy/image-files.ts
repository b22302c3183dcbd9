/** Compares the files that images have below a `VOLUME`. The Engine fills a volume only once, so it would hide newer ones. */
import { createHash } from "node:crypto";
import { text } from "node:stream/consumers";
import { type Json, recordOf, stringOf } from "../../base/data/decode.ts";
import { InvalidParameterError, SystemError } from "../../base/errors.ts";
import { plainText } from "../../base/text/plain-text.ts";
import { IMAGE_FILES_LABEL } from "../../shared/cluster/volumes/project-mounts.ts";
import { sendToDaemon } from "./daemon-socket.ts";
import { SLOT, unnamedPathOf } from "./unnamed-volumes.ts";
import { imageIn, mountsIn, volumeLabelsOf, withMounts } from "./written-services.ts";

const BLOCK_BYTES = 512;
/** The places of a header's fields in the ustar format. */
const FIELDS = { size: 124, time: 136, type: 156 } as const;
/** The types of directories and of extended headers. */
const NO_FILE = ["5", "x"];
const DIGEST_LENGTH = 16;

/** Resolves with the digest of the files at the path, which is empty if there are none. Undefined if it cannot be read. */
export type ReadImageFiles = (image: string, path: string) => Promise<string | undefined>;

/** Notes each digest in its mount. Throws if the service's volume has those of another image. */
export async function withImageFiles(
  spec: Json,
  stored: Json | undefined,
  read: ReadImageFiles,
): Promise<Json> {
  if (!mountsIn(spec).some(unnamedPathOf)) return spec;
  const mounts: Json[] = [];
  for (const mount of mountsIn(spec)) {
    const path = unnamedPathOf(mount);
    const before = mountsIn(stored ?? {}).find(({ Source }) => Source === mount["Source"]);
    const noted = before && volumeLabelsOf(before)[IMAGE_FILES_LABEL];
    const digest = path && ((await read(imageIn(spec), path)) ?? noted);
    if (path && digest && stored && before) {
      const old = noted ?? (await read(imageIn(stored), path)) ?? digest;
      if (old !== digest) throw new InvalidParameterError(refusalOf(spec, mount, path));
    }
    const Labels = { ...volumeLabelsOf(mount), [IMAGE_FILES_LABEL]: digest };
    const VolumeOptions = { ...recordOf(mount["VolumeOptions"]), Labels };
    mounts.push(digest ? { ...mount, VolumeOptions } : mount);
  }
  return withMounts(spec, mounts);
}

function refusalOf({ Name }: Json, { Source }: Json, path: string): string {
  return [
    `the new image of ${String(Name)} has other files below its VOLUME ${path}, and the service's volume would hide them.`,
    "  to serve each image's files: remove that VOLUME from the Dockerfile",
    `  to keep the volume's files: mount it at that path, as a volume with 'name: ${String(Source).replace(SLOT, "1")}'`,
  ]
    .map((line) => plainText(line))
    .join("\n");
}

/** Reads the files from a container that never starts. */
export function imageFilesAt(socketPath: string): ReadImageFiles {
  const call = (method: string, path: string, body?: Json) =>
    sendToDaemon(
      { socketPath, method, path, headers: { "Content-Type": "application/json" } },
      body && Buffer.from(JSON.stringify(body)),
    );
  return async (Image, path) => {
    const HostConfig = { NetworkMode: "none" };
    const created = await call("POST", "/containers/create", {
      Image,
      Entrypoint: ["none"],
      HostConfig,
    });
    const { Id, message } = recordOf(JSON.parse(await text(created)));
    if (created.statusCode === 404) return undefined;
    const failure = (reason: unknown) =>
      new SystemError(plainText(`cannot read ${path} of the image ${Image}: ${String(reason)}`));
    const id = stringOf(Id);
    if (id === undefined) throw failure(message);
    try {
      const archive = await call(
        "GET",
        `/containers/${id}/archive?path=${encodeURIComponent(`${path}/.`)}`,
      );
      if (archive.statusCode !== 200) throw failure(await text(archive));
      return await digestOfArchive(archive);
    } finally {
      await text(await call("DELETE", `/containers/${id}?v=1&force=1`));
    }
  };
}

/** The digest leaves out times and directories, so a build of the same files has the same one. */
export async function digestOfArchive(chunks: AsyncIterable<Buffer>): Promise<string> {
  const digest = createHash("sha256");
  let [rest, contentBlocks, isFile, hasFiles] = [Buffer.of(), 0, false, false];
  for await (const chunk of chunks) {
    let data = Buffer.concat([rest, chunk]);
    for (; data.length >= BLOCK_BYTES; data = data.subarray(BLOCK_BYTES)) {
      const block = data.subarray(0, BLOCK_BYTES);
      if (contentBlocks > 0) contentBlocks--;
      else {
        const size = Number.parseInt(block.toString("latin1", FIELDS.size, FIELDS.time), 8) || 0;
        contentBlocks = Math.ceil(size / BLOCK_BYTES);
        isFile = block[0] !== 0 && !NO_FILE.includes(String.fromCharCode(block[FIELDS.type] ?? 0));
        // The checksum follows the time.
        block.fill(0, FIELDS.time, FIELDS.type);
      }
      if (isFile) digest.update(block);
      hasFiles ||= isFile;
    }
    rest = data;
  }
  return hasFiles ? digest.digest("hex").slice(0, DIGEST_LENGTH) : "";
}
