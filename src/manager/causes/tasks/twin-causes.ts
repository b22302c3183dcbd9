/** The wait of a task whose twin has its volume. */
import { command } from "../../../base/text/shell-command.ts";
import { isPrepared } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { sourceOf } from "../../../shared/cluster/volumes/local-volumes.ts";
import {
  isDeclared,
  isReported,
  isSameRepository,
} from "../../../shared/cluster/volumes/twin-tasks.ts";
import { twinBefore } from "../../orchestrator/placement/twins.ts";
import type { Cause } from "../cause.ts";
import { advice, update } from "../commands.ts";
import { merged, type Subject } from "../subject.ts";

export function twinCauses({ snapshot, service, wanted }: Subject): readonly Cause[] {
  return merged(wanted.filter(isPrepared), (task) => {
    const twin = twinBefore(snapshot, task);
    // The wait for a stopping writer has a cause of its own.
    if (twin === undefined || twin.task.desiredState === "remove") return undefined;
    // The other task's image may still show that it is no twin.
    if (!isReported(twin.task) && !isSameRepository(task.spec, twin.task.spec)) return undefined;
    const [own, other] = [service.spec.name, twin.task.serviceAnnotations.name];
    const noun = twin.mount.type === "bind" ? "directory" : "volume";
    const problem = `the task waits, because service ${other} runs the same program on ${noun} ${sourceOf(task, twin.mount)}, and two writers damage a database`;
    if (twin.task.jobIteration !== undefined)
      return {
        kind: "volume",
        severity: "warning",
        problem,
        fix: "The task starts when that job has ended.",
      };
    const removal = (name: string) => command("docker", "service", "rm", name);
    // No variable tells two databases apart.
    const sharing = [task, twin.task].some((each) => isDeclared(each, twin.mount))
      ? advice`give one of the services another program as its command. If the files are a cache, run ${update(service.spec, "--label-add", "weft.failover.after=0")}`
      : advice`let the services differ: ${update(service.spec, "--env-add", `WRITER=${own}`)}`;
    const fix = advice`If ${own} replaces ${other}, run ${removal(other)}, and the task starts with the data. To keep ${other}, run ${removal(own)}. To keep both, give ${own} another ${noun}. If the program allows two writers, ${sharing}.`;
    return { kind: "volume", severity: "failing", problem, ...fix };
  });
}
