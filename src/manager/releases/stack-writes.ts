/** The writes that a deploy and a rollback share. A plan makes them in a transaction that it drops. */

import { defined } from "../../base/data/defined.ts";
import { InvalidParameterError, messageOf, WeftError } from "../../base/errors.ts";
import type { ConfigID, SecretID } from "../../base/ids.ts";
import type {
  ContainerSpec,
  PayloadKind,
  PayloadSpec,
  Service,
  ServiceSpec,
} from "../../shared/cluster/objects.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import { deployStateOf } from "../causes/deploy-state.ts";
import { rollbackOf } from "../causes/services/update-causes.ts";
import {
  createPayload,
  updatePayload,
  validatePayload,
} from "../control/payloads/payload-writes.ts";
import { isCurrent, versionsOf } from "../store/queries/payload-versions.ts";
import { releasesOf } from "../store/records/releases.ts";
import type { Snapshot, Transaction } from "../store/store.ts";
import { beginRelease, type Written } from "./begin-release.ts";
import { withDefaults } from "./defaults.ts";
import type { CommitAnswer, PlanAnswer, PlannedService } from "./plan-answer.ts";
import { servicesOfStack } from "./running-release.ts";

/** The result of a deploy's or a rollback's writes. */
export interface Plan {
  readonly answer: PlanAnswer;
  readonly written: Omit<Written, "touched">;
}

const WRITES: ReadonlySet<PlannedService["Action"]> = new Set([
  "create",
  "change",
  "run",
  "retry",
  "remove",
]);

/** Records the plan's writes as a release. A refusal cancels them all. */
export function asRelease(tx: Transaction, { answer, written }: Plan): CommitAnswer {
  refuse(answer.Refusals);
  const last = releasesOf(tx, written.stack).at(-1);
  const touched = new Set(touchedIn(answer));
  giveDefaults(tx, written, touched);
  const { number } = beginRelease(tx, { ...written, touched });
  return { ...answer, Release: number, IsNew: number !== last?.number };
}

export function touchedIn({ Services }: Pick<PlanAnswer, "Services">): readonly string[] {
  return Services.filter(({ Action }) => WRITES.has(Action)).map(({ Name }) => Name);
}

export function giveDefaults(
  tx: Transaction,
  written: Pick<Written, "stack" | "earlier" | "choices">,
  names: ReadonlySet<string>,
): void {
  for (const [name, service] of servicesOfStack(tx, written.stack)) {
    if (!names.has(name)) continue;
    const stored = written.earlier.get("service", service.id);
    const replaced = [stored?.spec, service.previousSpec].filter((spec) => spec !== undefined);
    tx.put("service", withDefaults(service, replaced, written.choices[name] ?? []));
  }
}

/** Whether one of the actions makes a new release. */
export function hasChanges(services: readonly PlannedService[]): boolean {
  return services.some(({ Action }) => WRITES.has(Action) && Action !== "run");
}

export interface RefusedService {
  readonly service: string;
  readonly reason: string;
}

/**
 * Writes each spec, and returns the refusals. The services first give up the ports and labels that change. So each write is
 * checked against the others' new specs, and a port or a host name can pass between two of them.
 */
export function writeEach(
  tx: Transaction,
  stored: ReadonlyMap<string, Service>,
  specs: readonly ServiceSpec[],
  write: (spec: ServiceSpec, service: Service | undefined) => void,
): readonly RefusedService[] {
  for (const spec of specs) {
    const service = stored.get(spec.name);
    if (service !== undefined) tx.put("service", withoutOldClaims(service, spec));
  }
  // A conflict is then the newcomer's.
  const inOrder = specs.toSorted((a, b) => Number(stored.has(b.name)) - Number(stored.has(a.name)));
  return inOrder
    .flatMap((spec) => {
      const reason = reasonAgainst(() => {
        const service = stored.get(spec.name);
        if (service !== undefined) tx.put("service", service);
        write(spec, service && tx.get("service", service.id));
      });
      return reason === undefined ? [] : { service: spec.name, reason };
    })
    .toSorted((a, b) => a.service.localeCompare(b.service));
}

export function refusalText({ service, reason }: RefusedService): string {
  return `service ${service}: ${reason}`;
}

function withoutOldClaims(service: Service, next: ServiceSpec): Service {
  const { labels, endpointSpec } = service.spec;
  const ports = endpointSpec?.ports.filter((port) =>
    next.endpointSpec?.ports.some((other) => sameValue(port, other)),
  );
  const kept = defined({ endpointSpec: endpointSpec && ports && { ...endpointSpec, ports } });
  const isRelabelled = !sameValue(labels, next.labels);
  // A port's labels limit its addresses, so without them it would conflict with the services that share it.
  const claims = isRelabelled ? { labels: {}, endpointSpec: NO_PORTS } : kept;
  return { ...service, spec: { ...service.spec, ...claims } };
}

const NO_PORTS = { mode: "vip", ports: [] } as const;

export function refuse(refusals: readonly string[]): void {
  if (refusals.length > 0) throw new InvalidParameterError(refusals.join("\n"));
}

/** The refusals that `write` meets. Empty if it succeeds. */
export function refusalsOf(object: string, write: () => void): readonly string[] {
  const reason = reasonAgainst(write);
  return reason === undefined ? [] : [`${object}: ${reason}`];
}

function reasonAgainst(write: () => void): string | undefined {
  try {
    write();
    return undefined;
  } catch (error) {
    if (error instanceof WeftError) return messageOf(error);
    throw error;
  }
}

export function refusalOf(object: string, error: unknown): string {
  if (!(error instanceof WeftError)) throw error;
  return `${object}: ${messageOf(error)}`;
}

/** Whether the service has to be written even without a change, because its last update has failed or was undone. */
export function needsRetry(snapshot: Snapshot, service: Service, now: string): boolean {
  return (
    rollbackOf(service) === "automatic" ||
    deployStateOf(snapshot, service, { causes: [] }, Date.parse(now)) === "failed"
  );
}

type Reference = NonNullable<ContainerSpec["secrets" | "configs"]>[number];

/** Gives the spec the current versions of its secrets and configs, except those that `isKept`. */
export function withCurrentPayloads(
  snapshot: Snapshot,
  spec: ServiceSpec,
  isKept: (kind: PayloadKind, reference: Reference) => boolean = () => false,
): ServiceSpec {
  return withPayloadIDs(spec, (kind, name, reference) =>
    isKept(kind, reference) ? undefined : versionsOf(snapshot, kind, name).find(isCurrent)?.id,
  );
}

/** Gives the references to secrets and configs their IDs. A reference keeps its ID if `idOf` returns none. */
export function withPayloadIDs(
  spec: ServiceSpec,
  idOf: (kind: PayloadKind, name: string, reference: Reference) => string | undefined,
): ServiceSpec {
  const container = spec.taskTemplate.containerSpec;
  const secrets = container.secrets?.map((each) => ({
    ...each,
    secretID: (idOf("secret", each.secretName, each) ?? each.secretID) as SecretID,
  }));
  const configs = container.configs?.map((each) => ({
    ...each,
    configID: (idOf("config", each.configName, each) ?? each.configID) as ConfigID,
  }));
  const containerSpec = { ...container, ...defined({ secrets, configs }) };
  return { ...spec, taskTemplate: { ...spec.taskTemplate, containerSpec } };
}

export function writePayload(tx: Transaction, kind: PayloadKind, spec: PayloadSpec): void {
  const stored = versionsOf(tx, kind, spec.name).find(isCurrent);
  if (stored === undefined) {
    validatePayload(kind, spec);
    createPayload(tx, kind, spec);
  } else if (!sameValue(stored.spec, spec))
    updatePayload(tx, kind, { reference: stored.id, version: stored.version.index, spec });
}

export function byName(services: readonly PlannedService[]): readonly PlannedService[] {
  return services.toSorted((a, b) => a.Name.localeCompare(b.Name));
}
