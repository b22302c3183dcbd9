/** The files of an archive that `docker load` reads, with either image store. */
import type { Blob, Descriptor, ImageParts } from "../image-parts.ts";
import { fileHeaderOf, paddingOf } from "./tar-headers.ts";

export interface ArchiveEntry {
  readonly name: string;
  readonly size: number;
  readonly read: () => AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
}

export function pathOf({ digest }: Blob): string {
  return `blobs/${digest.replace(":", "/")}`;
}

/** The classic store reads `manifest.json`, and containerd's the other two. None names a tag. */
export function listsOf({ manifest, config, layers }: ImageParts): readonly ArchiveEntry[] {
  return [
    jsonEntry("oci-layout", { imageLayoutVersion: "1.0.0" }),
    indexOf(manifest),
    jsonEntry("manifest.json", [{ Config: pathOf(config), Layers: layers.map(pathOf) }]),
  ];
}

export function indexOf(manifest: Descriptor): ArchiveEntry {
  return jsonEntry("index.json", { schemaVersion: 2, manifests: [manifest] });
}

export function entryOf(name: string, bytes: Buffer): ArchiveEntry {
  return { name, size: bytes.length, read: () => [bytes] };
}

function jsonEntry(name: string, json: unknown): ArchiveEntry {
  return entryOf(name, Buffer.from(JSON.stringify(json)));
}

/** Without the archive's end. */
export async function* packed(entries: readonly ArchiveEntry[]): AsyncIterable<Uint8Array> {
  for (const { name, size, read } of entries) {
    yield fileHeaderOf(name, size);
    yield* read();
    yield Buffer.alloc(paddingOf(size));
  }
}
