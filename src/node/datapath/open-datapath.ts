/** Opens the datapath of this host's kernel, with its auditor. */
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import type { Meters } from "../../base/metrics/meters.ts";
import { openConntrack, openFlowMeter } from "../../kernel/conntrack/open-conntrack.ts";
import { openNft } from "../../kernel/nft/open-nft.ts";
import { inProcess } from "../../kernel/routes/in-process.ts";
import { linkNames } from "../../kernel/routes/links.ts";
import { openHostLister } from "../../kernel/routes/route-socket.ts";
import { runTool } from "../../kernel/system/run.ts";
import { Auditor } from "./audit/auditor.ts";
import { Datapath } from "./datapath.ts";
import type { DatapathInit } from "./datapath-parts.ts";
import { openOffload, removeOffload } from "./offload/offload.ts";
import { openUnanswered } from "./unanswered/unanswered.ts";

export interface OpenDatapathComponents {
  readonly log: Logger;
  readonly clock: Clock;
  readonly meters?: Meters;
}

export interface OpenDatapathInit extends DatapathInit {
  /** Whether established connections are forwarded past the host's rules if the kernel can do it. True when absent. */
  readonly isOffloading?: boolean;
}

export interface OpenDatapath {
  readonly datapath: Datapath;
  /** Not started yet. */
  readonly auditor: Auditor;
  /** Stops the auditor and closes nftables. The kernel's state stays. */
  close(): Promise<void>;
}

export async function openDatapath(
  { log, clock, meters }: OpenDatapathComponents,
  { isOffloading = true, ...init }: OpenDatapathInit = {},
): Promise<OpenDatapath> {
  const nft = await openNft(log, runTool);
  const list = openHostLister(log, runTool);
  const conntrack = await openConntrack(log, runTool);
  const offload = isOffloading ? await openOffload(log) : undefined;
  // Programs of an earlier daemon would stay attached to the links.
  if (offload === undefined) removeOffload(linkNames());
  const unanswered = await openUnanswered(log, nft, offload);
  const flows = await openFlowMeter(log, clock, offload);
  const run = inProcess(log, runTool);
  const datapath = new Datapath(
    { log, nft, run, list, conntrack, flows, offload, unanswered, clock, meters },
    init,
  );
  const auditor = new Auditor({ datapath, clock, log });
  return {
    datapath,
    auditor,
    async close() {
      await auditor.stop();
      await datapath.stop();
      await flows?.stop();
      unanswered?.close();
      await nft.close();
      await conntrack.close();
    },
  };
}
