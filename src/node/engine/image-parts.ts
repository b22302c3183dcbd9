/** An image as files that are named by the digest of their content, as in a registry. */
import { hash } from "node:crypto";
import * as v from "valibot";

export const DigestSchema = v.pipe(v.string(), v.regex(/^sha256:[0-9a-f]{64}$/));

export interface Blob {
  readonly digest: string;
  readonly size: number;
}

const DescriptorSchema = v.object({
  mediaType: v.string(),
  digest: DigestSchema,
  size: v.number(),
});
export type Descriptor = v.InferOutput<typeof DescriptorSchema>;

/** The OCI image manifest, or Docker's second schema. */
export const ManifestSchema = v.object({
  schemaVersion: v.literal(2),
  mediaType: v.optional(v.string()),
  config: DescriptorSchema,
  layers: v.nullish(v.array(DescriptorSchema), []),
});

export const ConfigSchema = v.object({
  architecture: v.string(),
  rootfs: v.object({ diff_ids: v.nullish(v.array(v.string()), []) }),
});

export const ImagePartsSchema = v.object({
  manifest: DescriptorSchema,
  config: DescriptorSchema,
  layers: v.array(DescriptorSchema),
  /** For each layer, the digest of its uncompressed content. */
  diffIDs: v.array(v.string()),
});
export type ImageParts = v.InferOutput<typeof ImagePartsSchema>;

export interface BlobStore {
  /** Undefined if the store lacks the blob. */
  sizeOf(digest: string): number | undefined;
  add(bytes: AsyncIterable<Uint8Array>): Promise<Blob>;
  read(digest: string): AsyncIterable<Uint8Array>;
}

export function blobsOf({ manifest, config, layers }: ImageParts): readonly Blob[] {
  return [manifest, config, ...layers];
}

export function blobOf(bytes: Buffer): Blob {
  return { digest: `sha256:${hash("sha256", bytes)}`, size: bytes.length };
}

/** Undefined if the blob is of another kind. */
export function parsedJson<S extends v.GenericSchema>(
  schema: S,
  blob: Buffer | undefined,
): v.InferOutput<S> | undefined {
  const result = v.safeParse(v.pipe(v.string(), v.parseJson(), schema), blob?.toString());
  return result.success ? result.output : undefined;
}
