/**
 * Replaces a directory's files by those of an archive. The daemon's unit may create no setgid directory, device or file
 * capability. So the host's own tar runs in a container, whose image is empty.
 */
import { once } from "node:events";
import { existsSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import type { Duplex } from "node:stream";
import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { SystemError } from "../../base/errors.ts";
import { engineSocketOf } from "../../base/net/engine-socket.ts";
import { request } from "../../base/net/node-http.ts";
import { isBoundPath } from "../../shared/cluster/volumes/copy-records.ts";
import { decoder, object, optionalNumber } from "../../shared/docker/fields.ts";
import type { FilesRequest } from "../../shared/protocol/volume-files.ts";
import type { FilesComponents } from "./paused-copy.ts";
import { METADATA_OPTIONS } from "./volume-archive.ts";

/** The name of the container and of its image. */
const NAME = "weft-snapshot-restore";
const PROGRAM_DIRECTORIES = ["/usr", "/bin", "/lib", "/lib64"];
/** The script that replaces the files. A directory that is a mount point stays. The arguments are tar's. */
const SCRIPT = `set -e
cd /data
find . -mindepth 1 ! -type d -delete
find . -mindepth 1 -delete 2>/dev/null || true
tar "$@"
sync -f .`;
/** The size of tar's output that is kept. */
const OUTPUT_BYTES_MAX = 4_096;
const decodeEnd = decoder(object({ StatusCode: optionalNumber }));

type Replacement = Extract<FilesRequest, { readonly kind: "replace" }>;

/** Ends a replacement that an earlier leader or daemon has left. */
export async function endReplacement({ engine }: FilesComponents): Promise<void> {
  await engine.call("DELETE", `/containers/${NAME}`, { query: { force: true }, harmless: [404] });
}

/** Replaces the files. Resolves when the files are on the disk. Rejects if the archive's stream does. */
export async function replaceFiles(
  components: FilesComponents,
  replacement: Replacement,
  archive: AsyncIterable<Buffer>,
): Promise<void> {
  const { engine, socketPath } = components;
  if (isBoundPath(replacement.volume)) await mkdir(replacement.volume, { recursive: true });
  await using cleanup = new AsyncDisposableStack();
  // Two blocks of zeros are an archive without files.
  const upload = ReadableStream.from([Buffer.alloc(1_024)]);
  const query = { fromSrc: "-", repo: NAME };
  await text(await engine.stream("POST", "/images/create", { query, upload }));
  cleanup.defer(async () => {
    await endReplacement(components);
    await engine.call("DELETE", `/images/${NAME}`, { harmless: [404, 409] });
  });
  const body = containerOf(replacement);
  await engine.call("POST", "/containers/create", { query: { name: NAME }, body });
  const connection = await attach(socketPath);
  cleanup.defer(() => void connection.destroy());
  let output = Buffer.alloc(0);
  connection.on("data", (chunk: Buffer) => {
    if (output.length < OUTPUT_BYTES_MAX) output = Buffer.concat([output, chunk]);
  });
  await engine.call("POST", `/containers/${NAME}/start`);
  // The connection breaks if tar ends early, and its own message then has the cause.
  const broken = await pipeline(archive, connection).catch((error: unknown) => error);
  const end = await text(await engine.stream("POST", `/containers/${NAME}/wait`));
  if (decodeEnd(JSON.parse(end)).StatusCode !== 0)
    throw new SystemError(firstLineOf(output) || "tar has not written the files");
  if (broken !== undefined) throw broken;
}

function containerOf({ volume, labels, options }: Replacement): object {
  const DriverConfig = { Name: "local", Options: options };
  const data = isBoundPath(volume)
    ? { Type: "bind" }
    : { Type: "volume", VolumeOptions: { NoCopy: true, Labels: labels, DriverConfig } };
  const programs = PROGRAM_DIRECTORIES.filter((path) => existsSync(path)).map((path) => ({
    Type: "bind",
    Source: path,
    Target: path,
    ReadOnly: true,
  }));
  // With --ignore-zeros, tar reads the archive's padding too, so the last write does not fail.
  const tar = [
    "--extract",
    "--file=-",
    "--ignore-zeros",
    "--same-permissions",
    ...METADATA_OPTIONS,
  ];
  return {
    Image: NAME,
    Cmd: ["/bin/sh", "-c", SCRIPT, "sh", ...tar, "--warning=no-timestamp"],
    Env: ["PATH=/usr/bin:/bin", "LC_ALL=C"],
    OpenStdin: true,
    StdinOnce: true,
    HostConfig: {
      Mounts: [...programs, { ...data, Source: volume, Target: "/data" }],
      NetworkMode: "none",
      LogConfig: { Type: "none" },
      // The archive has the host's IDs of users, and the host's programs have no label for containers.
      UsernsMode: "host",
      SecurityOpt: ["label=disable"],
    },
  };
}

async function attach(socketPath: string): Promise<Duplex> {
  const asked = request({
    socketPath: engineSocketOf(socketPath),
    method: "POST",
    path: `/containers/${NAME}/attach?stream=1&stdin=1&stderr=1`,
    headers: { Connection: "Upgrade", Upgrade: "tcp" },
  });
  asked.once("response", ({ statusCode }) => {
    asked.emit("error", new SystemError(`the Engine refuses an attachment with ${statusCode}`));
    asked.on("error", () => {}).destroy();
  });
  const [, connection] = (await once(asked.end(), "upgrade")) as [unknown, Duplex];
  return connection.on("error", () => {});
}

/**
 * The first line of a container's output. The Engine puts a header of eight bytes before each part of the output. The last
 * four are its length.
 */
function firstLineOf(output: Buffer): string {
  let all = "";
  for (let at = 0; at + 8 <= output.length; at += 8 + output.readUInt32BE(at + 4))
    all += output.toString("utf8", at + 8, at + 8 + output.readUInt32BE(at + 4));
  return all.split("\n", 1)[0] ?? "";
}
