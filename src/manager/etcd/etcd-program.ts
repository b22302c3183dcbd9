/** Finds the etcd program. */
import { accessSync, constants, statSync } from "node:fs";
import { join } from "node:path";
import { SystemError } from "../../base/errors.ts";
import { INSTALLATION_ROOT, installation } from "../../base/installation.ts";

/** The program that `make setup` fetches, then a package's. */
const PROGRAMS = [join(INSTALLATION_ROOT, ".weft-lab/etcd"), "/usr/lib/weft/etcd"];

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
