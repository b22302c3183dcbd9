/**
 * The data of secrets that a driver keeps. It is in memory only, from the assignment of a task until the task runs. Each
 * task gets data of its own, because a driver may answer every task differently.
 */
import type { Clock, Timer } from "../../../base/clock.ts";
import { messageOf } from "../../../base/errors.ts";
import type { Logger } from "../../../base/logger.ts";
import {
  isTaskStateAtLeast,
  type Secret,
  type SecretReference,
  type Task,
} from "../../../shared/cluster/objects.ts";
import type { Plugins } from "../../../shared/plugins/plugins.ts";
import { mustStop, type TaskAssignment } from "../../../shared/protocol/assignment.ts";
import type { Snapshot } from "../../store/store.ts";
import type { NodePayloads } from "../node-assignments.ts";
import { requestSecret } from "./secret-provider.ts";

/** The driver is asked again after this, if the task still needs the secret. */
const RETRY_MS = 5_000;

export interface DriverSecretsComponents {
  readonly plugins: Plugins;
  readonly clock: Clock;
  readonly log: Logger;
  /** The driver has answered, or may be asked again. */
  readonly onAnswer: (nodeID: string) => void;
  /** A task that its node does not know yet cannot start. */
  readonly onRejected: (task: Task, reason: string) => void;
}

/** One node's tasks, with their secrets and configs. */
export interface TasksWithPayloads {
  readonly tasks: ReadonlyMap<string, TaskAssignment>;
  readonly payloads: NodePayloads;
}

interface Requested {
  readonly nodeID: string;
  /** Base64. Absent until the driver answers. */
  data?: string;
  retry?: Timer;
}

export class DriverSecrets {
  readonly #components: DriverSecretsComponents;
  /** By the ID under which the node gets the data. */
  readonly #requested = new Map<string, Requested>();
  #isStopped = false;

  constructor(components: DriverSecretsComponents) {
    this.#components = components;
  }

  /**
   * Adds the drivers' data to what a node gets, and requests what is missing. A task that the node does not know yet
   * waits for its data.
   */
  complete(snapshot: Snapshot, nodeID: string, all: TasksWithPayloads): TasksWithPayloads {
    const readers = [...all.tasks].flatMap(([taskID, assignment]) => {
      const kept = secretsWithDriver(snapshot, assignment.task);
      return kept.length === 0 ? [] : [{ taskID, assignment, kept }];
    });
    if (readers.length === 0 && this.#requested.size === 0) return all;
    const completed = new Map(all.tasks);
    const secrets = new Map(all.payloads.secrets);
    const templates = new Set(all.payloads.templates);
    const needed = new Set<string>();
    for (const { taskID, assignment, kept } of readers) {
      const { task } = assignment;
      completed.set(taskID, { ...assignment, task: withOwnSecrets(task, kept) });
      for (const { id } of kept) secrets.delete(id);
      if (mustStop(task.desiredState) || isTaskStateAtLeast(task.status.state, "running")) continue;
      for (const secret of kept) {
        const id = ownID(secret.id, taskID);
        needed.add(id);
        const data = this.#dataOf(id, secret, task);
        if (data !== undefined) secrets.set(id, data);
        else if (!isTaskStateAtLeast(task.status.state, "accepted")) completed.delete(taskID);
        if (secret.spec.templating !== undefined) templates.add(id);
      }
    }
    this.#forget((id, requested) => requested.nodeID === nodeID && !needed.has(id));
    return { tasks: completed, payloads: { ...all.payloads, secrets, templates } };
  }

  /** Forgets the data for nodes without a session. */
  keepNodes(nodeIDs: { has(nodeID: string): boolean }): void {
    this.#forget((_id, { nodeID }) => !nodeIDs.has(nodeID));
  }

  stop(): void {
    this.#isStopped = true;
    this.#forget(() => true);
  }

  #forget(isUnneeded: (id: string, requested: Requested) => boolean): void {
    for (const [id, requested] of this.#requested) {
      if (!isUnneeded(id, requested)) continue;
      requested.retry?.cancel();
      this.#requested.delete(id);
    }
  }

  #dataOf(id: string, secret: Secret, task: Task): string | undefined {
    const known = this.#requested.get(id);
    if (known !== undefined) return known.data;
    const requested: Requested = { nodeID: task.nodeID ?? "" };
    this.#requested.set(id, requested);
    void this.#request(id, requested, secret, task);
    return undefined;
  }

  async #request(id: string, requested: Requested, secret: Secret, task: Task): Promise<void> {
    const { plugins, clock, log, onAnswer, onRejected } = this.#components;
    const isNeeded = () => !this.#isStopped && this.#requested.get(id) === requested;
    const { nodeID } = requested;
    try {
      requested.data = await requestSecret(plugins, secret, task);
      if (isNeeded()) onAnswer(nodeID);
    } catch (error) {
      if (!isNeeded()) return;
      const { name, driver } = secret.spec;
      const reason = `secret ${name} from driver ${driver?.name}: ${messageOf(error)}`;
      log.warn("a secret's driver does not provide it", {
        service: task.serviceAnnotations.name,
        reason,
        taskID: task.id,
      });
      requested.retry = clock.timer("secret driver", RETRY_MS, () => {
        this.#requested.delete(id);
        onAnswer(nodeID);
      });
      onRejected(task, reason);
    }
  }
}

function secretsWithDriver(snapshot: Snapshot, task: Task): readonly Secret[] {
  // A node rejects a task without a container, so it needs no data.
  const references: readonly SecretReference[] = task.spec?.containerSpec?.secrets ?? [];
  const ids = new Set(references.map(({ secretID }) => secretID));
  return [...ids].flatMap((id) => {
    const secret = snapshot.get("secret", id);
    return secret?.spec.driver === undefined ? [] : [secret];
  });
}

/** The task with references to its own data. Nodes of every version read them as other secrets. */
function withOwnSecrets(task: Task, kept: readonly Secret[]): Task {
  const ids = new Set<string>(kept.map(({ id }) => id));
  const { containerSpec } = task.spec;
  const secrets = (containerSpec.secrets ?? []).map((reference) =>
    ids.has(reference.secretID)
      ? { ...reference, secretID: ownID(reference.secretID, task.id) }
      : reference,
  );
  return { ...task, spec: { ...task.spec, containerSpec: { ...containerSpec, secrets } } };
}

function ownID(secretID: string, taskID: string): SecretReference["secretID"] {
  return `${secretID}.${taskID}` as SecretReference["secretID"];
}
