/**
 * Runs a datapath in a process of its own, like a daemon. It reads one request per line from stdin, and writes one
 * answer per line. When a test kills it, the kernel's state stays.
 */
import { flushCompileCache } from "node:module";
import { dirname } from "node:path";
import { createInterface } from "node:readline";
import { createLogger } from "../../../src/base/logger.ts";
import { clsactHook } from "../../../src/kernel/bpf/clsact-hook.ts";
import { openPrograms } from "../../../src/kernel/bpf/programs.ts";
import { openConntrack } from "../../../src/kernel/conntrack/conntrack-socket.ts";
import { openNft } from "../../../src/kernel/nft/open-nft.ts";
import { linkNames } from "../../../src/kernel/routes/links.ts";
import { Datapath } from "../../../src/node/datapath/datapath.ts";
import {
  loadOffload,
  Offload,
  openOffload,
  removeOffload,
} from "../../../src/node/datapath/offload/offload.ts";
import { openUnanswered } from "../../../src/node/datapath/unanswered/unanswered.ts";
import type { HandoverCall } from "../floating/handover-calls.ts";
import { QuietAuditor } from "./quiet-auditor.ts";
import { viewFromJSON } from "./view-json.ts";

// Node.js writes its cache of compiled code at the exit, and tests kill this process.
flushCompileCache();

const [memoPath = "", engine = "iptables", hook = "newest"] = process.argv.slice(2);
const log = createLogger({ level: "warn" });
const nft = await openNft();
const conntrack = await openConntrack();
const offload = await offloadAtHook();
const offloading = offload === undefined ? {} : { offload };
const unanswered = await openUnanswered(log, nft, offload);
const components = { log, nft, conntrack, unanswered, ...offloading };
const isForwardingLeft = () => engine === "nftables";
const datapath = new Datapath(components, { memoPath, isForwardingLeft });
const auditor = new QuietAuditor(datapath, log);

for await (const line of createInterface({ input: process.stdin })) {
  const request = JSON.parse(line) as { call: string; view?: unknown };
  const answer = await call(request).catch((error: unknown) => ({ error: String(error) }));
  process.stdout.write(`${JSON.stringify(answer)}\n`);
}
await auditor.stop();
nft.close();
await conntrack.close();

async function offloadAtHook(): Promise<Offload | undefined> {
  if (hook === "newest") return await openOffload(log);
  if (hook === "none") {
    removeOffload(linkNames());
    return undefined;
  }
  // As on a kernel before Linux 6.6.
  const [ingress, egress] = (["ingress", "egress"] as const).map((direction) =>
    openPrograms(direction, clsactHook(direction)),
  );
  return new Offload({ ...(await loadOffload(ingress, egress)), log });
}

async function call(request: { call: string; view?: unknown }): Promise<unknown> {
  switch (request.call) {
    case "adopt":
      await datapath.adopt();
      return {};
    case "apply":
      return await datapath.apply(viewFromJSON(request.view));
    case "watch":
      auditor.start();
      return {};
    case "rest":
      return { audits: await auditor.rest() };
    case "stop-clock":
      auditor.stopClock();
      return {};
    case "audit":
      return await datapath.audit();
    case "reasons":
      return offload?.reasons() ?? [];
    case "stop":
      await auditor.stop();
      await datapath.stop();
      return {};
    case "reset":
      await datapath.reset();
      return {};
    case "handover": {
      const { perform } = await import("../floating/handover-calls.ts");
      await perform(request as unknown as HandoverCall, { nft, log }, dirname(memoPath));
      return {};
    }
    default:
      throw new Error(`no call ${request.call}`);
  }
}
