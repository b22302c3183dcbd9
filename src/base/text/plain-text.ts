/** Makes texts of other hosts safe for a terminal. */

/**
 * Replaces each control character by a space. `docker node ls` prints a node's name and problems as they are. They must
 * not clear the screen or add lines.
 */
export function plainText(text: string): string {
  return text.replace(/\p{Cc}/gu, " ");
}
