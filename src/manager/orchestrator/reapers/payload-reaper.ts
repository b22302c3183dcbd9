/** Deletes the old versions of secrets and configs that nothing refers to. */
import type { Clock } from "../../../base/clock.ts";
import { Reconciler, type Startable } from "../../../base/lifecycle.ts";
import type { Logger } from "../../../base/logger.ts";
import { CHANGES_PER_PASS } from "../../../base/time-budget.ts";
import type { ContainerSpec, PayloadKind, Service, Task } from "../../../shared/cluster/objects.ts";
import { hasEnded, isWanted } from "../../../shared/cluster/tasks/task-lifecycle.ts";
import {
  isCurrent,
  oldVersionsIn,
  PAYLOAD_KINDS,
  referencedIDs,
} from "../../store/queries/payload-versions.ts";
import { isReleaseRecord, keptPayloadsIn } from "../../store/records/releases.ts";
import type { Change, Snapshot, Store, Transaction } from "../../store/store.ts";

export interface PayloadReaperComponents {
  readonly store: Store;
  readonly clock: Clock;
  readonly log: Logger;
}

export class PayloadReaper implements Startable {
  readonly #store: Store;
  readonly #reconciler: Reconciler;
  #unsubscribe = () => {};

  constructor({ store, clock, log }: PayloadReaperComponents) {
    this.#store = store;
    this.#reconciler = new Reconciler({
      clock,
      // Planned inside the transaction, because a request may begin to use an old version at any time.
      pass: () => store.update(deleteUnused),
      onError: (error) => log.error("cannot delete old versions of secrets and configs", { error }),
    });
  }

  start(): void {
    this.#unsubscribe = this.#store.subscribe(({ changes }) => {
      const snapshot = this.#store.view();
      if (changes.some((change) => mayRelease(change, snapshot))) this.#reconciler.markDirty();
    });
    const snapshot = this.#store.view();
    const hasOld = PAYLOAD_KINDS.some((kind) => !snapshot.list(kind).every(isCurrent));
    if (hasOld) this.#reconciler.markDirty();
  }

  async stop(): Promise<void> {
    this.#unsubscribe();
    await this.#reconciler.stop();
  }
}

/** Whether the change may have left an unused old version. The deletion of one counts, so full passes are continued. */
function mayRelease(change: Change, snapshot: Snapshot): boolean {
  if (change.kind === "secret" && isReleaseRecord(change.object)) return true;
  if (change.kind === "secret" || change.kind === "config") return !isCurrent(change.object);
  if (change.kind === "volume") return change.action === "remove";
  return releasedBy(change).some((container) =>
    PAYLOAD_KINDS.some((kind) => oldVersionsIn(snapshot, kind, container).length > 0),
  );
}

function releasedBy(change: Change): readonly ContainerSpec[] {
  if (change.action === "create") return [];
  if (change.kind === "service") {
    if (change.action === "remove") return containersOfService(change.object);
    return change.old.spec === change.object.spec ? [] : containersOfService(change.old);
  }
  if (change.kind !== "task") return [];
  if (change.action === "remove") return containersOfTask(change.object);
  return hasEnded(change.object) ? containersOfTask(change.old) : [];
}

function deleteUnused(tx: Transaction): void {
  for (const kind of PAYLOAD_KINDS) {
    for (const id of unusedVersions(tx, kind).slice(0, CHANGES_PER_PASS)) tx.delete(kind, id);
  }
}

function unusedVersions(snapshot: Snapshot, kind: PayloadKind): readonly string[] {
  const old = snapshot.list(kind).filter((payload) => !isCurrent(payload));
  if (old.length === 0) return [];
  const unused = new Set<string>(old.map(({ id }) => id));
  for (const id of referencesIn(snapshot, kind)) {
    unused.delete(id);
    if (unused.size === 0) break;
  }
  return [...unused];
}

/** Tasks come last. They are many, and a previous spec usually holds their versions too. */
function* referencesIn(snapshot: Snapshot, kind: PayloadKind): Generator<string> {
  const idsIn = (container: ContainerSpec) => referencedIDs(container, kind);
  for (const service of snapshot.list("service"))
    yield* containersOfService(service).flatMap(idsIn);
  for (const { spec } of kind === "secret" ? snapshot.list("volume") : []) {
    yield* (spec.secrets ?? []).map(({ secret }) => secret);
  }
  yield* keptPayloadsIn(snapshot, kind);
  for (const task of snapshot.list("task")) yield* containersOfTask(task).flatMap(idsIn);
}

/** A damaged service or task may lack its container. */
function containersOfService({ spec, previousSpec }: Service): readonly ContainerSpec[] {
  return [spec, previousSpec].flatMap((each) => each?.taskTemplate?.containerSpec ?? []);
}

function containersOfTask(task: Task): readonly ContainerSpec[] {
  const container = task.spec?.containerSpec;
  // The successor of a service's ended task may get the same spec (next-version.ts).
  const isNeeded = !hasEnded(task) || (isWanted(task) && task.jobIteration === undefined);
  return container === undefined || !isNeeded ? [] : [container];
}
