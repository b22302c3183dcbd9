/** The certificate of each host name that a route has: from a user's secret, or from the ACME issuer. Pure. */
import { onceForEach } from "../../../base/data/memo.ts";
import { textOfFile } from "../../../base/disk/user-files.ts";
import { canonicalAddress } from "../../../base/net/ip-address.ts";
import {
  isValidFor,
  type PemProblem,
  readServerCertificate,
  type ServerCertificate,
} from "../../../shared/certificates/server-certificate.ts";
import { httpRouteOf } from "../../../shared/cluster/http-labels.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import type { PayloadSpec, Secret, Service } from "../../../shared/cluster/objects.ts";
import { fullNames } from "../../../shared/cluster/start-order.ts";
import type { Change, Snapshot } from "../store.ts";
import { type HostRecord, hostRecordsIn, type Issued } from "./acme-records.ts";
import { isCurrent } from "./payload-versions.ts";

/** `indirect`: the secret has a driver or a template, so only a task gets its content. */
export type SecretProblem = PemProblem | "indirect";

export type HostState =
  | { readonly kind: "acme"; readonly record: HostRecord | undefined }
  /** The challenge HTTP-01 proves no wildcard, and issuers want a name. */
  | { readonly kind: "unorderable" }
  | { readonly kind: "secret"; readonly secret: string; readonly certificate: ServerCertificate }
  | { readonly kind: "other-names"; readonly secret: string; readonly found: ServerCertificate }
  | {
      readonly kind: "unusable";
      readonly secret: string;
      readonly problem: SecretProblem | "missing";
    };

/** The hosts of all routes with HTTPS, each with the service whose label decides. The same object until a service changes. */
export function securedHostsIn(snapshot: Snapshot): ReadonlyMap<string, Service> {
  return securedHostsOf(snapshot.list("service"));
}

export function hostStatesIn(snapshot: Snapshot): ReadonlyMap<string, HostState> {
  const hosts = [...securedHostsIn(snapshot)];
  return new Map(hosts.map(([host, service]) => [host, hostStateOf(snapshot, host, service)]));
}

/** `service`: from `securedHostsIn`. */
export function hostStateOf(snapshot: Snapshot, host: string, service: Service): HostState {
  const written = secretNameOf(service);
  if (written === undefined) {
    if (host.startsWith("*.") || canonicalAddress(host) !== undefined)
      return { kind: "unorderable" };
    return { kind: "acme", record: hostRecordsIn(snapshot).get(host) };
  }
  const stored = tlsSecretOf(snapshot, service);
  if (stored === undefined) return { kind: "unusable", secret: written, problem: "missing" };
  const secret = stored.spec.name;
  const found = certificateInSecret(stored.spec);
  if (typeof found === "string") return { kind: "unusable", secret, problem: found };
  return isValidFor(found, host)
    ? { kind: "secret", secret, certificate: found }
    : { kind: "other-names", secret, found };
}

/** The certificate that the nodes get. It may have expired. */
export function servedIn(state: HostState): Issued | ServerCertificate | undefined {
  if (state.kind === "acme") return state.record?.issued;
  return state.kind === "secret" ? state.certificate : undefined;
}

/** The current version of the secret that the service's label names. The stack's own secret comes first. */
export function tlsSecretOf(snapshot: Snapshot, service: Service): Secret | undefined {
  const name = secretNameOf(service);
  if (name === undefined) return undefined;
  const secrets = currentByName(snapshot.list("secret"));
  return fullNames(service.spec, name).flatMap((each) => secrets.get(each) ?? [])[0];
}

export function tlsUsersOf(snapshot: Snapshot, secretID: string): readonly Service[] {
  return snapshot
    .list("service")
    .filter(hasHosts)
    .filter((each) => tlsSecretOf(snapshot, each)?.id === secretID);
}

export const certificateInSecret = onceForEach(
  (spec: PayloadSpec): ServerCertificate | SecretProblem => {
    if (spec.driver !== undefined || spec.templating !== undefined) return "indirect";
    return readServerCertificate(textOfFile(Buffer.from(spec.data, "base64")));
  },
);

/** Whether a host may have another state after the change. */
export function concernsCertificates(change: Change): boolean {
  if (change.kind !== "service") return change.kind === "secret";
  if (change.action !== "update") return hasHosts(change.object);
  return change.old.spec !== change.object.spec && [change.old, change.object].some(hasHosts);
}

/** A damaged service may lack its spec or its labels. */
export function hasHosts({ spec }: Service): boolean {
  return LABELS.httpHost.isSet(spec?.labels);
}

function secretNameOf({ spec }: Service): string | undefined {
  const tls = httpRouteOf(spec)?.tls;
  return typeof tls === "object" ? tls.secret : undefined;
}

/** Services with different paths may share a host. A secret then comes before `auto`, and an older service before a newer one. */
const securedHostsOf = onceForEach((services: readonly Service[]) => {
  const rankOf = (service: Service) =>
    `${Number(secretNameOf(service) === undefined)} ${service.createdAt} ${service.id}`;
  const hosts = new Map<string, Service>();
  for (const service of services.filter(hasHosts)) {
    const route = httpRouteOf(service.spec);
    for (const host of route === undefined || route.tls === "off" ? [] : route.hosts) {
      const other = hosts.get(host);
      if (other === undefined || rankOf(service) < rankOf(other)) hosts.set(host, service);
    }
  }
  return hosts;
});

const currentByName = onceForEach(
  (secrets: readonly Secret[]) =>
    new Map(secrets.filter(isCurrent).map((secret) => [secret.spec.name.toLowerCase(), secret])),
);
