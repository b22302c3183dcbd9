/** The services that use a changed secret or config: `weft config set` updates them, and a deploy warns. */

import { defined } from "../../../base/data/defined.ts";
import { messageOf } from "../../../base/errors.ts";
import type { ConfigID, SecretID } from "../../../base/ids.ts";
import { command } from "../../../base/text/shell-command.ts";
import { shortList } from "../../../base/text/short-list.ts";
import {
  type ContainerSpec,
  type Payload,
  type PayloadKind,
  type Service,
  type ServiceSpec,
} from "../../../shared/cluster/objects.ts";
import { httpRoutesOf } from "../../../shared/cluster/routes/http-labels.ts";
import { stackOf } from "../../../shared/cluster/services/start-order.ts";
import {
  isCurrent,
  isListed,
  oldVersionsIn,
  PAYLOAD_KINDS,
  payloadName,
  referencedIDs,
  usersOf,
  versionsOf,
} from "../../store/queries/payload-versions.ts";
import { tlsUsersOf } from "../../store/queries/route-certificates.ts";
import { servicesProtectedBy } from "../../store/queries/route-users.ts";
import { withoutPacks } from "../../store/records/releases.ts";
import type { Snapshot, Store, Transaction } from "../../store/store.ts";
import { updateService } from "../services/service-writes.ts";

export interface UpdatedUsers {
  /** The names of the updated services. */
  readonly updated: readonly string[];
  readonly refused: readonly { readonly name: string; readonly message: string }[];
}

interface Target {
  readonly kind: PayloadKind;
  readonly name: string;
  readonly now: string;
}

/**
 * Updates each service that has an old version. Each gets a transaction of its own, because all together may exceed the
 * store's limit. A repeated call continues after a failure.
 */
export async function updateUsers(store: Store, target: Target): Promise<UpdatedUsers> {
  const updated: string[] = [];
  const refused: { name: string; message: string }[] = [];
  for (const { id, spec } of outdatedUsers(store.view(), target.kind, target.name)) {
    try {
      if (await store.update((tx) => updateUser(tx, id, target))) updated.push(spec.name);
    } catch (error) {
      refused.push({ name: spec.name, message: messageOf(error) });
    }
  }
  return { updated, refused };
}

/** Gives one service the new version. Returns false if another request has made the update needless. */
function updateUser(tx: Transaction, serviceID: string, { kind, name, now }: Target): boolean {
  const service = tx.get("service", serviceID);
  const versions = versionsOf(tx, kind, name);
  const current = versions.find(isCurrent);
  if (service === undefined || current === undefined) return false;
  const old = new Set<string>(versions.filter((each) => each !== current).map(({ id }) => id));
  const { taskTemplate } = service.spec;
  if (!oldVersionsIn(tx, kind, taskTemplate.containerSpec).some(({ id }) => old.has(id)))
    return false;
  const containerSpec = withVersion(taskTemplate.containerSpec, old, current);
  updateService(tx, {
    reference: serviceID,
    version: service.version.index,
    spec: { ...service.spec, taskTemplate: { ...taskTemplate, containerSpec } },
    now,
    registryAuthFrom: "spec",
  });
  return true;
}

/** Replaces the old versions among a container's references. No secret has the ID of a config, so both lists are searched. */
function withVersion(
  container: ContainerSpec,
  old: ReadonlySet<string>,
  { id, spec: { name } }: Payload,
): ContainerSpec {
  const secrets = container.secrets?.map((each) =>
    old.has(each.secretID) ? { ...each, secretID: id as SecretID, secretName: name } : each,
  );
  const configs = container.configs?.map((each) =>
    old.has(each.configID) ? { ...each, configID: id as ConfigID, configName: name } : each,
  );
  return { ...container, ...defined({ secrets, configs }) };
}

/**
 * Names the secrets and configs whose content an update replaces. Docker's CLI prints warnings only for the update of a
 * service, and not for that of the secret itself.
 */
export function replacementWarnings(
  snapshot: Snapshot,
  before: Service,
  spec: ServiceSpec,
): readonly string[] {
  return PAYLOAD_KINDS.flatMap((kind) => {
    const old = oldVersionsIn(snapshot, kind, before.spec.taskTemplate.containerSpec);
    const had = referencedIDs(before.spec.taskTemplate.containerSpec, kind);
    const mounted = referencedIDs(withoutPacks(spec.taskTemplate.containerSpec), kind)
      .flatMap((id) => (had.includes(id) ? [] : (snapshot.get(kind, id) ?? [])))
      .filter((payload) => old.some((each) => payloadName(each) === payload.spec.name));
    const replaced =
      kind === "secret" ? [...mounted, ...newSecretsOfRoutes(snapshot, before)] : mounted;
    return [...new Set(replaced.map(payloadName))].flatMap((name) => [
      `${spec.name} gets new content in the ${kind} ${name}`,
      ...leftBehindWarnings(snapshot, spec, kind, name),
    ]);
  });
}

/**
 * The secrets of the service's routes that have new content. A label names a secret without its version. New content is a
 * new object, which is younger than the service's last write.
 */
function newSecretsOfRoutes(snapshot: Snapshot, service: Service): readonly Payload[] {
  if (httpRoutesOf(service.spec).length === 0) return [];
  const isUsed = ({ id }: Payload) =>
    [...tlsUsersOf(snapshot, id), ...servicesProtectedBy(snapshot, id)].some(
      (user) => user.id === service.id,
    );
  return snapshot
    .list("secret")
    .filter((secret) => isListed(secret) && secret.createdAt > service.updatedAt && isUsed(secret));
}

/** Names the services that keep an old version, except those of the same stack, which the deploy updates too. */
function leftBehindWarnings(
  snapshot: Snapshot,
  spec: ServiceSpec,
  kind: PayloadKind,
  name: string,
): readonly string[] {
  const stack = stackOf(spec);
  const others = outdatedUsers(snapshot, kind, name)
    .filter((other) => stackOf(other.spec) !== stack)
    .map((other) => other.spec.name);
  if (stack === undefined || others.length === 0) return [];
  return [
    `services outside the stack keep an old version of the ${kind} ${name}: ${shortList(others.sort())}. ${command("weft", kind, "set", name, "FILE")} updates them`,
  ];
}

function outdatedUsers(snapshot: Snapshot, kind: PayloadKind, name: string): readonly Service[] {
  const old = versionsOf(snapshot, kind, name).filter((payload) => !isCurrent(payload));
  return usersOf(snapshot, kind, old);
}
