/** The text of a maintenance page. */

export const DEFAULT_MESSAGE = "This site is down for maintenance. Please try again later.";

/** The size of a page's text, which shares one command of HAProxy with the route's headers. */
export const MESSAGE_BYTES_MAX = 2_000;

export function isPageMessage(text: string): boolean {
  return Buffer.byteLength(text) <= MESSAGE_BYTES_MAX && !/[^\P{Cc}\n\r\t]/u.test(text);
}
