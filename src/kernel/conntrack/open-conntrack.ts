/** Opens conntrack: through netlink if library and kernel support it, else with the `conntrack` tool. */
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import { type FlowForwarder, FlowMeter } from "../../node/datapath/conntrack/flow-meter.ts";
import { openFlowSource } from "../../node/datapath/conntrack/flow-source.ts";
import { allTo } from "../../node/datapath/conntrack/forget.ts";
import { inNetworkNamespace } from "../system/netns.ts";
import type { RunTool } from "../system/run.ts";
import { type Conntrack, forgetConnections } from "./conntrack.ts";
import { openConntrackSocket } from "./conntrack-socket.ts";

/** The choice is final for this process. */
export async function openConntrack(log: Logger, run: RunTool): Promise<Conntrack> {
  try {
    return await openConntrackSocket();
  } catch (error) {
    log.info("conntrack entries are deleted with the conntrack tool", { error });
    return conntrackTool(run);
  }
}

/** Conntrack of another network namespace, given by its file. `run` runs a tool there. */
export async function openConntrackIn(path: string, run: RunTool): Promise<Conntrack> {
  try {
    return await openConntrackSocket((work) => inNetworkNamespace(path, work));
  } catch {
    // The reason was logged for the host's own namespace.
    return conntrackTool(run);
  }
}

/** Starts counting. Undefined if library or kernel do not support it. */
export async function openFlowMeter(
  log: Logger,
  clock: Clock,
  forwarder?: FlowForwarder,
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

export function conntrackTool(run: RunTool): Conntrack {
  return {
    forget: (forget) => forgetConnections(run, forget),
    release: async (addresses) => {
      await forgetConnections(run, allTo(addresses));
      // Waking clients needs raw sockets.
      return 0;
    },
    // The tool is slower than the late answers that this is for.
    flows: async () => [],
    close: async () => {},
  };
}
