/** Finds the etcd program. */
import { accessSync, constants, statSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { SystemError } from "../base/errors.ts";
import { installation } from "../base/installation.ts";

/** The program that `make setup` fetches, then a package's. */
const PROGRAMS = [
  fileURLToPath(new URL("../../.weft-lab/etcd", import.meta.url)),
  "/usr/lib/weft/etcd",
];

/** `given`: what --etcd names. */
export function findEtcd(given?: string): string {
  const found = [given ?? PROGRAMS].flat().find(isProgram);
  if (found !== undefined) return found;
  const where = given === undefined ? "this host has no etcd" : `${given} is no program`;
  // npm has no etcd.
  const ownProgram = installation.kind === "npm" ? "" : `run '${installation.repairCommand}', or `;
  throw new SystemError(
    `${where}, which several managers need: ${ownProgram}name an etcd 3.5 with 'weft daemon --etcd PATH'`,
  );
}

function isProgram(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}
