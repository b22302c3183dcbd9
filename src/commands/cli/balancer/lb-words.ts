/**
 * Names in the configuration files of HAProxy and nginx. A worker chooses its own hostname, so a blank or a comment sign
 * in it must not be able to add a server or to end a directive.
 */

/** HAProxy's characters for the name of a server (`invalid_char` in its source); nginx accepts them too. */
const CONFIG_WORD = /^[A-Za-z0-9_][A-Za-z0-9_.-]*$/;

/** Whether both programs read the text as one plain word. */
export function isConfigWord(text: string): boolean {
  return CONFIG_WORD.test(text);
}

/** The text as one plain word: "büro pc" becomes "b_ro_pc". */
export function configWordOf(text: string): string {
  return text.replace(/[^A-Za-z0-9_.-]/gu, "_").replace(/^(?=[.-]|$)/, "_");
}
