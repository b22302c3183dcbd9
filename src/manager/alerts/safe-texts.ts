/** The words for a cause that may leave the cluster. */
import type { Task } from "../../shared/cluster/objects.ts";
import type { Cause, CauseKind } from "../causes/cause.ts";

/** Stands for the cause's own text, which has only Weft's words, names, addresses and numbers. */
const OWN = undefined;

/**
 * The text for each kind. A fixed one replaces a text that can quote a log, a command, a mount's options or an outside
 * program's error, and so a password.
 */
const TEXTS: Readonly<Record<CauseKind, string | typeof OWN>> = {
  unplannable: "the managers cannot plan its tasks",
  "no-suitable-node": "no node can take a task",
  "start-order": "it waits for another service",
  unallocated: "a task gets no address or port",
  volume: "a volume has a problem",
  image: "a node cannot get its image",
  "data-elsewhere": "a task does not run where its data is",
  "cannot-start": "a task cannot start",
  "out-of-memory": OWN,
  unhealthy: OWN,
  paused: OWN,
  disconnected: OWN,
  crash: "its program ends",
  program: "its program cannot run",
  "file-access": "its program cannot use a file",
  "needs-manager": "its program needs a manager's API",
  unreachable: "its program cannot reach an address",
  throttled: "its CPU limit slows it down",
  waiting: "a task waits for its start",
  "node-host": OWN,
  manager: OWN,
  "no-listener": OWN,
  "port-conflict": OWN,
  "closed-port": OWN,
  proxy: "a host name does not work",
  "server-errors": OWN,
  subnet: OWN,
  "ambiguous-name": OWN,
  "floating-address": OWN,
  label: "a label is wrong",
  certificate: "a host name's certificate has a problem",
  "old-version": "it has an old version of a secret or config",
  "closed-tunnel": OWN,
  "packet-loss": OWN,
  "node-down": OWN,
  "node-network": OWN,
  "node-kernel": OWN,
  "earlier-run": "a job waits for an earlier run",
  "skipped-run": "a scheduled run was skipped",
  canary: OWN,
  scaling: "it cannot scale as its labels say",
  snapshot: "a snapshot or a restore has failed, or is overdue",
  "recent-release": "its failures have begun after a release",
  "update-paused": "its update is paused",
  "rolled-back": "its last update was rolled back",
};

/** The cause's text for an alert. `tasks` are those that the cause concerns. */
export function safeTextOf(
  { kind, problem }: Pick<Cause, "kind" | "problem">,
  tasks: readonly Task[],
): string {
  const code = tasks.map(({ status }) => status.containerStatus?.exitCode).find(Boolean);
  if (kind === "crash" && code !== undefined) return `its program exits with status ${code}`;
  return TEXTS[kind] ?? problem;
}
