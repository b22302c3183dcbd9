/** The source that the labels name for each host's certificate: a user's secret, or the ACME issuer. Pure. */
import { onceForEach } from "../../../base/data/memo.ts";
import { canonicalAddress } from "../../../base/net/ip-address.ts";
import { decodeAscii } from "../../../base/text/encoding.ts";
import {
  isValidFor,
  type PemProblem,
  readServerCertificate,
  type ServerCertificate,
  wildcardOver,
} from "../../../shared/certificates/server-certificate.ts";
import type { PayloadSpec, Secret, Service } from "../../../shared/cluster/objects.ts";
import { hasRouteLabels, httpRoutesOf } from "../../../shared/cluster/routes/http-labels.ts";
import { fullNames } from "../../../shared/cluster/services/start-order.ts";
import {
  type DNSZone,
  dnsZonesIn,
  type HostRecord,
  hostRecordsIn,
} from "../records/acme-records.ts";
import type { Change, Snapshot } from "../store.ts";
import { isCurrent } from "./payload-versions.ts";

/** `indirect`: the secret has a driver or a template, so only a task gets its content. */
export type SecretProblem = PemProblem | "indirect";

export type HostState =
  | {
      readonly kind: "acme";
      /** The name that is ordered: the host itself, or its zone's wildcard. */
      readonly ordered: string;
      readonly record: HostRecord | undefined;
      readonly zone: DNSZone | undefined;
    }
  /** An IP address, or a wildcard outside the zones of DNS-01. */
  | { readonly kind: "unorderable" }
  | { readonly kind: "secret"; readonly secret: string; readonly certificate: ServerCertificate }
  | { readonly kind: "other-names"; readonly secret: string; readonly found: ServerCertificate }
  | {
      readonly kind: "unusable";
      readonly secret: string;
      readonly problem: SecretProblem | "missing";
    };

export interface TLSLabel {
  readonly service: Service;
  /** As the label has it. Undefined for `auto`. */
  readonly secret: string | undefined;
}

/** The hosts of all routes with HTTPS, each with the label that decides. The same object until a service changes. */
export function securedHostsIn(snapshot: Snapshot): ReadonlyMap<string, TLSLabel> {
  return securedHostsOf(snapshot.list("service"));
}

/** Includes the zones' wildcards, which need no route. */
export function hostStatesIn(snapshot: Snapshot): ReadonlyMap<string, HostState> {
  const states = new Map<string, HostState>();
  for (const { name, hasWildcard } of dnsZonesIn(snapshot))
    if (hasWildcard) states.set(`*.${name}`, automaticState(snapshot, `*.${name}`));
  for (const [host, label] of securedHostsIn(snapshot))
    states.set(host, hostStateOf(snapshot, host, label));
  return states;
}

/** `label`: from `securedHostsIn`. */
export function hostStateOf(snapshot: Snapshot, host: string, label: TLSLabel): HostState {
  const written = label.secret;
  if (written === undefined) return automaticState(snapshot, host);
  const stored = tlsSecretOf(snapshot, label);
  if (stored === undefined) return { kind: "unusable", secret: written, problem: "missing" };
  const secret = stored.spec.name;
  const found = certificateInSecret(stored.spec);
  if (typeof found === "string") return { kind: "unusable", secret, problem: found };
  return isValidFor(found, host)
    ? { kind: "secret", secret, certificate: found }
    : { kind: "other-names", secret, found };
}

function automaticState(snapshot: Snapshot, host: string): HostState {
  const zone = zoneOf(snapshot, host);
  if ((host.startsWith("*.") && zone === undefined) || canonicalAddress(host) !== undefined)
    return { kind: "unorderable" };
  const wildcard = wildcardOver(host);
  const ordered = zone?.hasWildcard && wildcard === `*.${zone.name}` ? wildcard : host;
  return { kind: "acme", ordered, record: hostRecordsIn(snapshot).get(ordered), zone };
}

/** The innermost one. */
function zoneOf(snapshot: Snapshot, host: string): DNSZone | undefined {
  return dnsZonesIn(snapshot)
    .filter(({ name }) => `.${host}`.endsWith(`.${name}`))
    .sort((a, b) => b.name.length - a.name.length)[0];
}

export function currentSecret(snapshot: Snapshot, name: string): Secret | undefined {
  return currentByName(snapshot.list("secret")).get(name.toLowerCase());
}

/** The current version of the secret that the service's label names. The stack's own secret comes first. */
export function tlsSecretOf(
  snapshot: Snapshot,
  { service, secret: name }: TLSLabel,
): Secret | undefined {
  if (name === undefined) return undefined;
  const secrets = currentByName(snapshot.list("secret"));
  return fullNames(service.spec, name).flatMap((each) => secrets.get(each) ?? [])[0];
}

export function tlsUsersOf(snapshot: Snapshot, secretID: string): readonly Service[] {
  return snapshot
    .list("service")
    .filter((each) =>
      labelsOf(each).some((label) => tlsSecretOf(snapshot, label)?.id === secretID),
    );
}

export const certificateInSecret = onceForEach(
  (spec: PayloadSpec): ServerCertificate | SecretProblem => {
    if (spec.driver !== undefined || spec.templating !== undefined) return "indirect";
    return readServerCertificate(decodeAscii(Buffer.from(spec.data, "base64")));
  },
);

/** Whether a host may have another state after the change. */
export function concernsCertificates(change: Change): boolean {
  if (change.kind !== "service") return change.kind === "secret";
  if (change.action !== "update") return hasHosts(change.object);
  return change.old.spec !== change.object.spec && [change.old, change.object].some(hasHosts);
}

export function hasHosts({ spec }: Service): boolean {
  return hasRouteLabels(spec);
}

function labelsOf(service: Service): readonly (TLSLabel & { readonly hosts: readonly string[] })[] {
  return (hasHosts(service) ? httpRoutesOf(service.spec) : []).flatMap(({ hosts, tls }) =>
    tls === "off" ? [] : { service, hosts, secret: tls === "auto" ? undefined : tls.secret },
  );
}

/** Services with different paths may share a host. A secret then comes before `auto`, and an older service before a newer one. */
const securedHostsOf = onceForEach((services: readonly Service[]) => {
  const rankOf = ({ service, secret }: TLSLabel) =>
    `${Number(secret === undefined)} ${service.createdAt} ${service.id}`;
  const hosts = new Map<string, TLSLabel>();
  for (const label of services.flatMap(labelsOf)) {
    for (const host of label.hosts) {
      const other = hosts.get(host);
      if (other === undefined || rankOf(label) < rankOf(other)) hosts.set(host, label);
    }
  }
  return hosts;
});

const currentByName = onceForEach(
  (secrets: readonly Secret[]) =>
    new Map(secrets.filter(isCurrent).map((secret) => [secret.spec.name.toLowerCase(), secret])),
);
