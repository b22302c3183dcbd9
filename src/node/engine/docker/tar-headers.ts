/** The headers of files in the ustar format (POSIX pax), as far as the archives of images need them. */
export const BLOCK_BYTES = 512;
/** A larger file has its size in an extended header. */
const PLAIN_SIZE_MAX = 8 ** 11 - 1;

/** The zeros between a file's content and the next header. */
export function paddingOf(size: number): number {
  return (BLOCK_BYTES - (size % BLOCK_BYTES)) % BLOCK_BYTES;
}

/** The name has at most 100 bytes. */
export function fileHeaderOf(name: string, size: number): Buffer {
  if (size <= PLAIN_SIZE_MAX) return headerOf(name, "0", size);
  // A record begins with its own length, which has two digits.
  const text = ` size=${size}\n`;
  const record = Buffer.from(`${text.length + 2}${text}`);
  const padding = Buffer.alloc(paddingOf(record.length));
  const extended = headerOf("PaxHeader", "x", record.length);
  return Buffer.concat([extended, record, padding, headerOf(name, "0", 0)]);
}

function headerOf(name: string, type: "0" | "x", size: number): Buffer {
  const block = Buffer.alloc(BLOCK_BYTES);
  block.write(name);
  block.write("0000644", 100);
  block.write(size.toString(8).padStart(11, "0"), 124);
  // The checksum counts its own field as spaces.
  block.write(" ".repeat(8) + type, 148);
  block.write("ustar\u000000", 257);
  const checksum = block.reduce((sum, byte) => sum + byte, 0);
  block.write(`${checksum.toString(8).padStart(6, "0")}\0`, 148);
  return block;
}
