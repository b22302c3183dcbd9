/** Searches a manager's files as the thief of its disk would. */
import { readdirSync, readFileSync } from "node:fs";
import { join, relative } from "node:path";

/** The files below `directory` that have a private key or one of the texts: plain, in base64, or in base64 twice. */
export function filesThatReveal(directory: string, texts: readonly string[]): string[] {
  const plain = [...texts, "PRIVATE KEY-----"];
  const once = plain.flatMap(inBase64);
  const needles = [...plain, ...once, ...once.flatMap(inBase64)];
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
    .filter((path) => {
      const content = contentOf(path);
      return needles.some((needle) => content.includes(needle));
    })
    .map((path) => relative(directory, path))
    .sort();
}

/** The text's encodings at the three possible offsets, without the characters that depend on its neighbours. */
function inBase64(text: string): string[] {
  return [0, 1, 2].map((skipped) => {
    const bytes = Buffer.from(text).subarray(skipped);
    return bytes.subarray(0, bytes.length - (bytes.length % 3)).toString("base64");
  });
}

/** Without the zeros at the end, of which etcd's log has 128 MB. Empty for a file that was removed meanwhile. */
function contentOf(path: string): Buffer {
  let content: Buffer;
  try {
    content = readFileSync(path);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
    return Buffer.alloc(0);
  }
  const zeros = Buffer.alloc(64 * 1024);
  while (content.subarray(-zeros.length).equals(zeros)) {
    content = content.subarray(0, -zeros.length);
  }
  return content;
}
