/** `/weft/acme`: the cluster's account with an ACME issuer, and orders on request. */
import { X509Certificate } from "node:crypto";
import { defined } from "../../../../base/data/defined.ts";
import { ConflictError, InvalidParameterError, NotFoundError } from "../../../../base/errors.ts";
import { newID } from "../../../../base/ids.ts";
import { plainLine } from "../../../../base/text/plain-text.ts";
import { type AccountSettings, accountWith } from "../../../../manager/acme/account.ts";
import { IssuerError } from "../../../../manager/acme/issuer.ts";
import { openIssuer } from "../../../../manager/acme/open-issuer.ts";
import { withRequest } from "../../../../manager/acme/schedule.ts";
import {
  type HostState,
  hostStatesIn,
} from "../../../../manager/store/queries/route-certificates.ts";
import {
  type AcmeAccount,
  acmeAccountIn,
  changeHostRecord,
  deleteAcmeAccount,
  putAcmeAccount,
} from "../../../../manager/store/records/acme-records.ts";
import type { Snapshot } from "../../../../manager/store/store.ts";
import { certificatesIn } from "../../../../shared/certificates/pem.ts";
import { parseHosts } from "../../../../shared/cluster/labels/http-values.ts";
import {
  flag,
  required,
  struct,
  structOf,
  text,
  texts,
  unlessEmpty,
} from "../../../../shared/cluster/objects/schema.ts";
import { changedFields, setChange } from "../../changes/changed-object.ts";
import { type Answer, type ApiCall, readRequest } from "../../request/call.ts";
import { requireLeader, requireManager } from "../../request/manager.ts";
import type { AcmeEnabledAnswer, AcmeRenewAnswer } from "./acme-answer.ts";

/** Without the characters that would change the meaning of a `mailto:` URL. */
const EMAIL = /^[\w.!$'*+=^`{|}~-]{1,64}@[a-z\d.-]{1,253}$/i;
const TEXT_LENGTH_MAX = 2_000;
/** It holds all public roots. */
const ROOTS_LENGTH_MAX = 300_000;
/** Its name in the log of changes. */
const ACCOUNT = "acme account";

interface EnableRequest {
  readonly email: string;
  readonly directory: string;
  readonly roots?: string;
  readonly bindingID?: string;
  readonly bindingKey?: string;
  readonly agree: boolean;
}

const enableRequest = structOf<EnableRequest>("weft.AcmeEnableRequest", {
  email: required("Email", text, ""),
  directory: required("Directory", text, ""),
  roots: unlessEmpty("Roots", text),
  bindingID: unlessEmpty("EABKeyID", text),
  bindingKey: unlessEmpty("EABHMACKey", text),
  agree: required("Agree", flag, false),
});

const renewRequest = struct("weft.AcmeRenewRequest", {
  hosts: required("Hosts", texts, []),
  all: required("All", flag, false),
  revoke: required("Revoke", flag, false),
});

/** Registers with the issuer first, so a wrong setting is refused and changes nothing. */
export async function postAcmeEnable(call: ApiCall): Promise<Answer> {
  const request = await readRequest(call, enableRequest);
  const settings = { ...settingsOf(request), ...defined({ bindingID: bindingIDOf(request) }) };
  const { store } = requireLeader(call.context);
  const before = acmeAccountIn(store.view());
  const account = accountWith(settings, before);
  // Some issuers accept a binding only once.
  const bindingKey = account.key === before?.key ? undefined : request.bindingKey?.trim();
  try {
    const terms = await (await openIssuer({ ...account, bindingKey })).register(call.signal);
    await store.update((tx) => putAcmeAccount(tx, account));
    setChange(call.response, ACCOUNT, changedFields(before, account));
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
  setChange(call.response, ACCOUNT);
  return { status: 200, body: {} };
}

export async function postAcmeRetry(call: ApiCall): Promise<Answer> {
  await requireManager(call.context).store.update((tx) => {
    putAcmeAccount(tx, { ...requireAccount(tx), round: newID() });
  });
  return { status: 200, body: {} };
}

/** Only stores the request. `GET /weft/acme` has its progress. */
export async function postAcmeRenew(call: ApiCall): Promise<Answer> {
  const { hosts, all, revoke } = await readRequest(call, renewRequest);
  if (all === hosts.length > 0) throw new InvalidParameterError("expected either names or --all");
  const nowMs = call.context.clock.now();
  const body = await requireManager(call.context).store.update((tx): AcmeRenewAnswer => {
    requireAccount(tx);
    const states = hostStatesIn(tx);
    const chosen = all
      ? [...states.keys()].filter((host) => whyNotRenewable(host, states.get(host)) === undefined)
      : hosts.flatMap(parseHosts);
    for (const host of chosen) {
      const state = states.get(host);
      const refusal = whyNotRenewable(host, state);
      if (refusal !== undefined) throw refusal;
      const ordered = state?.kind === "acme" ? state.ordered : host;
      changeHostRecord(tx, ordered, (record) => withRequest(record, revoke, nowMs));
    }
    return { Hosts: [...new Set(chosen)].sort() };
  });
  setChange(
    call.response,
    ["certificate", ...body.Hosts].join(" "),
    revoke ? ["key", "revoke"] : ["key"],
  );
  return { status: 200, body };
}

function whyNotRenewable(host: string, state: HostState | undefined): Error | undefined {
  if (state === undefined)
    return new NotFoundError(
      `no service has the name ${host} with HTTPS: 'weft acme status' lists the names`,
    );
  if ("secret" in state)
    return new ConflictError(
      `${host} uses the secret ${state.secret}: replace that with 'weft secret set'`,
    );
  if (state.kind === "acme" && state.record?.issued !== undefined) return undefined;
  return new ConflictError(`${host} has no certificate to renew: 'weft acme status' has the cause`);
}

function requireAccount(snapshot: Snapshot): AcmeAccount {
  const account = acmeAccountIn(snapshot);
  if (account === undefined)
    throw new ConflictError("ACME is not enabled: run 'weft acme enable' first");
  return account;
}

function bindingIDOf({ bindingID = "", bindingKey = "" }: EnableRequest): string | undefined {
  if (bindingID === "" && bindingKey === "") return undefined;
  if (/^[!-~]{1,2000}$/.test(bindingID.trim()) && /^[\w+/-]{1,2000}=*$/.test(bindingKey.trim()))
    return bindingID.trim();
  throw new InvalidParameterError(
    "an external account binding needs both --eab-kid and --eab-hmac-key, the latter in base64url",
  );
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
