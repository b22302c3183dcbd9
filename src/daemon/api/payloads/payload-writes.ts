/**
 * Checks and writes secrets and configs, and checks services' references to them. Texts are SwarmKit's
 * (manager/controlapi: secret.go, config.go, service.go). Pure except for the transaction.
 */

import { InvalidParameterError, messageOf } from "../../../base/errors.ts";
import { newID } from "../../../base/ids.ts";
import { shortList } from "../../../base/text/short-list.ts";
import { findConfig, findSecret } from "../../../manager/store/queries/finders.ts";
import type { Snapshot, Transaction } from "../../../manager/store/store.ts";
import {
  type ContainerSpec,
  PAYLOAD_BYTES_MAX,
  type PayloadSpec,
  type Service,
} from "../../../shared/cluster/objects.ts";
import { checkPayloadTemplate } from "../../../shared/cluster/payload-template.ts";
import { rpcError } from "../request/errors.ts";
import { checkDefinitionSize, checkObjectCount } from "../request/limits.ts";
import { checkSequence } from "../request/sequence.ts";
import { isNamedLike } from "../services/service-names.ts";
import { base64Length } from "../wire/base64.ts";

export type PayloadKind = "secret" | "config";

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
  if (tx.list(kind).some((other) => isNamedLike(other.spec.name, spec.name))) {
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

/** Changes the labels. Everything else is fixed. */
export function updatePayload(
  tx: Transaction,
  kind: PayloadKind,
  { reference, version, spec }: PayloadUpdate,
): void {
  const stored = findPayload(tx, kind, reference);
  checkSequence(stored, version);
  const sameData = spec.data === "" || spec.data === stored.spec.data;
  if (spec.name !== stored.spec.name || !sameData) {
    throw rpcError("InvalidArgument", "only updates to Labels are allowed");
  }
  checkDefinitionSize(`${kind} ${spec.name}`, spec.labels);
  const { version: _, createdAt: __, updatedAt: ___, ...kept } = stored;
  tx.putWritten(kind, { ...kept, spec: { ...stored.spec, labels: spec.labels } } as never);
}

/** Removes a secret or config that no service uses. */
export function removePayload(tx: Transaction, kind: PayloadKind, reference: string): void {
  const { id, spec } = findPayload(tx, kind, reference);
  const users = tx.list("service").filter((service) => refersTo(service, kind, id));
  if (users.length > 0) {
    const services = users.length === 1 ? "service" : "services";
    const names = shortList(users.map((service) => service.spec.name));
    throw rpcError(
      "InvalidArgument",
      `${kind} '${spec.name}' is in use by the following ${services}: ${names}`,
    );
  }
  tx.delete(kind, id);
}

export function findPayload(snapshot: Snapshot, kind: PayloadKind, reference: string) {
  return kind === "secret" ? findSecret(snapshot, reference) : findConfig(snapshot, reference);
}

/** Checks a container's references without the rest of the cluster. */
export function validateReferences(container: ContainerSpec): void {
  for (const { file, runtime } of container.configs ?? []) {
    if (file === undefined && runtime === undefined) {
      throw new InvalidParameterError("invalid Config: either File or Runtime should be set");
    }
  }
  for (const kind of ["secret", "config"] as const) {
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

/** Checks that all referenced objects exist and have the given names. */
export function checkReferences(snapshot: Snapshot, container: ContainerSpec): void {
  for (const kind of ["secret", "config"] as const) {
    const missing = referencesOf(container, kind)
      .filter(({ id, name }) => snapshot.get(kind, id)?.spec.name !== name)
      .map(({ name }) => name);
    if (missing.length === 0) continue;
    const things = missing.length === 1 ? kind : `${kind}s`;
    throw rpcError("InvalidArgument", `${things} not found: ${shortList(missing)}`);
  }
}

function refersTo(service: Service, kind: PayloadKind, id: string): boolean {
  const { containerSpec } = service.spec.taskTemplate;
  return referencesOf(containerSpec, kind).some((reference) => reference.id === id);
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
