/** Opens the host's kernel interfaces for a datapath, as a daemon does. */

import { createLogger } from "../src/base/logger.ts";
import { openConntrack } from "../src/kernel/conntrack/conntrack-socket.ts";
import { openNft } from "../src/kernel/nft/open-nft.ts";

export async function openHostKernel() {
  const log = createLogger({ level: "error" });
  return { log, nft: await openNft(), conntrack: await openConntrack() };
}
