/**
 * Removes all tags from an image's archive while it streams. The Engine sets every tag that an archive names, so another
 * node could otherwise replace any image of this host. Only the entries that `docker save` writes may pass.
 */
import { buffer } from "node:stream/consumers";
import { listOf, recordOf } from "../../../base/data/decode.ts";
import { SystemError } from "../../../base/errors.ts";
import { BLOCK_BYTES, paddingOf } from "./tar-headers.ts";

/** Manifests are read whole, and a longer one is refused. A manifest with 127 layers has 30 kB. */
const MANIFEST_BYTES_MAX = 1024 * 1024;

/** The names below are compared after this replacement. */
const DIGEST = /[0-9a-f]{64}/g;
const DIRECTORIES = new Set(["blobs/", "blobs/sha256/", "#/"]);
const FILES = new Set([
  "blobs/sha256/#",
  "oci-layout",
  "#.json",
  "#/json",
  "#/VERSION",
  "#/layer.tar",
]);
/** The files that can name tags, each with a function that keeps only the other fields. */
const MANIFESTS = new Map<string, (json: unknown) => unknown>([
  ["manifest.json", (json) => listOf(json).map((image) => picked(image, "Config", "Layers"))],
  [
    "index.json",
    (json) => ({
      ...picked(json, "schemaVersion", "mediaType"),
      manifests: listOf(recordOf(json)["manifests"])
        .filter((manifest) => !isAttestation(manifest))
        .map((manifest) => picked(manifest, "mediaType", "digest", "size", "platform")),
    }),
  ],
]);
/** A record of an extended header that cannot rename its entry. Entries of 8 GiB or more have their size there. */
const HARMLESS_RECORD = /^(\d+) (size|atime|ctime|mtime)=([\d.]+)$/;

/** A header of the ustar format (POSIX pax). */
interface Header {
  readonly name: string;
  readonly type: string;
  readonly size: number;
  readonly target: string;
}

export interface ArchiveObserver {
  /** Gets the unchanged files. `content` is undefined for one that is longer than a manifest. */
  onFile(name: string, content: Buffer | undefined): void;
  /** Entries of this node, which go before the archive's end. */
  rest(): AsyncIterable<Uint8Array>;
}

export async function* withoutTags(
  archive: AsyncIterable<Uint8Array>,
  observer?: ArchiveObserver,
): AsyncIterable<Uint8Array> {
  let hasEnded = false;
  const reader = new ByteReader(archive);
  let extendedSize: number | undefined;
  while (await reader.hasMore()) {
    const block = await reader.read(BLOCK_BYTES);
    if (block.every((byte) => byte === 0)) {
      if (!hasEnded) yield* observer?.rest() ?? [];
      hasEnded = true;
      yield block;
      continue;
    }
    const header = headerOf(block);
    const { name, type } = header;
    if (type === "x" && extendedSize !== undefined) throw unexpected(name);
    const size = extendedSize ?? header.size;
    extendedSize = undefined;
    const rewrite = type === "0" ? MANIFESTS.get(name) : undefined;
    if (type === "x" || rewrite !== undefined) {
      if (size > MANIFEST_BYTES_MAX) throw unexpected(name);
      const body = await reader.read(size);
      if (rewrite === undefined) extendedSize = sizeOfRecords(body, name);
      yield Buffer.concat([block, rewrite ? rewritten(body, rewrite, name) : body]);
    } else {
      if (!isAllowedEntry({ ...header, size })) throw unexpected(name);
      yield block;
      const content = size > MANIFEST_BYTES_MAX ? undefined : await reader.read(size);
      if (type === "0") observer?.onFile(name, content);
      yield* content === undefined ? reader.pass(size) : [content];
    }
    yield* reader.pass(paddingOf(size));
  }
}

function headerOf(block: Buffer): Header {
  const text = (start: number, end: number) =>
    block.toString("latin1", start, end).split("\0", 1)[0] ?? "";
  const [name, size, prefix] = [text(0, 100), text(124, 136), text(345, 500)];
  if (prefix !== "" || !/^[0-7]{11}$/.test(size)) throw unexpected(name);
  const type = text(156, 157);
  // The Engine recognizes a compressed archive by its first bytes.
  if (!/^[\w./-]+$/.test(name) || name.startsWith("BZh")) throw unexpected(name);
  return { name, type, size: Number.parseInt(size, 8), target: text(157, 257) };
}

function isAllowedEntry({ name, type, size, target }: Header): boolean {
  const form = name.replaceAll(DIGEST, "#");
  if (type === "0") return FILES.has(form);
  if (size !== 0) return false;
  if (type === "5") return DIRECTORIES.has(form);
  // Engines before version 25 write a repeated layer as a link.
  const isLayerLink = form === "#/layer.tar" && target.replace(DIGEST, "#") === "../#/layer.tar";
  return type === "2" && isLayerLink;
}

function sizeOfRecords(body: Buffer, name: string): number | undefined {
  const records = body.toString("latin1").split("\n");
  if (records.pop() !== "") throw unexpected(name);
  let size: number | undefined;
  for (const record of records) {
    const [, length, key, value] = HARMLESS_RECORD.exec(record) ?? [];
    if (Number(length) !== record.length + 1) throw unexpected(name);
    if (key === "size") size = Number(value);
  }
  if (size !== undefined && !Number.isSafeInteger(size)) throw unexpected(name);
  return size;
}

/** Spaces fill the file to its old size, so its header stays valid. */
function rewritten(body: Buffer, rewrite: (json: unknown) => unknown, name: string): Buffer {
  const filled = Buffer.alloc(body.length, " ");
  const text = Buffer.from(JSON.stringify(rewrite(parsed(body, name))));
  if (text.copy(filled) < text.length) throw unexpected(name);
  return filled;
}

function parsed(body: Buffer, name: string): unknown {
  try {
    return JSON.parse(body.toString());
  } catch {
    throw unexpected(name);
  }
}

/** Only annotations distinguish these entries from images. Without them the Engine would load each as an image. */
function isAttestation(manifest: unknown): boolean {
  const annotations = recordOf(recordOf(manifest)["annotations"]);
  return (
    "io.containerd.manifest.subject" in annotations ||
    annotations["vnd.docker.reference.type"] === "attestation-manifest"
  );
}

function picked(json: unknown, ...keys: readonly string[]): Record<string, unknown> {
  return Object.fromEntries(keys.map((key) => [key, recordOf(json)[key]]));
}

function unexpected(name: string): SystemError {
  return new SystemError(`the archive has the unexpected entry ${JSON.stringify(name)}`);
}

/** Reads a stream in parts of given sizes. */
class ByteReader {
  readonly #chunks: AsyncIterator<Uint8Array>;
  #rest: Uint8Array = new Uint8Array();

  constructor(chunks: AsyncIterable<Uint8Array>) {
    this.#chunks = chunks[Symbol.asyncIterator]();
  }

  async hasMore(): Promise<boolean> {
    while (this.#rest.length === 0) {
      const next = await this.#chunks.next();
      if (next.done === true) return false;
      this.#rest = next.value;
    }
    return true;
  }

  /** The next bytes, without a copy. */
  async *pass(bytes: number): AsyncIterable<Uint8Array> {
    for (let left = bytes; left > 0;) {
      if (!(await this.hasMore())) throw new SystemError("the archive is incomplete");
      const part = this.#rest.subarray(0, left);
      this.#rest = this.#rest.subarray(part.length);
      left -= part.length;
      yield part;
    }
  }

  async read(bytes: number): Promise<Buffer> {
    return await buffer(this.pass(bytes));
  }
}
