/** pebble on the LAN issues the certificates of the stacks' host names. */
import { readFileSync, writeFileSync } from "node:fs";
import { startPebble } from "../../support/pebble.ts";
import type { SoakCluster } from "../cluster.ts";

const ROOTS = "/run/pebble.pem";

/** Resolves with the root of the issued certificates. pebble ends with the lab. */
export async function enableIssuer({ lab, manager, program }: SoakCluster): Promise<string> {
  const { directory, roots, issuedRoot } = await startPebble(lab.client(), manager.ip);
  writeFileSync(manager.path(ROOTS), roots);
  await manager.execOk([
    ...[program, "acme", "enable", "--email", "me@example.com", "--agree"],
    ...["--directory", directory, "--ca", ROOTS],
  ]);
  return readFileSync(lab.client().path(issuedRoot), "utf8");
}
