/** Opens nftables with libnftables, or with the `nft` program if the library cannot be used. */
import { SystemError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import type { RunTool } from "../system/run.ts";
import { openLibnftables } from "./libnftables.ts";
import type { Nft } from "./nft.ts";
import { isAbsent, NftError } from "./nft.ts";

/** The choice is final for this process. */
export async function openNft(log: Logger, run: RunTool): Promise<Nft> {
  try {
    const nft = await openLibnftables();
    log.info("nftables in process", { version: nft.version });
    return nft;
  } catch (error) {
    const nft = await openSpawned(run);
    log.warn("libnftables is not used, running the nft program instead", {
      error,
      version: nft.version,
    });
    return nft;
  }
}

/** Runs `nft -f -` for each transaction. */
export async function openSpawned(run: RunTool): Promise<Nft> {
  const probe = await run("nft", ["--version"]);
  if (probe.status !== 0) throw new SystemError(`nft --version failed: ${probe.stderr.trim()}`);
  const version = /v(\d[\d.]*)/.exec(probe.stdout)?.[1] ?? "of unknown version";
  return spawnedNft(run, `nft ${version} (spawned)`);
}

/**
 * Repeats a refused transaction with `nft --check`, which names the refused lines. libnftables does not name lines of a
 * transaction in memory. Nothing is changed.
 */
export async function explained(run: RunTool, error: unknown): Promise<unknown> {
  if (!(error instanceof NftError)) return error;
  const { status, stderr } = await run("nft", ["--check", "-f", "-"], error.transaction);
  return status === 0 ? error : new NftError(error.transaction, stderr);
}

/** Does not read the version. */
export function spawnedNft(run: RunTool, version = "nft (spawned)"): Nft {
  return {
    version,
    async run(transaction) {
      const { status, stderr } = await run("nft", ["-f", "-"], transaction);
      if (status !== 0) throw new NftError(transaction, stderr);
    },
    async list(what) {
      const { status, stdout, stderr } = await run("nft", ["-j", "list", ...what.split(" ")]);
      if (status !== 0 && isAbsent(stderr)) return undefined;
      if (status !== 0) throw new NftError(`list ${what}`, stderr);
      return JSON.parse(stdout);
    },
    async close() {},
  };
}
