/** Host names that lack a valid certificate, or soon will. */

import { defined } from "../../../base/data/defined.ts";
import { onceForEach } from "../../../base/data/memo.ts";
import { plainLine } from "../../../base/text/plain-text.ts";
import { commandLine } from "../../../base/text/shell-command.ts";
import { namesIn } from "../../../shared/certificates/server-certificate.ts";
import { LABELS } from "../../../shared/cluster/labels/label-table.ts";
import type { Service } from "../../../shared/cluster/objects.ts";
import { httpRoutesOf } from "../../../shared/cluster/routes/http-labels.ts";
import {
  type Candidate,
  chooseCertificate,
  isInDate,
} from "../../store/queries/certificate-choice.ts";
import { orderConditions } from "../../store/queries/order-conditions.ts";
import {
  type HostState,
  hasHosts,
  hostStateOf,
  type SecretProblem,
  securedHostsIn,
} from "../../store/queries/route-certificates.ts";
import { acmeAccountIn, type Failure } from "../../store/records/acme-records.ts";
import type { Snapshot } from "../../store/store.ts";
import { type Cause, cause } from "../cause.ts";
import type { Subject } from "../subject.ts";
import { someOf } from "../words.ts";

/** A user's certificate gets a warning in the last sixth of its life, but not earlier than this. */
const WARNING_MS_MAX = 14 * 24 * 3_600_000;
/** The issuer's text names the host, so each host may have a cause of its own. Further ones are left to `weft acme status`. */
const CAUSES_MAX = 5;
/** A change of the leader interrupts an order too. So many attempts without a result are a problem. */
const INTERRUPTIONS_MIN = 3;
const NAME_LENGTH_MAX = 253;

/** The problem of one host. Its sentence is "NAME: STATE, because REASON". */
export interface CertificateProblem extends Pick<Cause, "severity" | "fix" | "harm" | "isLasting"> {
  readonly state: string;
  readonly reason: string;
}

const NONE = "no certificate";
const EXPIRED = "the certificate has expired";
const ENABLE = "Run 'weft acme enable --email ADDRESS --agree'";
const RETRY = "Weft tries again by itself, and at once after 'weft acme retry'.";
const REPLACE = "Then run 'weft secret set', or deploy the stack again.";

const SECRET_PROBLEMS: Readonly<Record<SecretProblem, readonly [reason: string, fix: string]>> = {
  "not-pem": [
    "is not in the PEM format",
    "Convert it, as with 'openssl pkcs12 -nodes -in FILE' for a .pfx or .p12 file.",
  ],
  damaged: ["has a certificate or key that cannot be read", "Copy the files again, whole."],
  "no-certificate": ["has no certificate", "Join the files: 'cat fullchain.pem privkey.pem'."],
  "no-key": ["has no private key", "Join the files: 'cat fullchain.pem privkey.pem'."],
  passphrase: ["has a key with a passphrase", "Remove the passphrase: 'openssl pkey -in KEY'."],
  "other-key": [
    "has a key that belongs to none of its certificates",
    "Use the key with which the certificate was requested.",
  ],
  "weak-key": ["has an RSA key of less than 2048 bits", "Get a certificate with a longer key."],
  "weak-signature": [
    "has a certificate that is signed with SHA-1 or MD5",
    "Get a certificate that is signed with SHA-256.",
  ],
  indirect: ["has a driver or a template", "Put the certificate and its key into a plain secret."],
};

const FAILURES: Readonly<Record<Failure["kind"], readonly [reason: string, fix: string]>> = {
  challenge: [
    "the issuer's challenge failed",
    `All DNS records of the name (A and AAAA) must lead to this cluster, and port 80 must be open to the issuer. ${RETRY}`,
  ],
  unreachable: [
    "the issuer is not available",
    `The leading manager must reach the issuer over HTTPS. ${RETRY}`,
  ],
  slow: ["the issuer is slow", "Weft continues the order later."],
  limit: ["the issuer's rate limit is reached", "Weft tries again when the issuer allows it."],
  refused: [
    "the issuer refused the order",
    `Correct the name, or name a secret with your own certificate in ${LABELS.httpTLS.name}. ${RETRY}`,
  ],
};

const DNS_FAILURE = [
  "the challenge DNS-01 failed",
  `'lego dnshelp -c PROVIDER' lists the variables for the zone's secret. ${RETRY}`,
] as const;

export function certificateCauses({ snapshot, service, nowMs }: Subject): readonly Cause[] {
  const routes = httpRoutesOf(service.spec).filter(({ tls }) => tls !== "off");
  const found = [...new Set(routes.flatMap(({ hosts }) => hosts))].flatMap((host) => {
    const label = securedHostsIn(snapshot).get(host);
    if (label === undefined) return [];
    const state = hostStateOf(snapshot, host, label);
    const problem = certificateProblem(snapshot, host, state, nowMs);
    return problem === undefined ? [] : [{ host, ...problem }];
  });
  found.sort((a, b) => Number(b.severity === "failing") - Number(a.severity === "failing"));
  const groups = [...Map.groupBy(found, problemText)].slice(0, CAUSES_MAX);
  return groups.flatMap(([text, group]) => {
    const problem = `${someOf(group.map(({ host }) => host))}: ${text}`;
    return group
      .slice(0, 1)
      .map(({ severity, fix, harm, isLasting }) =>
        cause({ kind: "certificate", severity, problem, fix, ...defined({ harm, isLasting }) }),
      );
  });
}

export function problemText({ state, reason }: CertificateProblem): string {
  return `${state}, because ${reason}`;
}

/** Why a secret cannot serve as a certificate, and the fix. */
export function secretProblemText(secret: string, problem: SecretProblem) {
  const [reason, fix] = SECRET_PROBLEMS[problem];
  return { reason: `the secret ${secret} ${reason}`, fix };
}

export function certificateProblem(
  snapshot: Snapshot,
  host: string,
  state: HostState,
  nowMs: number,
): CertificateProblem | undefined {
  const found = sourceProblem(snapshot, state, nowMs);
  // Only an issuer brings a certificate without a user.
  const isOrdered = state.kind === "acme" && acmeAccountIn(snapshot) !== undefined;
  const problem = found && !isOrdered ? { ...found, isLasting: true as const } : found;
  const served = chooseCertificate(snapshot, host, nowMs);
  const [keeper] = served === undefined ? defaultsAmong(snapshot.list("service")) : [];
  if (problem !== undefined && keeper !== undefined)
    return {
      ...problem,
      fix: `${problem.fix} Until then, service ${keeper.spec.name} gets the requests.`,
    };
  const named =
    state.kind === "acme"
      ? state.record?.issued
      : state.kind === "secret"
        ? state.certificate
        : undefined;
  if (served === undefined || served.id === named?.id || !isInDate(served, nowMs)) return problem;
  return {
    ...(problem ?? pendingOrder(snapshot)),
    severity: "warning",
    state: `clients get ${substituteText(host, served)}`,
  };
}

const defaultsAmong = onceForEach((services: readonly Service[]) =>
  services
    .filter(hasHosts)
    .filter(({ spec }) => httpRoutesOf(spec).some(({ isDefault }) => isDefault)),
);

function substituteText(host: string, served: Candidate): string {
  if (served.owner !== host) return `the certificate of ${served.owner}`;
  return `the earlier certificate from ${served.kind === "secret" ? `the secret ${served.secret}` : "the issuer"}`;
}

/** The problem of the source that the label names. */
function sourceProblem(
  snapshot: Snapshot,
  host: HostState,
  nowMs: number,
): CertificateProblem | undefined {
  const missing = { severity: "failing", state: NONE } as const;
  switch (host.kind) {
    case "acme":
      return orderProblem(snapshot, host, nowMs) ?? revocationProblem(host);
    case "unorderable":
      return {
        ...missing,
        reason: "Weft orders none for an IP address, or for a wildcard without DNS-01",
        fix: `Name a secret with your own certificate in ${LABELS.httpTLS.name}. For a wildcard, 'weft acme dns' is the other way.`,
      };
    case "other-names": {
      const names = namesIn(host.found).map((name) => plainLine(name, NAME_LENGTH_MAX));
      return {
        ...missing,
        reason: `the secret ${host.secret} is for ${someOf(names) || "no host name"}`,
        fix: `Correct the name, or get a certificate that includes it. ${REPLACE}`,
      };
    }
    case "unusable": {
      if (host.problem === "missing") {
        return {
          ...missing,
          reason: `the secret ${host.secret} does not exist`,
          fix: `Create it: '${commandLine("cat", "fullchain.pem", "privkey.pem")} | ${commandLine("weft", "secret", "set", host.secret, "-")}'.`,
        };
      }
      const { reason, fix } = secretProblemText(host.secret, host.problem);
      return { ...missing, reason, fix: `${fix} ${REPLACE}` };
    }
    case "secret":
      return ageProblem(host, nowMs) ?? chainProblem(host);
  }
}

function ageProblem(
  { secret, certificate: { notBeforeMs, notAfterMs } }: HostState & { readonly kind: "secret" },
  nowMs: number,
): CertificateProblem | undefined {
  if (nowMs < notBeforeMs) {
    return {
      severity: "failing",
      state: "the certificate is not valid yet",
      reason: `the one in the secret ${secret} starts in the future`,
      fix: "Check the managers' clocks, or use the earlier certificate until then.",
    };
  }
  const leftMs = notAfterMs - nowMs;
  if (leftMs > Math.min(WARNING_MS_MAX, (notAfterMs - notBeforeMs) / 6)) return undefined;
  return {
    severity: leftMs > 0 ? "warning" : "failing",
    state: leftMs > 0 ? "the certificate expires soon" : EXPIRED,
    reason: `the one in the secret ${secret} is valid until ${new Date(notAfterMs).toISOString().slice(0, 10)}`,
    fix: `Get a new certificate. ${REPLACE}`,
  };
}

function chainProblem({
  secret,
  certificate,
}: HostState & { readonly kind: "secret" }): CertificateProblem | undefined {
  if (!certificate.lacksIssuer) return undefined;
  return {
    severity: "warning",
    state: "clients may refuse the certificate",
    reason: `the secret ${secret} lacks the intermediate certificate`,
    fix: `Use fullchain.pem instead of cert.pem. If a root has signed the certificate, add that root. ${REPLACE}`,
  };
}

function orderProblem(
  snapshot: Snapshot,
  { record, zone }: HostState & { readonly kind: "acme" },
  nowMs: number,
): CertificateProblem | undefined {
  const { issued, attempt } = record ?? {};
  const account = acmeAccountIn(snapshot);
  const isValid = issued !== undefined && nowMs < issued.notAfterMs;
  const isFresh = isValid && nowMs < issued.renewAtMs;
  if (isFresh && (account === undefined || account.directory === issued.directory))
    return undefined;
  const state = isValid ? "the certificate is not renewed" : issued === undefined ? NONE : EXPIRED;
  const severity = isValid ? "warning" : "failing";
  if (account === undefined)
    return {
      severity: state === EXPIRED ? "failing" : "warning",
      state,
      // A name that has never had a certificate answers in plain HTTP, as before a cluster's first `weft acme enable`.
      ...(state === NONE && { harm: "none" }),
      ...pendingOrder(snapshot),
    };
  const { obstacle } = orderConditions(snapshot, zone);
  if (obstacle !== undefined) {
    const fix =
      zone === undefined ? "the proxy has the port" : "'weft secret set' has corrected it";
    return { severity, state, reason: obstacle, fix: `The order begins when ${fix}.` };
  }
  if (attempt?.failure !== undefined) {
    const { kind, detail } = attempt.failure;
    const [reason, fix] = zone !== undefined && kind === "challenge" ? DNS_FAILURE : FAILURES[kind];
    return { severity, state, reason: `${reason}: ${detail}`, fix };
  }
  if ((attempt?.count ?? 0) >= INTERRUPTIONS_MIN) {
    const fix = `The leading manager's log has the error. ${RETRY}`;
    return { severity, state, reason: "its orders are interrupted", fix };
  }
  return isValid ? undefined : { severity: "warning", state, ...pendingOrder(snapshot) };
}

function pendingOrder(snapshot: Snapshot): Pick<CertificateProblem, "reason" | "fix"> {
  if (acmeAccountIn(snapshot) === undefined) {
    return {
      reason: "ACME is not enabled",
      fix: `${ENABLE}, or set ${LABELS.httpTLS.name} to off or to a secret with your own certificate.`,
    };
  }
  return {
    reason: "its order is not complete",
    fix: "An order takes seconds, or minutes with DNS-01. 'weft acme status' shows all names.",
  };
}

function revocationProblem({
  record,
}: HostState & { readonly kind: "acme" }): CertificateProblem | undefined {
  const [detail] = record?.revocations?.flatMap(({ failure }) => failure?.detail ?? []) ?? [];
  if (detail === undefined) return undefined;
  const state = "the replaced certificate is not revoked";
  return { severity: "warning", state, reason: `the request failed: ${detail}`, fix: RETRY };
}
