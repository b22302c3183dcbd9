/** The wait of a task whose twin has its volume. */
import { command } from "../../../base/text/shell-command.ts";
import { isPrepared } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import { twinBefore } from "../../orchestrator/placement/twins.ts";
import type { Cause } from "../cause.ts";
import { advice, update } from "../commands.ts";
import { merged, type Subject } from "../subject.ts";

export function twinCauses({ snapshot, service, wanted }: Subject): readonly Cause[] {
  return merged(wanted.filter(isPrepared), (task) => {
    const twin = twinBefore(snapshot, task);
    // The wait for a stopping writer has a cause of its own.
    if (twin === undefined || twin.task.desiredState === "remove") return undefined;
    const [own, other] = [service.spec.name, twin.task.serviceAnnotations.name];
    const problem = `the task waits, because service ${other} runs the same program on volume ${twin.volume}, and two writers damage a database`;
    if (twin.task.jobIteration !== undefined)
      return {
        kind: "volume",
        severity: "warning",
        problem,
        fix: "The task starts when that job has ended.",
      };
    const removal = (name: string) => command("docker", "service", "rm", name);
    const fix = advice`If ${own} replaces ${other}, run ${removal(other)}, and the task starts with the data. To keep ${other}, run ${removal(own)}. If the program allows two writers, let the services differ: ${update(service.spec, "--env-add", `WRITER=${own}`)}.`;
    return { kind: "volume", severity: "failing", problem, ...fix };
  });
}
