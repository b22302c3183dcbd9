/** The IDs of the containers that this node has created. They identify a task's container after `docker rename`. */
import { join } from "node:path";
import { JournaledFile } from "../../../base/disk/journaled-file.ts";
import type { TaskStatus } from "../../../shared/cluster/objects.ts";
import type { NodeFacts } from "../facts.ts";

export function recordedContainers({ tasks, last }: NodeFacts): ReadonlySet<string> {
  const current = Array.from(tasks.values(), ({ status }) => status);
  return containersOf([...Object.values(last.statuses), ...current]);
}

/** The same from the file of a stopped daemon. Empty if the file is missing or damaged. */
export async function readRecordedContainers(dataDir: string): Promise<ReadonlySet<string>> {
  try {
    const text = await new JournaledFile(join(dataDir, "agent", "assigned.json")).read();
    const { statuses } = JSON.parse(text) as Pick<NodeFacts["last"], "statuses">;
    return containersOf(Object.values(statuses));
  } catch {
    return new Set();
  }
}

function containersOf(statuses: readonly TaskStatus[]): ReadonlySet<string> {
  return new Set(statuses.flatMap(({ containerStatus }) => containerStatus?.containerID ?? []));
}
