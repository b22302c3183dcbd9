/** Asks for the unlock key of a cluster with autolock, as 'docker swarm unlock' does. It is not shown. */
import { once } from "node:events";
import { createInterface } from "node:readline";
import { decodeAscii } from "../../../base/text/encoding.ts";

const NEWLINE = 0x0a;

export async function askUnlockKey(): Promise<string> {
  process.stderr.write("Please enter unlock key: ");
  const line = process.stdin.isTTY ? await typedLine() : await firstLine(process.stdin);
  process.stderr.write("\n");
  return line.trim();
}

async function typedLine(): Promise<string> {
  // Without an output, a terminal shows nothing of what is typed.
  const lines = createInterface({ input: process.stdin, terminal: true });
  const [line = ""] = await Promise.race([once(lines, "line"), once(lines, "close")]);
  lines.close();
  return String(line);
}

async function firstLine(input: AsyncIterable<Uint8Array>): Promise<string> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of input) {
    chunks.push(chunk);
    if (chunk.includes(NEWLINE)) break;
  }
  return decodeAscii(Buffer.concat(chunks)).split("\n")[0] ?? "";
}
