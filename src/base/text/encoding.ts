/** Turns the bytes of a user's file into text: UTF-8, or UTF-16 with a byte order mark, as PowerShell's `>` writes it. Pure. */

export interface NotText {
  /** It follows the file's name, and repeats nothing of the content. */
  readonly problem: string;
}

const ENCODING_OF_MARK: Readonly<Record<string, string>> = { fffe: "utf-16le", feff: "utf-16be" };

function decode(bytes: Uint8Array, fatal: boolean): string {
  const mark = Buffer.from(bytes.subarray(0, 2)).toString("hex");
  return new TextDecoder(ENCODING_OF_MARK[mark] ?? "utf-8", { fatal }).decode(bytes);
}

/** Refuses bytes that are no characters. No text has a NUL either, but UTF-16 without a mark would seem to. */
export function decodeText(bytes: Uint8Array): string | NotText {
  try {
    const text = decode(bytes, true);
    if (!text.includes("\0")) return text;
  } catch (error) {
    if (!(error instanceof TypeError)) throw error;
  }
  const lines = decodeAscii(bytes).split("\n");
  const line = lines.findIndex((each) => each.includes("\0") || each.includes("\uFFFD")) + 1;
  return { problem: `has a character that is not UTF-8 in line ${line}` };
}

/** For readers that use only the ASCII parts, such as PEM blocks among comments. Wrong bytes become U+FFFD. */
export function decodeAscii(bytes: Uint8Array): string {
  return decode(bytes, false);
}
