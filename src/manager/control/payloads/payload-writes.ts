/**
 * Checks and writes secrets and configs, and checks services' references to them. Texts are SwarmKit's
 * (manager/controlapi: secret.go, config.go, service.go). Pure except for the transaction.
 */

import { InvalidParameterError, messageOf } from "../../../base/errors.ts";
import { newID } from "../../../base/ids.ts";
import { command } from "../../../base/text/shell-command.ts";
import { shortList } from "../../../base/text/short-list.ts";
import { isValidFor } from "../../../shared/certificates/server-certificate.ts";
import { base64Length } from "../../../shared/cluster/objects/base64.ts";
import {
  type ContainerSpec,
  PAYLOAD_BYTES_MAX,
  type Payload,
  type PayloadKind,
  type PayloadSpec,
} from "../../../shared/cluster/objects.ts";
import { checkPayloadTemplate } from "../../../shared/cluster/tasks/payload-template.ts";
import { secretProblemText } from "../../causes/routes/certificate-causes.ts";
import { findPayload } from "../../store/queries/finders.ts";
import {
  asOldVersion,
  holdersOf,
  isCurrent,
  PAYLOAD_KINDS,
  payloadName,
  versionsOf,
} from "../../store/queries/payload-versions.ts";
import {
  certificateInSecret,
  currentSecret,
  hostStatesIn,
  tlsUsersOf,
} from "../../store/queries/route-certificates.ts";
import { servicesProtectedBy } from "../../store/queries/route-users.ts";
import { dnsZonesIn } from "../../store/records/acme-records.ts";
import { isHiddenRecord } from "../../store/records/hidden-secrets.ts";
import type { Snapshot, Transaction } from "../../store/store.ts";
import { checkDefinitionSize, checkObjectCount } from "../limits.ts";
import { rpcError } from "../rpc-errors.ts";
import { checkSequence } from "../sequence.ts";
import { checkUsersStay } from "../services/auth-secret.ts";

const MAX_NAME_LENGTH = 64;
const NAME = /^[a-zA-Z0-9](?:[-_.a-zA-Z0-9]*[a-zA-Z0-9])?$/;

/** Checks a new secret or config without the rest of the cluster. */
export function validatePayload(kind: PayloadKind, spec: PayloadSpec): void {
  if (spec.name === "") throw rpcError("InvalidArgument", "name must be provided");
  if (!NAME.test(spec.name) || spec.name.length > MAX_NAME_LENGTH) {
    throw rpcError(
      "InvalidArgument",
      `invalid name, only ${MAX_NAME_LENGTH} [a-zA-Z0-9-_.] characters allowed, and the start and end character must be [a-zA-Z0-9]`,
    );
  }
  if (spec.driver !== undefined) {
    if (spec.driver.name !== "") return;
    throw rpcError("InvalidArgument", "secret driver must have a name");
  }
  const length = base64Length(spec.data);
  if (length === 0 || length > PAYLOAD_BYTES_MAX[kind]) {
    throw rpcError(
      "InvalidArgument",
      `${kind} data must be larger than 0 and less than ${PAYLOAD_BYTES_MAX[kind]} bytes`,
    );
  }
  if (spec.templating !== undefined) checkTemplate(kind, spec);
}

/** Creates a secret or config from a valid spec. Returns its ID. */
export function createPayload(tx: Transaction, kind: PayloadKind, spec: PayloadSpec): string {
  if (versionsOf(tx, kind, spec.name).some(isCurrent)) {
    throw rpcError("AlreadyExists", `${kind} ${spec.name} already exists`);
  }
  checkDefinitionSize(`${kind} ${spec.name}`, spec.labels);
  checkObjectCount(tx, kind);
  const id = newID<never>();
  tx.put(kind, { id, spec });
  return id;
}

/** Refuses a template that no task could read. */
function checkTemplate(kind: PayloadKind, { name, data }: PayloadSpec): void {
  try {
    checkPayloadTemplate(Buffer.from(data, "base64"));
  } catch (error) {
    throw rpcError("InvalidArgument", `expanding ${kind} ${name} failed: ${messageOf(error)}`);
  }
}

export interface PayloadUpdate {
  readonly reference: string;
  readonly version: number;
  readonly spec: PayloadSpec;
}

/** Changes the labels, or replaces the object if the content differs. A request without data changes only labels. */
export function updatePayload(
  tx: Transaction,
  kind: PayloadKind,
  { reference, version, spec }: PayloadUpdate,
): void {
  const stored = findPayload(tx, kind, reference);
  checkSequence(stored, version);
  if (!isCurrent(stored)) {
    throw rpcError(
      "FailedPrecondition",
      `${kind} ${stored.id} is an old version: update the ${kind} by its name, ${payloadName(stored)}`,
    );
  }
  if (spec.name !== stored.spec.name) {
    throw rpcError("InvalidArgument", "only updates to Labels are allowed");
  }
  if (spec.driver !== undefined && spec.driver.name !== stored.spec.driver?.name) {
    throw driverIsFixed(stored);
  }
  checkDefinitionSize(`${kind} ${spec.name}`, spec.labels);
  if (spec.data !== "" && !hasContent(stored, spec)) replacePayload(tx, kind, stored, spec);
  else
    tx.putWritten(kind, { id: stored.id, spec: { ...stored.spec, labels: spec.labels } } as never);
}

/** Creates a secret or config, or gives it this data. It keeps its labels and its templating. */
export function setPayload(
  tx: Transaction,
  kind: PayloadKind,
  { name, data }: Pick<PayloadSpec, "name" | "data">,
): { readonly id: string; readonly result: "created" | "replaced" | "unchanged" } {
  const fresh = { name, labels: {}, data };
  validatePayload(kind, fresh);
  const stored = versionsOf(tx, kind, name).find(isCurrent);
  if (stored === undefined) return { id: createPayload(tx, kind, fresh), result: "created" };
  if (stored.spec.data === data) return { id: stored.id, result: "unchanged" };
  if (kind === "secret") checkNamesStay(tx, { ...stored.spec, data });
  return { id: replacePayload(tx, kind, stored, { ...stored.spec, data }), result: "replaced" };
}

/**
 * Makes `stored` an old version. Returns the ID of the current one. An old version with this content becomes current
 * again, so the services that still have it keep their tasks.
 */
function replacePayload(
  tx: Transaction,
  kind: PayloadKind,
  stored: Payload,
  spec: PayloadSpec,
): string {
  if (stored.spec.driver !== undefined) throw driverIsFixed(stored);
  validatePayload(kind, spec);
  checkCertificateStays(tx, stored, spec);
  checkUsersStay(tx, stored, spec);
  const earlier = versionsOf(tx, kind, spec.name).find(
    (each) => each.oldVersionOf === spec.name && hasContent(each, spec),
  );
  tx.put(kind, asOldVersion(stored) as never);
  if (earlier === undefined) return createPayload(tx, kind, spec);
  tx.put(kind, { id: earlier.id, spec } as never);
  return earlier.id;
}

/** Refuses a new certificate that lacks a host name in use. A deploy skips this check, because it may change the labels next. */
function checkNamesStay(snapshot: Snapshot, spec: PayloadSpec): void {
  for (const [host, state] of hostStatesIn(snapshot)) {
    if (state.kind !== "secret" || state.secret !== spec.name) continue;
    const found = certificateInSecret(spec);
    if (typeof found === "string" || isValidFor(found, host)) continue;
    throw rpcError(
      "InvalidArgument",
      `${host} keeps its certificate, because the new one is not for that name. Use another file, or change the service's labels first.`,
    );
  }
}

/** Refuses content that a route cannot serve as its certificate, so that the user learns that at once. */
function checkCertificateStays(snapshot: Snapshot, stored: Payload, spec: PayloadSpec): void {
  const [user] = tlsUsersOf(snapshot, stored.id);
  if (user === undefined || typeof certificateInSecret(stored.spec) === "string") return;
  const found = certificateInSecret(spec);
  if (typeof found !== "string") return;
  const { reason, fix } = secretProblemText(spec.name, found);
  throw rpcError(
    "InvalidArgument",
    `service ${user.spec.name} keeps its certificate, because the new content of ${reason}. ${fix}`,
  );
}

function hasContent({ spec: stored }: Payload, { data, templating }: PayloadSpec): boolean {
  return stored.data === data && stored.templating?.name === templating?.name;
}

/**
 * The error for a change of a secret that has a driver. A driver finds a secret by its stored name, so such a secret
 * cannot be an old version.
 */
function driverIsFixed({ spec: { name, driver } }: Payload): Error {
  const source = driver === undefined ? "has no driver" : `gets its data from ${driver.name}`;
  return rpcError(
    "InvalidArgument",
    `secret ${name} ${source}, which cannot change: create a secret with another name`,
  );
}

/** Removes a secret or config with all its versions, unless a service uses one. An old version's ID removes only that one. */
export function removePayload(tx: Transaction, kind: PayloadKind, reference: string): void {
  const payload = findPayload(tx, kind, reference);
  const name = payloadName(payload);
  const old = isCurrent(payload)
    ? versionsOf(tx, kind, name).filter((each) => !isCurrent(each))
    : [];
  const versions = [payload, ...old];
  const users = [
    ...new Set([
      ...holdersOf(tx, kind, versions),
      ...tlsUsersOf(tx, payload.id),
      ...servicesProtectedBy(tx, payload.id),
    ]),
  ];
  if (users.length > 0) {
    const services = users.length === 1 ? "service" : "services";
    const names = shortList(users.map((service) => service.spec.name));
    throw rpcError(
      "InvalidArgument",
      `${kind} '${name}' is in use by the following ${services}: ${names}`,
    );
  }
  const zone = dnsZonesIn(tx).find(({ secret }) => currentSecret(tx, secret)?.id === payload.id);
  if (zone !== undefined) {
    const fix = `run ${command("weft", "acme", "dns", "--remove", zone.name)} first`;
    throw rpcError("InvalidArgument", `secret '${name}' is in use by the challenge DNS-01: ${fix}`);
  }
  for (const { id } of versions) tx.delete(kind, id);
}

/** Checks a container's references without the rest of the cluster. */
export function validateReferences(container: ContainerSpec): void {
  for (const { file, runtime } of container.configs ?? []) {
    if (file === undefined && runtime === undefined) {
      throw new InvalidParameterError("invalid Config: either File or Runtime should be set");
    }
  }
  for (const kind of PAYLOAD_KINDS) {
    const nameByTarget = new Map<string, string>();
    for (const { id, name, file, runtime } of referencesOf(container, kind)) {
      if (id === "" || name === "") throw malformed(`malformed ${kind} reference`);
      if (file === undefined) {
        if (runtime !== undefined) continue;
        throw malformed(`malformed ${kind} reference, no target provided`);
      }
      if (file.name === "") {
        throw malformed(`malformed file ${kind} reference, invalid target file name provided`);
      }
      const other = nameByTarget.get(file.name);
      if (other !== undefined) {
        throw malformed(
          `${kind} references '${other}' and '${name}' have a conflicting target: '${file.name}'`,
        );
      }
      nameByTarget.set(file.name, name);
    }
  }
}

/** Checks that all referenced objects exist and have the given names. Old versions count. */
export function checkReferences(snapshot: Snapshot, container: ContainerSpec): void {
  for (const kind of PAYLOAD_KINDS) {
    const missing = referencesOf(container, kind)
      .filter(({ id, name }) => {
        const payload = snapshot.get(kind, id);
        return payload === undefined || isHiddenRecord(payload) || payloadName(payload) !== name;
      })
      .map(({ name }) => name);
    if (missing.length === 0) continue;
    const things = missing.length === 1 ? kind : `${kind}s`;
    throw rpcError("InvalidArgument", `${things} not found: ${shortList(missing)}`);
  }
}

function referencesOf({ secrets = [], configs = [] }: ContainerSpec, kind: PayloadKind) {
  if (kind === "secret") {
    return secrets.map(({ secretID, secretName, file }) => ({
      id: secretID as string,
      name: secretName,
      file,
      runtime: undefined,
    }));
  }
  return configs.map(({ configID, configName, file, runtime }) => ({
    id: configID as string,
    name: configName,
    file,
    runtime,
  }));
}

function malformed(description: string): Error {
  return rpcError("InvalidArgument", description);
}
