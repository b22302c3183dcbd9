/** The services that use a changed secret or config: `weft config set` updates them, and a deploy names the others. */
import { defined } from "../../../base/data/defined.ts";
import { messageOf } from "../../../base/errors.ts";
import type { ConfigID, SecretID } from "../../../base/ids.ts";
import { shortList } from "../../../base/text/short-list.ts";
import {
  isCurrent,
  oldVersionsIn,
  PAYLOAD_KINDS,
  payloadName,
  usersOf,
  versionsOf,
} from "../../../manager/store/queries/payload-versions.ts";
import type { Snapshot, Store, Transaction } from "../../../manager/store/store.ts";
import {
  type ContainerSpec,
  type Payload,
  type PayloadKind,
  type Service,
  type ServiceSpec,
} from "../../../shared/cluster/objects.ts";
import { stackOf } from "../../../shared/cluster/services/start-order.ts";
import { updateService } from "../services/service-writes.ts";

export interface UpdatedUsers {
  /** Names of services. */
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

/** Returns false if another request has made the update needless. */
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

/** No secret has the ID of a config, so both lists are searched. */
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
 * Warnings for an update that has left an old version. They name the services that keep one, except those of the same
 * stack, which the deploy updates too.
 */
export function leftBehindWarnings(snapshot: Snapshot, service: Service): readonly string[] {
  const { spec, previousSpec = spec } = service;
  const stack = stackOf(spec);
  if (stack === undefined) return [];
  return PAYLOAD_KINDS.flatMap((kind) => {
    const namesIn = ({ taskTemplate }: ServiceSpec) =>
      new Set(oldVersionsIn(snapshot, kind, taskTemplate.containerSpec).map(payloadName));
    return [...namesIn(previousSpec).difference(namesIn(spec))].flatMap((name) => {
      const others = outdatedUsers(snapshot, kind, name)
        .filter((other) => stackOf(other.spec) !== stack)
        .map((other) => other.spec.name);
      if (others.length === 0) return [];
      return `services outside the stack keep an old version of the ${kind} ${name}: ${shortList(others.sort())}. 'weft ${kind} set ${name} FILE' updates them`;
    });
  });
}

function outdatedUsers(snapshot: Snapshot, kind: PayloadKind, name: string): readonly Service[] {
  const old = versionsOf(snapshot, kind, name).filter((payload) => !isCurrent(payload));
  return usersOf(snapshot, kind, old);
}
