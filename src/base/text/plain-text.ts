/** Makes texts of other hosts safe for a terminal. */

/**
 * Replaces each control character by a space. `docker node ls` prints a node's name and problems as they are. They must
 * not clear the screen or add lines.
 */
export function plainText(text: string): string {
  return text.replace(/\p{Cc}/gu, " ");
}

/** Plain text of at most `lengthMax` UTF-16 units. The copy is valid Unicode, and releases a longer text from memory. */
export function plainLine(text: string, lengthMax: number): string {
  return plainText(Buffer.from(text.slice(0, lengthMax)).toString());
}
