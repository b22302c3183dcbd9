/** Names of network interfaces, which users can give in place of an address. */

/** The kernel accepts 15 bytes. A letter is required, since digits and dots alone are a mistyped address. */
const LINK_NAME = /^(?=.*[a-z_])[\w.@+-]{1,15}$/i;

/** Whether a word can only be an interface name, such as eth1. */
export function isLinkName(word: string): boolean {
  return LINK_NAME.test(word);
}
