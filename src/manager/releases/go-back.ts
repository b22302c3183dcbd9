/**
 * Returns services to earlier versions. A release's undo and `weft rollback` both write through it, with the checks of a
 * deploy. Pure except for the transaction.
 */

import { defined } from "../../base/data/defined.ts";
import { isJob, type Service, type ServiceSpec, type Task } from "../../shared/cluster/objects.ts";
import { restoredSpec } from "../../shared/cluster/services/scale-labels.ts";
import { stackOf } from "../../shared/cluster/services/start-order.ts";
import {
  createService,
  returnToSpec,
  type ServiceWrite,
} from "../control/services/service-writes.ts";
import { isOfLatestSpec } from "../orchestrator/start-order/dependencies.ts";
import { findService } from "../store/queries/finders.ts";
import { makeCurrent, PAYLOAD_KINDS, referencedIDs } from "../store/queries/payload-versions.ts";
import { isProjectPart, type Stay, withoutPacks } from "../store/records/releases.ts";
import type { Snapshot, Transaction } from "../store/store.ts";
import { changedSettings } from "./changed-settings.ts";
import { loginFor } from "./logins.ts";
import { type Wanted, withNewerImages } from "./newer-images.ts";
import type { PlannedService } from "./plan-answer.ts";
import { servicesOfStack } from "./running-release.ts";
import { works } from "./service-failure.ts";
import { runsAtWrite, runsOnce } from "./single-runs.ts";
import {
  byName,
  needsRetry,
  type RefusedService,
  withCurrentPayloads,
  writeEach,
} from "./stack-writes.ts";
import { withTakenFiles } from "./taken-files.ts";
import { mayHaveRun } from "./task-runs.ts";

export interface Return extends Wanted {
  readonly stack: string;
  /** An older image may open stored files too. */
  readonly isForced: boolean;
  readonly now: string;
}

export interface Returned {
  readonly services: readonly PlannedService[];
  readonly stayed: readonly Stay[];
  /** The services whose earlier versions fail a check. The transaction must be dropped if there are any. */
  readonly refused: readonly RefusedService[];
}

export function goBack(tx: Transaction, { stack, isForced, now, ...wanted }: Return): Returned {
  const earlier = tx.kept();
  const stored = servicesOfStack(earlier, stack);
  const withFiles = {
    ...wanted,
    specs: wanted.specs.map((spec) => withTakenFiles(earlier, stack, stored.get(spec.name), spec)),
  };
  const allowed = isForced
    ? { ...withFiles, stayed: [] }
    : withNewerImages(earlier, stack, withFiles);
  const services = allowed.surplus.map(({ id, spec }): PlannedService => {
    tx.delete("service", id);
    return { Name: spec.name, Action: "remove" };
  });
  const specs = allowed.specs.flatMap((old) => {
    const service = stored.get(old.name);
    const spec = withPresentSettings(tx, old, service);
    if (service === undefined || !hasRunOnce(earlier, service)) return spec;
    const isSame = changedSettings(service.spec, spec).length === 0;
    services.push({ Name: spec.name, Action: isSame ? "keep" : "job" });
    return [];
  });
  const refused = writeEach(tx, stored, specs, (spec, service) => {
    const write = { spec, now, ...defined({ registryAuth: loginFor(earlier, spec) }) };
    restoreFiles(tx, spec);
    services.push(service ? restore(tx, earlier, service, write) : recreate(tx, write));
  });
  const unwritten = allowed.stayed.filter((name) => specs.every((spec) => spec.name !== name));
  const jobs = services.filter(({ Action }) => Action === "job");
  return {
    services: byName([
      ...services,
      ...unwritten.map((Name) => ({ Name, Action: "database" }) as const),
    ]),
    stayed: [
      ...allowed.stayed.map((service) => ({ service, as: "database" }) as const),
      ...jobs.map(({ Name }) => ({ service: Name, as: "job" }) as const),
    ],
    refused,
  };
}

/**
 * The earlier spec with the settings that do not go back. Secrets keep their present values, and an earlier `--force`
 * restarts nothing again.
 */
function withPresentSettings(
  tx: Transaction,
  old: ServiceSpec,
  service: Service | undefined,
): ServiceSpec {
  const spec = withCurrentPayloads(
    tx,
    old,
    (kind, reference) => kind === "config" || isProjectPart(reference),
  );
  if (service === undefined) return spec;
  const { forceUpdate } = service.spec.taskTemplate;
  return restoredSpec(service.spec, {
    ...spec,
    taskTemplate: { ...spec.taskTemplate, forceUpdate },
  });
}

/**
 * Whether the service is used as a job, and its present version has begun. A job can take its earlier version without a
 * run. A service that is used as one cannot, once the present version has begun.
 */
function hasRunOnce(snapshot: Snapshot, service: Service): boolean {
  const hasBegun = (task: Task) => isOfLatestSpec(snapshot, service, task) && mayHaveRun(task);
  return runsOnce(snapshot, service) && snapshot.tasksOfService(service.id).some(hasBegun);
}

function restore(
  tx: Transaction,
  earlier: Snapshot,
  service: Service,
  write: ServiceWrite,
): PlannedService {
  const { name: Name } = write.spec;
  const Fields = changedSettings(service.spec, write.spec);
  const isSettled = runsAtWrite(service.spec)
    ? works(earlier, service, Date.parse(write.now))
    : !needsRetry(earlier, service, write.now);
  if (Fields.length === 0 && isSettled) return { Name, Action: "keep" };
  returnToSpec(tx, service, write);
  skipRun(tx, service.id, runsOnce(earlier, service));
  return Fields.length === 0 ? { Name, Action: "retry" } : { Name, Action: "change", Fields };
}

function recreate(tx: Transaction, write: ServiceWrite): PlannedService {
  const id = createService(tx, write);
  // As a rollback, its tasks do not wait for a job that has failed.
  if (!isJob(write.spec)) returnToSpec(tx, findService(tx, id), write);
  skipRun(tx, id, false);
  return { Name: write.spec.name, Action: "create" };
}

/** Keeps the write from repeating finished work. A rollback's status would start the ended tasks of a service again. */
function skipRun(tx: Transaction, id: string, isUsedAsJob: boolean): void {
  const { updateStatus: _updateStatus, ...service } = findService(tx, id);
  const { spec, jobStatus } = service;
  if (isUsedAsJob) tx.put("service", service);
  else if (jobStatus !== undefined && runsAtWrite(spec))
    tx.put("service", { ...service, jobStatus: { ...jobStatus, isSkipped: true } });
}

/** Gives the stack's own configs their earlier content back. Other stacks may use an external one. */
function restoreFiles(tx: Transaction, spec: ServiceSpec): void {
  for (const kind of PAYLOAD_KINDS) {
    for (const id of referencedIDs(withoutPacks(spec.taskTemplate.containerSpec), kind)) {
      const payload = tx.get(kind, id);
      if (payload && stackOf(payload.spec) === stackOf(spec)) makeCurrent(tx, kind, id);
    }
  }
}
