/** The users of the routes with `weft.http.auth`. Pure. */

import { onceForEach } from "../../../base/data/memo.ts";
import { decodeAscii } from "../../../base/text/encoding.ts";
import { command } from "../../../base/text/shell-command.ts";
import type { PayloadSpec, Secret, Service, ServiceSpec } from "../../../shared/cluster/objects.ts";
import {
  readHtpasswd,
  type User,
  type UserLists,
  userListKey,
} from "../../../shared/cluster/routes/htpasswd.ts";
import {
  type HttpRoute,
  hasRouteLabels,
  httpRoutesOf,
} from "../../../shared/cluster/routes/http-labels.ts";
import { fullNames } from "../../../shared/cluster/services/start-order.ts";
import type { Snapshot } from "../store.ts";
import { currentSecret } from "./route-certificates.ts";

export interface AuthSecret {
  readonly route: HttpRoute;
  /** As the label has it. */
  readonly written: string;
  readonly name: string;
  readonly secret: Secret | undefined;
  /** A text is the secret's problem. */
  readonly users: readonly User[] | string;
}

/** The stack's own secret comes before another one of that name. */
export function authSecretsOf(snapshot: Snapshot, spec: ServiceSpec): readonly AuthSecret[] {
  return (hasRouteLabels(spec) ? httpRoutesOf(spec) : []).flatMap((route) => {
    const written = route.options?.auth;
    if (written === undefined) return [];
    const [secret] = fullNames(spec, written).flatMap(
      (each) => currentSecret(snapshot, each) ?? [],
    );
    const users = secret === undefined ? "does not exist" : usersInSecret(secret.spec);
    return { route, written, name: secret?.spec.name ?? written, secret, users };
  });
}

export const usersInSecret = onceForEach((spec: PayloadSpec): readonly User[] | string => {
  if (spec.driver !== undefined || spec.templating !== undefined)
    return "has a driver or a template";
  return readHtpasswd(decodeAscii(Buffer.from(spec.data, "base64")));
});

export function htpasswdFix(secret: string): string {
  return `Each line of its file must be an output of 'htpasswd -nB USER'. Then run ${command("weft", "secret", "set", secret, "FILE")}.`;
}

export function servicesProtectedBy(snapshot: Snapshot, secretID: string): readonly Service[] {
  return snapshot
    .list("service")
    .filter(({ spec }) =>
      authSecretsOf(snapshot, spec).some(({ secret }) => secret?.id === secretID),
    );
}

const NOBODY: readonly User[] = [];

/** An unchanged list keeps its identity. */
export function userListsIn(snapshot: Snapshot): UserLists {
  const lists = new Map<string, readonly User[]>();
  for (const { id, spec } of snapshot.list("service")) {
    for (const { written, users } of authSecretsOf(snapshot, spec)) {
      lists.set(userListKey(id, written), typeof users === "string" ? NOBODY : users);
    }
  }
  return lists;
}
