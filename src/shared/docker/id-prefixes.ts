/** The Engine takes a name that it does not know for the beginning of an ID. It would then use another object, or refuse. */

/** A shorter name matches the beginning of an ID by chance: `db` does so for one object in 256. */
export const SHORT_ID_LENGTH = 12;

/** Whether the Engine could take this name, such as `db` or `cafe`, for the beginning of an ID. */
export function looksLikeID(name: string): boolean {
  return /^[0-9a-f]+$/.test(name);
}

/** As `looksLikeID`, where a user may also give an ID. Docker prints no shorter ID than `SHORT_ID_LENGTH`. */
export function isShortLikeID(name: string): boolean {
  return looksLikeID(name) && name.length < SHORT_ID_LENGTH;
}

/** Adds the default tag to a short name that looks like an ID, so that the Engine finds only the image or plugin with that name. */
export function imageByName(image: string): string {
  return isShortLikeID(image) ? `${image}:latest` : image;
}
