/** The images that the cluster needs, as hashes. A node must not learn the names of images that it does not run. */
import { createHash } from "node:crypto";
import { isBuildName } from "../cluster/build-names.ts";
import { parseImageReference, repositoryOf } from "../cluster/image-names.ts";

/** Lists of keys. A node removes an image that it has for a release, when that image is not needed. */
export interface ImageUses {
  /** The images of all releases that the store keeps, also of failed ones. */
  readonly ofReleases: readonly string[];
  /** The images of services and their tasks, and those to which a rollback can return. */
  readonly needed: readonly string[];
}

/**
 * The name under which an Engine has the image, if that name always means the same image: a build's, or one with a
 * digest. Any other name is a tag, which may be the user's.
 */
export function fixedNameOf(image: string): string | undefined {
  if (isBuildName(image)) return image;
  const { digest } = parseImageReference(image);
  return digest && `${repositoryOf(image)}@${digest}`;
}

export function keyOf(fixedName: string): string {
  return createHash("sha256").update(fixedName).digest("base64url").slice(0, 22);
}
