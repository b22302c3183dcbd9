/** Reports this node's state to its session: the whole state to a new one, then each change. */
import { isTaskStateAtLeast, isTerminal, type TaskStatus } from "../../shared/cluster/objects.ts";
import type { SessionReporter, TaskAssignment } from "../../shared/protocol/assignment.ts";
import type { FactReader, NodeFacts } from "./facts.ts";
import { seenByOthers } from "./tasks/task-status.ts";

export class SessionReports {
  readonly #facts: FactReader;
  #reporter: SessionReporter | undefined;
  /** Statuses that managers know, because they were reported or equal the assigned task's state. */
  readonly #reported = new WeakSet<TaskStatus>();
  #tasks: NodeFacts["tasks"] = new Map();
  #assigned: ReadonlySet<TaskAssignment> = new Set();
  /** Managers wait for a confirmation. A new session waits for one also if the kernel has its mesh already. */
  #owesConfirmation = false;
  #hidesIPv6 = false;

  /** Create it before the worker: what a manager assigns is compared with the tasks as they were. */
  constructor(facts: FactReader) {
    this.#facts = facts;
    facts.watch(["assigned"], () => this.#onAssigned());
    facts.watch(["tasks"], () => this.#reportChangedTasks());
    facts.watch(["description"], () => this.#reportDescription());
    facts.watch(["portProblems"], () => this.#reportPortProblems());
    facts.watch(["mesh"], () => {
      this.#owesConfirmation = true;
    });
    facts.watch(["confirmed"], () => this.#confirm());
    facts.watch(["proxyCertificates"], () => this.#reportThumbprint());
    facts.watch(["ipv6"], () => this.#onIPv6());
  }

  /** Sets the session for reports. It first gets the node's whole state. */
  setReporter(reporter: SessionReporter): void {
    this.#reporter = reporter;
    this.#reportDescription();
    this.#reportAllTasks();
    this.#reportPortProblems();
    const { confirmed } = this.#facts.now;
    if (confirmed !== undefined) reporter.reportApplied(confirmed.revision);
  }

  /** The node leaves the cluster and reports nothing more. */
  stop(): void {
    this.#reporter = undefined;
  }

  /** A manager from a backup or a snapshot may not know that a task has started or ended. */
  #onAssigned(): void {
    const { assigned, tasks } = this.#facts.now;
    const before = this.#assigned;
    this.#assigned = new Set(assigned.tasks);
    for (const assignment of assigned.tasks) {
      const { id, status } = assignment.task;
      const local = tasks.get(id)?.status;
      if (local === undefined || !isTaskStateAtLeast(local.state, "starting")) continue;
      const isBehind = !isTerminal(status.state) && !isTaskStateAtLeast(status.state, local.state);
      if (isBehind && !before.has(assignment)) this.#report(id, local);
    }
  }

  #reportChangedTasks(): void {
    const before = this.#tasks;
    this.#tasks = this.#facts.now.tasks;
    for (const [taskID, { task, status, isAssigned }] of this.#tasks) {
      if (!isAssigned || this.#reported.has(status)) continue;
      // The manager that assigns a task mostly knows its state.
      const isKnown = !before.has(taskID) && status.state === task.status.state;
      if (isKnown) this.#reported.add(status);
      else this.#report(taskID, status);
    }
  }

  #reportAllTasks(): void {
    for (const [taskID, { status }] of this.#facts.now.tasks) this.#report(taskID, status);
  }

  #report(taskID: string, status: TaskStatus): void {
    this.#reported.add(status);
    this.#reporter?.reportStatus({ taskID, status: seenByOthers(status, this.#facts.now.ipv6) });
  }

  #reportDescription(): void {
    const { description } = this.#facts.now;
    if (description !== undefined) this.#reporter?.reportDescription(description);
  }

  #reportPortProblems(): void {
    this.#reporter?.reportPortProblems(this.#facts.now.portProblems);
  }

  #confirm(): void {
    const { confirmed, mesh } = this.#facts.now;
    if (confirmed === undefined || !this.#owesConfirmation) return;
    this.#reporter?.reportApplied(confirmed.revision);
    // A mesh that came during the pass is confirmed by the next one.
    if (confirmed.mesh === mesh) this.#owesConfirmation = false;
  }

  /** A new session brings the certificates again, so it gets this report too. */
  #reportThumbprint(): void {
    this.#reporter?.reportThumbprint?.(this.#facts.now.proxyCertificates?.thumbprint ?? "");
  }

  #onIPv6(): void {
    const hidesIPv6 = this.#facts.now.ipv6 === false;
    if (hidesIPv6 === this.#hidesIPv6) return;
    this.#hidesIPv6 = hidesIPv6;
    this.#reportAllTasks();
  }
}
