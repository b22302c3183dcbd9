/** The images with a digest that their registry gives only to a login. The cluster keeps copies, because logins end. */
import type { PinnedImage } from "../../../shared/cluster/objects.ts";
import type { Snapshot, Transaction } from "../store.ts";
import { contentOf, HIDDEN_PREFIX, putRecord, recordID } from "./hidden-secrets.ts";

const NAME = `${HIDDEN_PREFIX}private-images`;
const ID = recordID(NAME);

/** One image whose registry needs a login. Writer: the dispatcher. */
export interface PrivateImage {
  /** The image's name, as `REPOSITORY@DIGEST`. */
  readonly name: string;
  /** The image's pin, from the leader's Engine, which has checked the digest. */
  readonly pin: PinnedImage;
}

export function privateImagesIn(snapshot: Snapshot): readonly PrivateImage[] {
  const record = snapshot.get("secret", ID);
  return record === undefined ? [] : (contentOf(record) as readonly PrivateImage[]);
}

export function putPrivateImages(tx: Transaction, images: readonly PrivateImage[]): void {
  if (images.length === 0) tx.delete("secret", ID);
  else putRecord(tx, NAME, images);
}

export function privateNamesOf(snapshot: Snapshot, imageID: string): readonly string[] {
  return privateImagesIn(snapshot).flatMap(({ name, pin }) => (pin.id === imageID ? name : []));
}
