/** `GET /weft/acme`: the account, the zones, and the certificates of all host names. */
import { defined, present } from "../../../../base/data/defined.ts";
import { dueAt, pausedUntil } from "../../../../manager/acme/schedule.ts";
import {
  certificateProblem,
  problemText,
} from "../../../../manager/causes/routes/certificate-causes.ts";
import { chooseCertificate } from "../../../../manager/store/queries/certificate-choice.ts";
import { orderConditions } from "../../../../manager/store/queries/order-conditions.ts";
import {
  type HostState,
  hostStatesIn,
  securedHostsIn,
} from "../../../../manager/store/queries/route-certificates.ts";
import {
  acmeAccountIn,
  dnsZonesIn,
  hostRecordsIn,
} from "../../../../manager/store/records/acme-records.ts";
import type { Snapshot } from "../../../../manager/store/store.ts";
import type { Answer, ApiCall } from "../../request/call.ts";
import { requireManager } from "../../request/manager.ts";
import type { AcmeAnswer, CertificateAnswer } from "./acme-answer.ts";

export function getAcme(call: ApiCall): Answer {
  const snapshot = requireManager(call.context).store.view();
  const nowMs = call.context.clock.now();
  const account = acmeAccountIn(snapshot);
  const pausedMs =
    account === undefined ? 0 : pausedUntil(hostRecordsIn(snapshot).values(), account);
  const hosts = [...hostStatesIn(snapshot)].sort(([a], [b]) => (a < b ? -1 : 1));
  const certificates = hosts.map(([host, state]): CertificateAnswer => {
    const problem = certificateProblem(snapshot, host, state, nowMs);
    return defined({
      Host: host,
      Service: securedHostsIn(snapshot).get(host)?.service.spec.name ?? "",
      Wildcard: state.kind === "acme" && state.ordered !== host ? state.ordered : undefined,
      Secret: "secret" in state ? state.secret : undefined,
      ExpiresAt: timeOf(chooseCertificate(snapshot, host, nowMs)?.notAfterMs),
      ...orderOf(snapshot, state, Math.max(nowMs, pausedMs)),
      Problem: problem && problemText(problem),
      Fix: problem?.fix,
    });
  });
  const zones = dnsZonesIn(snapshot).map(({ name, provider, secret, hasWildcard }) => ({
    Zone: name,
    Provider: provider,
    Secret: secret,
    ...present({ Wildcard: hasWildcard }),
  }));
  const body: AcmeAnswer = {
    ...present({
      Account: account && { Email: account.email, Directory: account.directory },
      Zones: zones,
    }),
    Certificates: certificates,
  };
  return { status: 200, body };
}

function orderOf(
  snapshot: Snapshot,
  state: HostState,
  earliestMs: number,
): Pick<CertificateAnswer, "NextOrderAt" | "Renewal"> {
  if (state.kind !== "acme") return {};
  const account = acmeAccountIn(snapshot);
  const { issued, attempt, revocations = [] } = state.record ?? {};
  const { obstacle, suspects } = orderConditions(snapshot, state.zone);
  const canOrder = account !== undefined && obstacle === undefined;
  const dueMs = canOrder ? Math.max(earliestMs, dueAt(state.record, account, suspects)) : undefined;
  const next = defined({ NextOrderAt: timeOf(dueMs) });
  if (issued?.request === undefined && revocations.length === 0) return next;
  const step = issued?.request === undefined ? revocations.at(-1) : attempt;
  return { ...next, Renewal: canOrder && step?.failure === undefined ? "running" : "failed" };
}

function timeOf(ms: number | undefined): string | undefined {
  return ms === undefined ? undefined : new Date(ms).toISOString();
}
