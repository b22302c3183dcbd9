/**
 * Versions of secrets and configs. An object's data never changes. New content is a new object with the same name, and
 * the replaced one stays under its ID as an old version.
 */

import type {
  ContainerSpec,
  Payload,
  PayloadKind,
  Service,
} from "../../../shared/cluster/objects.ts";
import { canaryWaitOf } from "../../../shared/cluster/services/canary.ts";
import { isHiddenRecord } from "../records/hidden-secrets.ts";
import type { Snapshot, Transaction } from "../store.ts";

export const PAYLOAD_KINDS: readonly PayloadKind[] = ["secret", "config"];

export function isCurrent(payload: Payload): boolean {
  return payload.oldVersionOf === undefined;
}

/** Whether users find it in lists and by its name. */
export function isListed(payload: Payload): boolean {
  return isCurrent(payload) && !isHiddenRecord(payload);
}

/** The name that users and services know, also for an old version. */
export function payloadName({ oldVersionOf, spec }: Payload): string {
  return oldVersionOf ?? spec.name;
}

/** The stored name gets a suffix that no user's name can have, so each name exists once in the store. */
export function asOldVersion<P extends Payload>(payload: P): P {
  const name = payloadName(payload);
  const spec = { ...payload.spec, name: `${name}~${payload.id}` };
  return { ...payload, spec, oldVersionOf: name };
}

/** Makes an old version the current one again. A removed version stays removed. */
export function makeCurrent(tx: Transaction, kind: PayloadKind, id: string): void {
  const old = tx.get(kind, id);
  if (old?.oldVersionOf === undefined) return;
  const current = versionsOf(tx, kind, old.oldVersionOf).find(isCurrent);
  if (current !== undefined) tx.put(kind, asOldVersion(current) as never);
  tx.put(kind, { id, spec: { ...old.spec, name: old.oldVersionOf } } as never);
}

/** The current version and the old ones. Names are compared without case. */
export function versionsOf(
  snapshot: Snapshot,
  kind: PayloadKind,
  name: string,
): readonly Payload[] {
  const wanted = name.toLowerCase();
  return snapshot.list(kind).filter((payload) => payloadName(payload).toLowerCase() === wanted);
}

export function referencedIDs(
  { secrets = [], configs = [] }: ContainerSpec,
  kind: PayloadKind,
): readonly string[] {
  return kind === "secret"
    ? secrets.map(({ secretID }) => secretID)
    : configs.map(({ configID }) => configID);
}

/** The services whose present spec refers to one of the versions. */
export function usersOf(
  snapshot: Snapshot,
  kind: PayloadKind,
  versions: readonly Payload[],
): readonly Service[] {
  const ids = new Set<string>(versions.map(({ id }) => id));
  return snapshot
    .list("service")
    .filter(({ spec }) =>
      referencedIDs(spec.taskTemplate.containerSpec, kind).some((id) => ids.has(id)),
    );
}

/** The same, and the services that keep one for their stable version while a canary waits. */
export function holdersOf(
  snapshot: Snapshot,
  kind: PayloadKind,
  versions: readonly Payload[],
): readonly Service[] {
  const ids = new Set<string>(versions.map(({ id }) => id));
  const holds = (service: Service) => {
    const container = canaryWaitOf(service)?.stableSpec.taskTemplate.containerSpec;
    return container !== undefined && referencedIDs(container, kind).some((id) => ids.has(id));
  };
  return [
    ...new Set([...usersOf(snapshot, kind, versions), ...snapshot.list("service").filter(holds)]),
  ];
}

/** The old versions that a container refers to. */
export function oldVersionsIn(
  snapshot: Snapshot,
  kind: PayloadKind,
  container: ContainerSpec,
): readonly Payload[] {
  return [...new Set(referencedIDs(container, kind))].flatMap((id) => {
    const payload = snapshot.get(kind, id);
    return payload === undefined || isCurrent(payload) ? [] : [payload];
  });
}

/** The name of a removed secret or config that the task needs, as after a rollback to an old spec. */
export function missingPayload(
  snapshot: Snapshot,
  { secrets = [], configs = [] }: ContainerSpec,
): string | undefined {
  const secret = secrets.find(({ secretID }) => snapshot.get("secret", secretID) === undefined);
  if (secret !== undefined) return `secret ${secret.secretName}`;
  const config = configs.find(({ configID }) => snapshot.get("config", configID) === undefined);
  return config === undefined ? undefined : `config ${config.configName}`;
}
