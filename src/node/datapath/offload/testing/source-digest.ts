/** Compares a compiled eBPF program with its source. */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";

/** SHA-256 of a source file and the headers that it includes. */
export function sourceDigest(source: URL): string {
  return createHash("sha256").update(textOf(source)).digest("hex");
}

function textOf(source: URL): string {
  const text = readFileSync(source, "utf8");
  const headers = text.matchAll(/^#include "(.+)"$/gm);
  return [text, ...Array.from(headers, ([, name = ""]) => textOf(new URL(name, source)))].join("");
}
