/** Makes all writes of a deploy in one transaction. Each passes the checks of its own path. Pure except for that transaction. */

import { defined } from "../../base/data/defined.ts";
import { InvalidParameterError } from "../../base/errors.ts";
import type { Service, ServiceSpec } from "../../shared/cluster/objects.ts";
import { stackOf } from "../../shared/cluster/services/start-order.ts";
import type { NetworkCreateRequest } from "../control/networks/network-request.ts";
import { refuseIgnoredRestrictions } from "../control/services/old-engines.ts";
import { checkNewSpec, refuseAddedProblems } from "../control/services/service-checks.ts";
import { creationWarnings, updateWarnings } from "../control/services/service-warnings.ts";
import { createService, updateService } from "../control/services/service-writes.ts";
import { validateServiceSpec } from "../control/services/spec.ts";
import { type ImageChoice, withPin, withStoredDigest } from "../control/services/stored-images.ts";
import { findService } from "../store/queries/finders.ts";
import { isCurrent, PAYLOAD_KINDS, usersOf } from "../store/queries/payload-versions.ts";
import type { Snapshot, Transaction } from "../store/store.ts";
import { changedSettings } from "./changed-settings.ts";
import { partNamesIn, writePart } from "./pack-parts.ts";
import type { PlannedService } from "./plan-answer.ts";
import { servicesOfStack } from "./running-release.ts";
import { runsAtWrite } from "./single-runs.ts";
import { writeNetwork } from "./stack-networks.ts";
import type { DeployRequest } from "./stack-request.ts";
import {
  otherFilesRefusals,
  refuseInvalidMounts,
  refuseOtherMode,
  sharedMountRefusals,
} from "./stack-rules.ts";
import {
  byName,
  hasChanges,
  needsRetry,
  type Plan,
  refusalsOf,
  refusalText,
  withCurrentPayloads,
  withPayloadIDs,
  writeEach,
  writePayload,
} from "./stack-writes.ts";

/** A request, with what the manager has looked up before the transaction. */
export interface Deploy extends DeployRequest {
  /** The image of each service, by the service's name. */
  readonly images: ReadonlyMap<string, ImageChoice>;
  readonly addNetwork: (tx: Transaction, request: NetworkCreateRequest) => void;
  readonly now: string;
}

interface WrittenService {
  readonly planned: PlannedService;
  /** The warnings about the write. They need the other services' writes. */
  readonly warnings: () => readonly string[];
}

export function planDeploy(tx: Transaction, deploy: Deploy): Plan {
  const { stack, specs, origin, choices, now } = deploy;
  const earlier = tx.kept();
  const stored = servicesOfStack(earlier, stack);
  const names = specs.map(({ name }) => name);
  const others = [...stored.values()]
    .filter(({ spec }) => !names.includes(spec.name))
    .map((service) => ({ service, Name: service.spec.name, Action: fateOf(deploy, service) }));
  for (const { service, Action } of others)
    if (Action === "remove") tx.delete("service", service.id);
  const partIDs = new Map<string, string>();
  const ofObjects = [
    ...otherFilesRefusals(earlier, deploy),
    ...deploy.networks.flatMap((network) =>
      refusalsOf(`network ${network.name}`, () => writeNetwork(tx, deploy, network)),
    ),
    ...PAYLOAD_KINDS.flatMap((kind) => {
      const parts = partNamesIn(specs, kind);
      return deploy.payloads[kind].flatMap((spec) =>
        refusalsOf(`${kind} ${spec.name}`, () => {
          if (parts.has(spec.name)) partIDs.set(`${kind} ${spec.name}`, writePart(tx, kind, spec));
          else writePayload(tx, kind, spec);
        }),
      );
    }),
  ];
  const withPayloads = (spec: ServiceSpec) =>
    withPayloadIDs(withCurrentPayloads(tx, spec), (kind, name) => partIDs.get(`${kind} ${name}`));
  const services: WrittenService[] = [];
  const left = others.filter(({ Action }) => Action === "left").map(({ service }) => service);
  // The services would only repeat that a refused object is missing.
  const Refusals =
    ofObjects.length > 0
      ? ofObjects
      : [
          ...writeEach(tx, stored, specs, (spec, service) => {
            services.push(writeService(tx, deploy, withPayloads(spec), service));
            if (service && deploy.logins[spec.name] === "") removeLogin(tx, service.id);
          }).map(refusalText),
          ...sharedMountRefusals(specs, left),
        ];
  const Services = byName([
    ...services.map(({ planned }) => planned),
    ...others.map(({ Name, Action }) => ({ Name, Action })),
  ]);
  const Warnings = Refusals.length > 0 ? [] : services.flatMap(({ warnings }) => warnings());
  const Others = otherChanges(earlier, tx);
  const changes = hasChanges(Services) || Others.length > 0;
  return {
    answer: { Services, Refusals, Others, Warnings: [...new Set(Warnings)] },
    written: { stack, origin, choices, earlier, names, changes, now },
  };
}

function removeLogin(tx: Transaction, id: string): void {
  const { registryAuth, ...service } = findService(tx, id);
  if (registryAuth !== undefined) tx.put("service", service);
}

function fateOf({ inactive, prunes }: Deploy, { spec }: Service): PlannedService["Action"] {
  if (inactive.includes(spec.name)) return "inactive";
  return prunes ? "remove" : "left";
}

/** The changed networks, and the replaced secrets and configs that no service mounts. */
function otherChanges(earlier: Snapshot, tx: Transaction): readonly string[] {
  const networks = tx
    .changesSince("network", earlier.kept())
    .flatMap(({ old, value }) => (old && value ? `network ${old.spec.name}` : []));
  const payloads = PAYLOAD_KINDS.flatMap((kind) =>
    tx.changesSince(kind, earlier.kept()).flatMap(({ old, value }) => {
      if (!old || !value || !isCurrent(old) || isCurrent(value)) return [];
      return usersOf(earlier, kind, [old]).length > 0 ? [] : `${kind} ${old.spec.name}`;
    }),
  );
  return [...networks, ...payloads].toSorted();
}

function writeService(
  tx: Transaction,
  { stack, images, logins, now }: Deploy,
  spec: ServiceSpec,
  stored: Service | undefined,
): WrittenService {
  const { name: Name } = spec;
  if (stackOf(spec) !== stack) throw new InvalidParameterError(`it lacks the label of ${stack}`);
  refuseInvalidMounts(spec);
  const image = images.get(Name);
  const foundImage = typeof image === "object" ? image : undefined;
  const login = defined({
    registryAuth: (Object.hasOwn(logins, Name) && logins[Name]) || undefined,
  });
  if (stored === undefined) {
    checkNewSpec(spec);
    refuseIgnoredRestrictions(spec, tx.list("node"));
    validateServiceSpec(spec);
    const id = createService(tx, { spec: withPin(spec, foundImage?.image), now, ...login });
    return { planned: { Name, Action: "create" }, warnings: () => creationWarnings(tx, spec, id) };
  }
  refuseOtherMode(stored.spec, spec);
  refuseAddedProblems(tx, stored.id, spec);
  validateServiceSpec(spec);
  const isRetried = needsRetry(tx, stored, now);
  const kept = withStoredDigest(image, stored.spec, spec);
  updateService(tx, {
    reference: stored.id,
    version: stored.version.index,
    spec: kept.spec,
    now,
    registryAuthFrom: "spec",
    isDeploy: true,
    foundImage,
    ...login,
  });
  const warnings = () => [...kept.warnings, ...updateWarnings(tx, spec, stored)];
  const Fields = changedSettings(stored.spec, tx.get("service", stored.id)?.spec ?? spec);
  if (Fields.length > 0) return { planned: { Name, Action: "change", Fields }, warnings };
  if (runsAtWrite(spec)) return { planned: { Name, Action: "run" }, warnings };
  if (isRetried) return { planned: { Name, Action: "retry" }, warnings };
  // The service keeps its previous spec and its update.
  tx.put("service", { ...stored, ...login });
  return { planned: { Name, Action: "keep" }, warnings };
}
