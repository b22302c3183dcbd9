/** Opens the host's kernel interfaces for a datapath, as a daemon does. */
import { createLogger } from "../src/base/logger.ts";
import { openConntrack } from "../src/kernel/conntrack/open-conntrack.ts";
import { openNft } from "../src/kernel/nft/open-nft.ts";
import { inProcess } from "../src/kernel/routes/in-process.ts";
import { openHostLister } from "../src/kernel/routes/route-socket.ts";
import { runTool } from "../src/kernel/system/run.ts";

export async function openHostKernel() {
  const log = createLogger({ level: "error" });
  return {
    log,
    nft: await openNft(log, runTool),
    run: inProcess(log, runTool),
    list: openHostLister(log, runTool),
    conntrack: await openConntrack(log, runTool),
  };
}
