/** Compares a compiled eBPF program with its source. */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { DEFINITIONS } from "./constants.ts";

/** SHA-256 of a source file, the headers that it includes, and the macros that the compiler gets. */
export function sourceDigest(source: URL): string {
  return createHash("sha256").update(textOf(source)).update(DEFINITIONS.join()).digest("hex");
}

function textOf(source: URL): string {
  const text = readFileSync(source, "utf8");
  const headers = text.matchAll(/^#include "(.+)"$/gm);
  return [text, ...Array.from(headers, ([, name = ""]) => textOf(new URL(name, source)))].join("");
}
