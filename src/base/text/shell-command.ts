/** Commands in messages. Users paste them into bash, and a word can come from a spec, a log or another host. */

type Word = string | number;

/** A command within a sentence. */
export function command(...words: readonly Word[]): string {
  return `'${commandLine(...words)}'`;
}

/** Bash reads exactly these words from the result. */
export function commandLine(...words: readonly Word[]): string {
  return words.map(String).map(quoted).join(" ");
}

function quoted(word: string): string {
  if (/^[\w@%+=:,./-]+$/.test(word)) return word;
  // Double quotes do not stop history expansion or a terminal's keys. An apostrophe would seem to end the command.
  if (/!(?!=)|['\p{Cc}]/u.test(word))
    return `$'${word.replaceAll(/[^\w@%+=:,./ -]/gu, escapedBytes)}'`;
  return `"${word.replaceAll(/["$`\\]/g, "\\$&")}"`;
}

function escapedBytes(character: string): string {
  return Array.from(
    new TextEncoder().encode(character),
    (byte) => `\\x${byte.toString(16).padStart(2, "0")}`,
  ).join("");
}
