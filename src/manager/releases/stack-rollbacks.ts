/** Makes the writes of `weft rollback`, which commits an earlier good release again. */

import { defined } from "../../base/data/defined.ts";
import { InvalidParameterError } from "../../base/errors.ts";
import { command } from "../../base/text/shell-command.ts";
import { isJob, type Service, type ServiceSpec } from "../../shared/cluster/objects.ts";
import { restoredSpec } from "../../shared/cluster/services/scale-labels.ts";
import { stackOf } from "../../shared/cluster/services/start-order.ts";
import { differenceOf } from "../../shared/cluster/tasks/task-dirty.ts";
import { createService, returnToSpec } from "../control/services/service-writes.ts";
import { isDatabase } from "../orchestrator/placement/databases.ts";
import { makeCurrent, referencedIDs } from "../store/queries/payload-versions.ts";
import { isProjectPart, type Release, releasesOf, wayBackOf } from "../store/records/releases.ts";
import type { Snapshot, Transaction } from "../store/store.ts";
import { changedSettings } from "./changed-settings.ts";
import { loginFor } from "./logins.ts";
import type { PlannedService } from "./plan-answer.ts";
import { withPresentPrivateFiles } from "./private-files.ts";
import { runningRelease, servicesOfStack } from "./running-release.ts";
import {
  byName,
  hasChanges,
  needsRetry,
  type Plan,
  withCurrentPayloads,
  writeEach,
} from "./stack-writes.ts";
import { mayHaveConverted, renaming, runsAtWrite, runsOnce } from "./staying.ts";
import { withTakenFiles } from "./taken-files.ts";

export interface Rollback {
  readonly number?: number;
  readonly user: string;
  readonly stack: string;
  readonly now: string;
}

/** Pure except for the transaction. */
export function planRollback(tx: Transaction, rollback: Rollback): Plan {
  const { stack, user, now } = rollback;
  const earlier = tx.kept();
  const target = targetOf(earlier, rollback);
  const stored = servicesOfStack(earlier, stack);
  const names = target.specs.map(({ name }) => name);
  const services: PlannedService[] = [];
  const added = addedServices(earlier, target);
  const removed = target.specs.filter(({ name }) => !stored.has(name));
  for (const service of added) {
    const isRenamed = removed.some((spec) => renaming(earlier, service, spec) === "same image");
    const Action = (isRenamed ? undefined : stayOf(earlier, service, undefined)) ?? "remove";
    if (Action === "remove") tx.delete("service", service.id);
    services.push({ Name: service.spec.name, Action });
  }
  const specs = target.specs.flatMap((old) => {
    const service = stored.get(old.name);
    if (!service && added.some((each) => renaming(earlier, each, old) === "other image")) return [];
    const version = (service && lastRunOf(earlier, stack, service)) ?? old;
    const spec = specAfter(tx, withTakenFiles(earlier, stack, service, version), service);
    const Action = service ? stayOf(earlier, service, spec) : runsAtWrite(spec) && "job";
    if (Action) services.push({ Name: spec.name, Action });
    return Action ? [] : spec;
  });
  const staying = new Set(
    services.flatMap(({ Name, Action }) => (Action === "remove" ? [] : Name)),
  );
  const Refusals = writeEach(tx, stored, specs, (spec, service) => {
    services.push(writeService(tx, earlier, { spec, now }, service));
  });
  const { files, commit, choices, number: repeats } = target;
  const origin = { user, files, repeats, ...defined({ commit }) };
  return {
    answer: { Services: byName(services), Refusals, Others: [], Warnings: [], Repeats: repeats },
    written: {
      stack,
      origin,
      choices,
      earlier,
      names,
      staying,
      changes: hasChanges(services),
      now,
    },
  };
}

/** Without a number, each further rollback goes one release further back. */
function targetOf(snapshot: Snapshot, { stack, number }: Rollback): Release {
  const releases = releasesOf(snapshot, stack);
  if (releases.length === 0) throw new InvalidParameterError(noReleaseText(snapshot, stack));
  const good = releases.filter(({ state }) => state.kind === "good");
  const list = `${command("weft", "releases", stack)} lists the releases`;
  if (number !== undefined) {
    const named = releases.find((release) => release.number === number);
    if (named === undefined)
      throw new InvalidParameterError(`${stack} keeps no release ${number}: ${list}`);
    if (good.includes(named)) return named;
    throw new InvalidParameterError(
      `release ${number} has never worked, so it is no way back: ${list}`,
    );
  }
  const running = runningRelease(snapshot, stack);
  const stands = running?.state.kind === "good" ? running : undefined;
  const limit = stands?.repeats ?? stands?.number ?? Number.POSITIVE_INFINITY;
  const found = good.findLast((release) => release.number < limit);
  if (found !== undefined) return found;
  throw new InvalidParameterError(`${stack} has no earlier good release: ${list}`);
}

function noReleaseText(snapshot: Snapshot, name: string): string {
  const service = snapshot.list("service").find(({ spec }) => spec.name === name);
  if (service === undefined) {
    return servicesOfStack(snapshot, name).size === 0
      ? `stack ${name} not found`
      : `${name} has no release, because 'weft deploy' has not deployed it. 'docker service rollback' returns one service`;
  }
  return `${name} is a service, and not a stack. Docker's CLI does that: ${command("docker", "service", "rollback", name)}`;
}

/** The services that the release which runs has, and the target lacks. Services of other files stay. */
function addedServices(snapshot: Snapshot, { stack, specs }: Release): readonly Service[] {
  const services = servicesOfStack(snapshot, stack);
  const present = runningRelease(snapshot, stack) ?? releasesOf(snapshot, stack).at(-1);
  return (present?.specs ?? [])
    .filter(({ name }) => specs.every((spec) => spec.name !== name))
    .flatMap(({ name }) => services.get(name) ?? []);
}

/** For a database whose present version has not started: the one before, which has written its files. */
function lastRunOf(snapshot: Snapshot, stack: string, service: Service): ServiceSpec | undefined {
  if (!isDatabase(snapshot, service) || mayHaveConverted(snapshot, service)) return undefined;
  const last = releasesOf(snapshot, stack).at(-1);
  const change = (last && wayBackOf(last))?.services.find(({ name }) => name === service.spec.name);
  return typeof change?.before === "object"
    ? change.before
    : (service.previousSpec ?? service.spec);
}

/** Secrets keep their present values, and an earlier `--force` restarts nothing again. */
function specAfter(tx: Transaction, old: ServiceSpec, service: Service | undefined): ServiceSpec {
  const spec = withCurrentPayloads(
    tx,
    service ? withPresentPrivateFiles(tx, old, service.spec) : old,
    (kind, reference) => kind === "config" || isProjectPart(reference),
  );
  if (service === undefined) return spec;
  const { forceUpdate } = service.spec.taskTemplate;
  return restoredSpec(service.spec, {
    ...spec,
    taskTemplate: { ...spec.taskTemplate, forceUpdate },
  });
}

/** `spec` is undefined if the rollback would remove the service. */
function stayOf(snapshot: Snapshot, service: Service, spec: ServiceSpec | undefined) {
  if (runsOnce(snapshot, service) || (spec !== undefined && runsAtWrite(spec))) return "job";
  const isSame =
    spec !== undefined && differenceOf(spec.taskTemplate, service.spec.taskTemplate) === "none";
  return !isSame && mayHaveConverted(snapshot, service) ? "database" : undefined;
}

function writeService(
  tx: Transaction,
  earlier: Snapshot,
  { spec, now }: { readonly spec: ServiceSpec; readonly now: string },
  service: Service | undefined,
): PlannedService {
  const { name: Name } = spec;
  const write = { spec, now, ...defined({ registryAuth: loginFor(earlier, spec) }) };
  restoreFiles(tx, spec);
  if (service === undefined) {
    const created = tx.get("service", createService(tx, write)) as Service;
    // As a rollback, its tasks do not wait for a job that has failed.
    if (!isJob(spec)) returnToSpec(tx, created, write);
    return { Name, Action: "create" };
  }
  const Fields = changedSettings(service.spec, spec);
  if (Fields.length === 0 && !needsRetry(tx, service, now)) return { Name, Action: "keep" };
  returnToSpec(tx, service, write);
  return Fields.length === 0 ? { Name, Action: "retry" } : { Name, Action: "change", Fields };
}

/** The stack's own configs get their earlier content back. Other stacks may use an external one. */
function restoreFiles(tx: Transaction, spec: ServiceSpec): void {
  for (const kind of ["config", "secret"] as const) {
    for (const id of referencedIDs(spec.taskTemplate.containerSpec, kind)) {
      const payload = tx.get(kind, id);
      if (payload && stackOf(payload.spec) === stackOf(spec)) makeCurrent(tx, kind, id);
    }
  }
}
