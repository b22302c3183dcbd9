/** The rule by which a manager and a task's node agree that an update still waits for the task to listen. */
import type { Listening, PortRange, Task } from "../objects.ts";
import { commonRanges } from "./port-ranges.ts";

/** The awaited ports, if the task listens on none of them. One is enough, because a new version may close the others. */
export function missedPorts(
  { orchestration }: Task,
  listening: Listening | undefined,
): readonly PortRange[] {
  const awaited = orchestration?.awaitedPorts?.ports ?? [];
  if (listening === undefined || commonRanges(awaited, listening.served).length > 0) return [];
  return commonRanges(awaited, listening.unserved);
}
