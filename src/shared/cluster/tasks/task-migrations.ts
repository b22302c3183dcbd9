/** Brings a stored task into today's form. The managers' store and the agent's files both have tasks. */
import type { Task, TaskStatus } from "../objects.ts";
import { placeOnly } from "./payload-template.ts";

export function migratedTask(task: Task): Task {
  // A damaged task may lack its status or its spec.
  return task.status === undefined ? task : withoutQuotedSecret(withSCTPPorts(task));
}

/** Managers of 0.2.0 store SCTP ports apart from the others. */
function withSCTPPorts(task: Task): Task {
  const stored: TaskStatus & { readonly ipv6PortsSCTP?: readonly string[] } = task.status;
  if (stored.ipv6PortsSCTP === undefined) return task;
  const { ipv6PortsSCTP: _, ipv6Ports = [], ...status } = stored;
  return { ...task, status: { ...status, ipv6Ports: [...ipv6Ports, ...stored.ipv6PortsSCTP] } };
}

/** Versions 0.2.0 and 0.3.0 store a template's error in Go's words, which may quote a secret. */
function withoutQuotedSecret(task: Task): Task {
  const { status, spec } = task;
  if (!status.err?.startsWith("template: ") || !spec?.containerSpec?.secrets?.length) return task;
  return { ...task, status: { ...status, err: placeOnly(status.err) } };
}
