/** Runs programs with the oldest nftables that Weft supports. */
import assert from "node:assert/strict";
import { globSync } from "node:fs";
import { join } from "node:path";
import { REPOSITORY } from "../../src/lab/directories.ts";
import { runOk } from "../../src/lab/process.ts";

const DOWNLOAD_MS = 300_000;

/** The start of a command line. The rest gets `nft` and libnftables of version 0.9.8. */
export async function withOldestNftables(): Promise<readonly string[]> {
  const script = join(REPOSITORY, "scripts/oldest-tools.sh");
  const tools = (await runOk([script], { timeoutMs: DOWNLOAD_MS })).trim();
  const libraries = `LD_LIBRARY_PATH=${globSync(`${tools}/usr/lib/*-linux-gnu`).join(":")}`;
  const start = ["env", libraries, `PATH=${tools}/usr/sbin:${process.env["PATH"]}`];
  assert.match(await runOk([...start, "nft", "--version"]), /v0\.9\.8/);
  return start;
}
