/** The short form in which a node with very many volumes lists those that no task needs. */
import { hash } from "node:crypto";
import { onceForEach } from "../../../base/data/memo.ts";
import type { NodeDescription } from "../objects.ts";

/** 36 bits. Among 5,000 volumes, another name matches once in ten million times. */
const DIGEST_LENGTH = 6;

export function digestsOf(names: readonly string[]): string {
  return names.map((name) => hash("sha256", name, "base64url").slice(0, DIGEST_LENGTH)).join("");
}

export function isAmongOtherVolumes(description: NodeDescription, name: string): boolean {
  return description.otherVolumes !== undefined && digestsIn(description).has(digestsOf([name]));
}

const digestsIn = onceForEach(
  ({ otherVolumes = "" }: NodeDescription) =>
    new Set(otherVolumes.match(new RegExp(`.{${DIGEST_LENGTH}}`, "g"))),
);
