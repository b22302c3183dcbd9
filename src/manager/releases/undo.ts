/** Writes the undo of a failed release. Pure except for the transaction. */
import { defined } from "../../base/data/defined.ts";
import { newID, type ServiceID } from "../../base/ids.ts";
import { LABELS, PREFIX } from "../../shared/cluster/labels/label-table.ts";
import { isJob, type Service, type ServiceSpec } from "../../shared/cluster/objects.ts";
import { restoredSpec } from "../../shared/cluster/services/scale-labels.ts";
import { isScheduled } from "../../shared/cluster/services/schedule.ts";
import { isHealthy } from "../../shared/cluster/tasks/task-lifecycle.ts";
import { rollbackOf } from "../causes/services/update-causes.ts";
import { subjectOf } from "../causes/subject.ts";
import { isOfLatestSpec } from "../orchestrator/start-order/dependencies.ts";
import { makeCurrent } from "../store/queries/payload-versions.ts";
import type { Failure, Release, ServiceChange, Stay, WayBack } from "../store/records/releases.ts";
import type { Snapshot, Transaction } from "../store/store.ts";
import { withDefaults } from "./defaults.ts";
import { loginFor } from "./logins.ts";
import { isSameVersion, servicesOfStack } from "./running-release.ts";
import { mayHaveConverted, mayHaveRun, renaming, runsAtWrite, runsOnce } from "./staying.ts";
import { withTakenFiles } from "./taken-files.ts";

interface Undo {
  readonly tx: Transaction;
  /** The state before the undo's first write. */
  readonly snapshot: Snapshot;
  readonly release: Release;
  readonly failure: Failure;
  readonly now: string;
  /** The services that the release has added, and the specs of those that it has removed. */
  readonly added: readonly Service[];
  readonly removed: readonly ServiceSpec[];
}

/** Returns the services that keep the release's version. */
export function undoRelease(
  tx: Transaction,
  init: Pick<Undo, "release" | "failure" | "now">,
  way: WayBack,
): readonly Stay[] {
  const services = servicesOfStack(tx, init.release.stack);
  const added = way.services.flatMap(({ name, before }) =>
    before === "absent" ? (services.get(name) ?? []) : [],
  );
  const removed = way.services.flatMap(({ name, before }) =>
    typeof before === "object" && !services.has(name) ? before : [],
  );
  const undo = { ...init, tx, snapshot: tx.kept(), added, removed };
  for (const { kind, id } of way.payloads) makeCurrent(tx, kind, id);
  return way.services.flatMap((change) => {
    const as = undoChange(undo, change, services.get(change.name));
    return as === undefined ? [] : { service: change.name, as };
  });
}

function undoChange(
  undo: Undo,
  { before }: ServiceChange,
  service: Service | undefined,
): Stay["as"] | undefined {
  const { tx, snapshot, added, removed } = undo;
  if (service === undefined) {
    if (typeof before !== "object" || runsAtWrite(before)) return undefined;
    if (added.every((each) => renaming(snapshot, each, before) !== "other image"))
      recreate(undo, before);
    return undefined;
  }
  if (before === "nothing") return "new";
  if (runsOnce(snapshot, service) || (before !== "absent" && runsAtWrite(before))) {
    const tasks = snapshot.tasksOfService(service.id);
    if (tasks.some((task) => isOfLatestSpec(snapshot, service, task) && mayHaveRun(task)))
      return "job";
    // A migration that still waits must not run under the old version.
    return hold(tx, service, "true");
  }
  if (mayHaveConverted(snapshot, service) && rollbackOf(service) !== "automatic") {
    const isHarmless =
      before === "absent"
        ? removed.some((spec) => renaming(snapshot, service, spec) === "same image")
        : isSameVersion(before, service.spec);
    if (!isHarmless) return "database";
  }
  if (before !== "absent") restore(undo, service, before);
  else if (keepsLogs(undo, service)) return hold(tx, withoutClients(service), "prepared");
  else tx.delete("service", service.id);
  return undefined;
}

/** The user needs the logs of the service that has failed. A hold would not stop a replica that runs well. */
function keepsLogs({ snapshot, failure, now }: Undo, service: Service): boolean {
  const { running } = subjectOf(snapshot, service, Date.parse(now));
  const runsWell = running.some((task) => isHealthy(task) && !task.orchestration?.failures);
  return service.spec.name === failure.service && !runsWell;
}

function hold(tx: Transaction, service: Service, value: "true" | "prepared"): "held" {
  const labels = { ...service.spec.labels, [LABELS.hold.name]: value };
  tx.put("service", { ...service, spec: { ...service.spec, labels } });
  return "held";
}

/** Another service may get its ports and host names back. */
function withoutClients(service: Service): Service {
  const { endpointSpec, ...spec } = service.spec;
  const labels = Object.entries(spec.labels).filter(([key]) => !key.startsWith(PREFIX));
  const endpoint = defined({ endpointSpec: endpointSpec && { ...endpointSpec, ports: [] } });
  return { ...service, spec: { ...spec, ...endpoint, labels: Object.fromEntries(labels) } };
}

/** As after an automatic rollback, the service has no previous spec, and `weft why` warns until the next deploy. */
function restore(undo: Undo, service: Service, before: ServiceSpec): void {
  const { tx, snapshot, release, failure } = undo;
  const { previousSpec: _spec, previousRegistryAuth: _previous, ...others } = service;
  const { registryAuth: _login, canary: _canary, updateStatus, ...kept } = others;
  const error = `release ${release.number} has failed at ${failure.service}`;
  const recorded = updateStatus?.failure ?? { specVersion: service.specVersion.index, error };
  const restored = {
    ...kept,
    spec: restoredSpec(service.spec, withTakenFiles(snapshot, release.stack, service, before)),
    specVersion: { index: tx.nextRevision },
    ...defined({ registryAuth: loginFor(snapshot, before) }),
    ...(!isJob(before) && { updateStatus: { ...statusOf(undo), failure: recorded } }),
  };
  tx.put("service", withDefaults(restored, [service.spec], release.choices[before.name] ?? []));
}

function recreate(undo: Undo, spec: ServiceSpec): void {
  const { tx, snapshot, now } = undo;
  const schedule = { handledUntil: now, run: "none" } as const;
  tx.put("service", {
    id: newID<ServiceID>(),
    spec,
    previousSpec: spec,
    specVersion: { index: tx.nextRevision },
    ...defined({ registryAuth: loginFor(snapshot, spec) }),
    ...(isScheduled(spec)
      ? { jobStatus: { jobIteration: 0, lastExecution: now, schedule } }
      : { updateStatus: statusOf(undo) }),
  });
}

/** With this status, the tasks do not wait for `weft.after`, which may name the job that has failed. */
function statusOf({ release, now }: Undo) {
  const message = `release ${release.number} is undone`;
  return { state: "rollback_started", startedAt: now, message } as const;
}
