/** The ports at which a task has to listen. */

import type { PortConfig, Task } from "../objects.ts";
import { targetsIn } from "../routes/route-targets.ts";

/** The task's published ports, and the ports of its routes, which have no published number. */
export function targetPortsOf({ endpoint }: Pick<Task, "endpoint">): readonly PortConfig[] {
  const ports = [...(endpoint?.ports ?? [])];
  for (const { port } of targetsIn(endpoint)) {
    if (!ports.some(({ protocol, targetPort }) => protocol === "tcp" && targetPort === port))
      ports.push({ protocol: "tcp", targetPort: port, publishMode: "ingress" });
  }
  return ports;
}

export function servesSCTP(task: Task): boolean {
  return targetPortsOf(task).some(({ protocol }) => protocol === "sctp");
}
