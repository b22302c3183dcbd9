/** Chooses the certificate that the nodes serve for each name. A name never changes to a worse one. Pure. */
import { wildcardOver } from "../../../shared/certificates/server-certificate.ts";
import {
  acmeAccountIn,
  hostRecordsIn,
  type Issued,
  type KeptCertificate,
  keptCertificatesIn,
} from "../records/acme-records.ts";
import type { Snapshot } from "../store.ts";
import { hostStateOf, securedHostsIn } from "./route-certificates.ts";

/** `owner`: the name itself, or the wildcard over it. */
export type Candidate = { readonly owner: string } & (
  | (Omit<KeptCertificate, "hosts"> & { readonly kind: "secret" })
  | (Issued & { readonly kind: "issued" })
);

/** The first of the best candidates. It may have expired. */
export function chooseCertificate(
  snapshot: Snapshot,
  host: string,
  nowMs: number,
): Candidate | undefined {
  const borrowed = candidatesOf(snapshot, wildcardOver(host)).filter((each) =>
    isInDate(each, nowMs),
  );
  const all = [...candidatesOf(snapshot, host), ...borrowed];
  return all.sort((a, b) => gradeOf(b, nowMs) - gradeOf(a, nowMs))[0];
}

function gradeOf(candidate: Candidate | undefined, nowMs: number): number {
  if (!isInDate(candidate, nowMs)) return 0;
  return candidate?.kind === "secret" && candidate.lacksIssuer ? 1 : 2;
}

/** The label's source comes first, and then the earlier sources. */
function candidatesOf(snapshot: Snapshot, owner: string): readonly Candidate[] {
  const label = securedHostsIn(snapshot).get(owner);
  const state = label && hostStateOf(snapshot, owner, label);
  const named =
    state?.kind === "secret" ? { ...state.certificate, secret: state.secret } : undefined;
  const own = [named, keptCertificatesIn(snapshot).get(owner)].flatMap((each): Candidate[] =>
    each === undefined ? [] : [{ ...each, kind: "secret", owner }],
  );
  const ordered = state?.kind === "acme" ? state.ordered : undefined;
  const issued = [...new Set([ordered ?? owner, owner])].flatMap((name) => {
    const found = hostRecordsIn(snapshot).get(name)?.issued;
    return found === undefined ? [] : ({ ...found, kind: "issued", owner: name } as const);
  });
  const { current = [], earlier = [] } = Object.groupBy(issued, (each) =>
    each.owner === ordered && each.directory === acmeAccountIn(snapshot)?.directory
      ? "current"
      : "earlier",
  );
  return [...current, ...own, ...earlier];
}

/** An issuer's new certificate counts even if the leader's clock is behind. */
export function isInDate(candidate: Candidate | undefined, nowMs: number): boolean {
  if (candidate === undefined || candidate.notAfterMs <= nowMs) return false;
  return candidate.kind === "issued" || candidate.notBeforeMs <= nowMs;
}

/** By host. If a wildcard has replaced names in a label, they keep their certificates until it has an equal one. */
export function servedCertificates(
  snapshot: Snapshot,
  nowMs: number,
): ReadonlyMap<string, Candidate> {
  const routed = securedHostsIn(snapshot);
  const served = new Map<string, Candidate>();
  const add = (host: string, gradeToBeat = -1) => {
    const chosen = chooseCertificate(snapshot, host, nowMs);
    if (chosen !== undefined && gradeOf(chosen, nowMs) > gradeToBeat) served.set(host, chosen);
  };
  for (const host of routed.keys()) add(host);
  for (const host of [...hostRecordsIn(snapshot).keys(), ...keptCertificatesIn(snapshot).keys()]) {
    const wildcard = wildcardOver(host);
    if (routed.has(wildcard)) add(host, gradeOf(served.get(wildcard), nowMs));
  }
  return served;
}

/** The served certificates that come from secrets. */
export function certificatesToKeep(snapshot: Snapshot, nowMs: number): readonly KeptCertificate[] {
  const own = [...servedCertificates(snapshot, nowMs).values()]
    .filter((each) => each.kind === "secret")
    .filter((each) => isInDate(each, nowMs));
  return [...Map.groupBy(own, ({ id }) => id).values()].flatMap((uses) =>
    uses.slice(0, 1).map(({ id, pem, secret, notBeforeMs, notAfterMs, lacksIssuer }) => {
      const hosts = [...new Set(uses.map(({ owner }) => owner))].sort();
      return { id, pem, secret, notBeforeMs, notAfterMs, lacksIssuer, hosts };
    }),
  );
}

/** The times at which a choice may change by itself. */
export function choiceTimes(snapshot: Snapshot): readonly number[] {
  return [...securedHostsIn(snapshot).keys()]
    .flatMap((host) => candidatesOf(snapshot, host))
    .flatMap(({ notBeforeMs, notAfterMs }) => [notBeforeMs, notAfterMs]);
}
