/**
 * What a worker may read on a manager. Errors and causes can quote any part of a spec or a log, and so a password. A
 * service's text is therefore hidden unless this file allows it.
 */
import type { IncomingMessage } from "node:http";
import type { Cause, CauseKind } from "../../../manager/causes/cause.ts";
import { type Diagnosis, diagnoser } from "../../../manager/causes/diagnosis.ts";
import type { Snapshot } from "../../../manager/store/store.ts";
import type { Service } from "../../../shared/cluster/objects.ts";
import { isDiscoveryURL } from "../discovery/discovery.ts";

export const WORKERS_PATHS: readonly string[] = [
  "/weft/overview",
  "/weft/mesh",
  "/weft/trace",
  "/weft/stats",
];

/** The kinds of causes whose texts a worker may read. They are about nodes, addresses and ports. */
const SHOWN_KINDS: ReadonlySet<CauseKind> = new Set([
  "no-listener",
  "port-conflict",
  "closed-port",
  "floating-address",
  "closed-tunnel",
  "packet-loss",
  "node-down",
  "node-network",
  "node-kernel",
]);

export function isForWorkers({ method, url = "" }: IncomingMessage): boolean {
  const [path = ""] = url.split("?", 1);
  return method === "GET" && (WORKERS_PATHS.includes(path) || isDiscoveryURL(url));
}

export function diagnoserFor(
  isWorker: boolean,
  snapshot: Snapshot,
  nowMs: number,
): (service: Service) => Diagnosis {
  const diagnose = diagnoser(snapshot, nowMs);
  if (!isWorker) return diagnose;
  return (service) => {
    const whole = diagnose(service);
    return {
      ...whole,
      causes: whole.causes.map(causeForWorkers),
      remarks: [],
      waits: [],
      advice: new Map(),
    };
  };
}

/** The cause without the texts that a worker may not read. */
export function causeForWorkers(cause: Cause): Cause {
  const { kind, severity, taskIDs, nodeIDs, ports } = cause;
  if (SHOWN_KINDS.has(kind)) return cause;
  const problem = `it has a problem of the kind "${kind}"`;
  const fix =
    "Run 'weft why' on a manager. Workers get no details, because those can contain passwords.";
  return { kind, severity, problem, fix, taskIDs, nodeIDs, ports };
}
