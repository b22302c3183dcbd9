/** Opens the datapath of this host's kernel, with its auditor. */

import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import type { Meters } from "../../base/metrics/meters.ts";
import { openConntrack } from "../../kernel/conntrack/conntrack-socket.ts";
import { openFlowSource } from "../../kernel/conntrack/flow-source.ts";
import { openNft } from "../../kernel/nft/open-nft.ts";
import { linkNames } from "../../kernel/routes/links.ts";
import type { DatapathInit } from "./apply/datapath-parts.ts";
import { Auditor } from "./audit/auditor.ts";
import { type FlowForwarder, FlowMeter } from "./conntrack/flow-meter.ts";
import { Datapath } from "./datapath.ts";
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

/** Throws, with the fix, if the host lacks libnftables or an interface of the kernel. */
export async function openDatapath(
  { log, clock, meters }: OpenDatapathComponents,
  { isOffloading = true, ...init }: OpenDatapathInit = {},
): Promise<OpenDatapath> {
  const nft = await openNft();
  log.info("nftables in process", { version: nft.version });
  const conntrack = await openConntrack();
  const offload = isOffloading ? await openOffload(log) : undefined;
  // Programs of an earlier daemon would stay attached to the links.
  if (offload === undefined) removeOffload(linkNames());
  const unanswered = await openUnanswered(log, nft, offload);
  const flows = await openFlowMeter(log, clock, offload);
  const datapath = new Datapath(
    { log, nft, conntrack, flows, offload, unanswered, clock, meters },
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
      nft.close();
      await conntrack.close();
    },
  };
}

/** Starts counting. Undefined if the kernel does not report the ends of flows. */
async function openFlowMeter(
  log: Logger,
  clock: Clock,
  forwarder: FlowForwarder | undefined,
): Promise<FlowMeter | undefined> {
  try {
    const meter = new FlowMeter(openFlowSource(), clock, forwarder);
    await meter.start();
    return meter;
  } catch (error) {
    log.warn("the traffic of published ports is not counted", { error });
    return undefined;
  }
}
