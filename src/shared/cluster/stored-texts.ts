/**
 * Finds a kind in Weft's own sentences. Stored objects and Docker's API have these texts without a kind,
 * so the texts must not change. Give a new message a field with its kind instead.
 */

/** Messages in a node's status. */
export const STATUS_MESSAGES = {
  left: "the node left the swarm",
  hung: "the node hangs: its kernel answers, its programs do not",
  silentHost: "the node does not answer, and keeps its tasks for three heartbeat periods",
} as const;

export function statusMessageKind(message = ""): keyof typeof STATUS_MESSAGES | "other" {
  if (message === STATUS_MESSAGES.left) return "left";
  if (message === STATUS_MESSAGES.hung) return "hung";
  return message === STATUS_MESSAGES.silentHost ? "silentHost" : "other";
}

/** The beginnings of a task's error. */
export const TASK_ERRORS = {
  unplaced: "no suitable node",
  awaitsHome: "waiting for the node with its volume",
  localImage: "the pull failed, so the node's own image is used: ",
  startFailed: "starting container failed: ",
} as const;

export function isTaskError(kind: keyof typeof TASK_ERRORS, err = ""): boolean {
  return err.startsWith(TASK_ERRORS[kind]);
}

export const UNHEALTHY = "dockerexec: unhealthy container";

export function exitError(code: number, cause?: string): string {
  return `task: non-zero exit (${code})${cause === undefined ? "" : `: ${cause}`}`;
}

export function isPlainExit(code: number, err = ""): boolean {
  return err === exitError(code);
}

export function isUnhealthyExit(err = ""): boolean {
  return err.endsWith(UNHEALTHY);
}

/** The beginnings of a failed pull's error. */
export const PULL_ERRORS = { missing: "No such image", denied: "No access to image" } as const;

export function lacksImage(err: string): boolean {
  const text = err.toLowerCase();
  return Object.values(PULL_ERRORS).some((words) => text.includes(`${words.toLowerCase()}: `));
}

export function architectureError(ofImage: string, ofNode: string): string {
  return `it was built for ${ofImage}, and this node is ${ofNode}`;
}

export function nodeArchitectureIn(err: string): string | undefined {
  return /and this node is (\w+)/.exec(err)?.[1];
}

const PROXIED_PORTS = "; IPv6 clients are relayed, as nothing listens on IPv6 at";

/** Replaces the list of ports at the end of a task's message. */
export function withProxiedPortNames(message: string, names: string | undefined): string {
  const [before = ""] = message.split(PROXIED_PORTS);
  return names === undefined ? before : `${before}${PROXIED_PORTS} ${names}`;
}

export const WORKERS_REFUSAL =
  "This node is not a swarm manager. Worker nodes can't be used to view or modify cluster state. Please run this command on a manager node or promote the current node to a manager.";

export function isWorkersRefusal(message: string): boolean {
  return message.includes(WORKERS_REFUSAL);
}

const LOG_ERROR = "Error grabbing logs: ";

/** The line that ends a log which cannot be read any further. */
export function logErrorLine(message: string): string {
  return `${LOG_ERROR}${message}\n`;
}

export function isLogErrorLine(line: string): boolean {
  return line.startsWith(LOG_ERROR);
}

/** The reason in such a line. Undefined for any other line. */
export function logErrorIn(line: string): string | undefined {
  return isLogErrorLine(line) ? line.slice(LOG_ERROR.length).trim() : undefined;
}

/** Why a node cannot reserve a published port. */
export const PORT_REASONS = {
  conflict: "address already in use",
  fileLimit: "too many open files: raise the keeper's limit (LimitNOFILE, ulimit -n)",
} as const;

export function portReasonKind(reason: string): keyof typeof PORT_REASONS | "other" {
  if (reason.startsWith("too many open files")) return "fileLimit";
  return reason.includes("in use") ? "conflict" : "other";
}
