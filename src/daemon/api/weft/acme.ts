/** `/weft/acme`: the cluster's account with an ACME issuer, and the certificates of all host names. */
import { X509Certificate } from "node:crypto";
import { defined } from "../../../base/data/defined.ts";
import { ConflictError, InvalidParameterError } from "../../../base/errors.ts";
import { newID } from "../../../base/ids.ts";
import { plainLine } from "../../../base/text/plain-text.ts";
import { type AccountSettings, accountWith } from "../../../manager/acme/account.ts";
import { IssuerError } from "../../../manager/acme/issuer.ts";
import { openIssuer } from "../../../manager/acme/open-issuer.ts";
import { dueAt, pausedUntil } from "../../../manager/acme/schedule.ts";
import { certificateProblem, problemText } from "../../../manager/causes/certificate-causes.ts";
import {
  acmeAccountIn,
  deleteAcmeAccount,
  hostRecordsIn,
  putAcmeAccount,
} from "../../../manager/store/queries/acme-records.ts";
import {
  hostStateOf,
  securedHostsIn,
  servedIn,
} from "../../../manager/store/queries/route-certificates.ts";
import { certificatesIn } from "../../../shared/certificates/pem.ts";
import {
  flag,
  required,
  structOf,
  text,
  unlessEmpty,
} from "../../../shared/cluster/objects/schema.ts";
import { type Answer, type ApiCall, readRequest } from "../request/call.ts";
import { requireLeader, requireManager } from "../request/manager.ts";
import type { AcmeAnswer, AcmeEnabledAnswer, CertificateAnswer } from "./acme-answer.ts";

/** Without the characters that would change the meaning of a `mailto:` URL. */
const EMAIL = /^[\w.!$'*+=^`{|}~-]{1,64}@[a-z\d.-]{1,253}$/i;
const TEXT_LENGTH_MAX = 2_000;
/** It holds all public roots. */
const ROOTS_LENGTH_MAX = 300_000;

interface EnableRequest {
  readonly email: string;
  readonly directory: string;
  readonly roots?: string;
  readonly agree: boolean;
}

const enableRequest = structOf<EnableRequest>("weft.AcmeEnableRequest", {
  email: required("Email", text, ""),
  directory: required("Directory", text, ""),
  roots: unlessEmpty("Roots", text),
  agree: required("Agree", flag, false),
});

export function getAcme(call: ApiCall): Answer {
  const snapshot = requireManager(call.context).store.view();
  const nowMs = call.context.clock.now();
  const account = acmeAccountIn(snapshot);
  const earliestMs = account && pausedUntil(hostRecordsIn(snapshot).values(), account);
  const hosts = [...securedHostsIn(snapshot)].sort(([a], [b]) => (a < b ? -1 : 1));
  const certificates = hosts.map(([host, service]): CertificateAnswer => {
    const state = hostStateOf(snapshot, host, service);
    const problem = certificateProblem(state, { nowMs, isEnabled: account !== undefined });
    const dueMs = account && state.kind === "acme" ? dueAt(state.record, account) : undefined;
    return defined({
      Host: host,
      Service: service.spec.name,
      Secret: "secret" in state ? state.secret : undefined,
      ExpiresAt: timeOf(servedIn(state)?.notAfterMs),
      NextOrderAt:
        dueMs === undefined ? undefined : timeOf(Math.max(nowMs, dueMs, earliestMs ?? 0)),
      Problem: problem && problemText(problem),
      Fix: problem?.fix,
    });
  });
  const body: AcmeAnswer = defined({
    Account: account && { Email: account.email, Directory: account.directory },
    Certificates: certificates,
  });
  return { status: 200, body };
}

/** Registers with the issuer first, so a wrong setting is refused and changes nothing. */
export async function postAcmeEnable(call: ApiCall): Promise<Answer> {
  const settings = settingsOf(await readRequest(call, enableRequest));
  const { store } = requireLeader(call.context);
  const account = accountWith(settings, acmeAccountIn(store.view()));
  try {
    const terms = await (await openIssuer(account)).register(call.signal);
    await store.update((tx) => putAcmeAccount(tx, account));
    const body: AcmeEnabledAnswer = defined({ Terms: terms && plainLine(terms, TEXT_LENGTH_MAX) });
    return { status: 200, body };
  } catch (error) {
    if (!(error instanceof IssuerError)) throw error;
    const message = `no account was made at ${account.directory}: ${error.message}`;
    throw new InvalidParameterError(message);
  }
}

export async function postAcmeDisable(call: ApiCall): Promise<Answer> {
  await requireManager(call.context).store.update(deleteAcmeAccount);
  return { status: 200, body: {} };
}

export async function postAcmeRetry(call: ApiCall): Promise<Answer> {
  await requireManager(call.context).store.update((tx) => {
    const account = acmeAccountIn(tx);
    if (account === undefined)
      throw new ConflictError("ACME is not enabled: run 'weft acme enable' first");
    putAcmeAccount(tx, { ...account, round: newID() });
  });
  return { status: 200, body: {} };
}

function settingsOf({ email, directory, roots, agree }: EnableRequest): AccountSettings {
  if (!agree) throw new InvalidParameterError("the issuer's terms of service need your agreement");
  if (!EMAIL.test(email.trim()))
    throw new InvalidParameterError("expected one email address, such as me@example.com");
  const url = directory.length > TEXT_LENGTH_MAX ? null : URL.parse(directory);
  if (url?.protocol !== "https:" || url.username !== "" || url.password !== "") {
    throw new InvalidParameterError(
      "expected the directory's URL with HTTPS and without a password, such as https://ca.example.com/acme/directory",
    );
  }
  const trusted = roots === undefined ? undefined : rootsIn(roots);
  return { email: email.trim(), directory: url.href, ...defined({ roots: trusted }) };
}

/** Only the certificates are stored. */
function rootsIn(file: string): string {
  const found = file.length > ROOTS_LENGTH_MAX ? [] : certificatesIn(file);
  try {
    if (found.length > 0) return found.map((pem) => new X509Certificate(pem).toString()).join("");
  } catch {
    // The message below applies.
  }
  throw new InvalidParameterError(
    `expected the issuer's root certificates in the PEM format, of ${ROOTS_LENGTH_MAX} bytes at most`,
  );
}

function timeOf(ms: number | undefined): string | undefined {
  return ms === undefined ? undefined : new Date(ms).toISOString();
}
