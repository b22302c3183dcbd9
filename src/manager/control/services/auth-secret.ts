/** Refuses the changes that would lock all users out of a route. Pure. */
import { InvalidParameterError } from "../../../base/errors.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import type {
  Payload,
  PayloadSpec,
  Service,
  ServiceSpec,
} from "../../../shared/cluster/objects.ts";
import { httpRoutesOf, keyIn } from "../../../shared/cluster/routes/http-labels.ts";
import {
  authSecretsOf,
  htpasswdFix,
  servicesProtectedBy,
  usersInSecret,
} from "../../store/queries/route-users.ts";
import type { Snapshot } from "../../store/store.ts";

export function checkAuthSecrets(
  snapshot: Snapshot,
  spec: ServiceSpec,
  stored: Service | undefined,
): void {
  const had = (stored ? httpRoutesOf(stored.spec) : []).map(({ options }) => options?.auth);
  for (const { route, written, name, users } of authSecretsOf(snapshot, spec)) {
    if (typeof users !== "string" || had.includes(written)) continue;
    throw new InvalidParameterError(
      `label ${keyIn(route, LABELS.httpAuth)}: the secret ${name} ${users}. ${htpasswdFix(name)}`,
    );
  }
}

export function checkUsersStay(snapshot: Snapshot, stored: Payload, spec: PayloadSpec): void {
  const [service] = servicesProtectedBy(snapshot, stored.id);
  const users = service && usersInSecret(spec);
  if (typeof users !== "string") return;
  throw new InvalidParameterError(
    `service ${service?.spec.name} keeps its users, because the new content of the secret ${spec.name} ${users}. ${htpasswdFix(spec.name)}`,
  );
}
