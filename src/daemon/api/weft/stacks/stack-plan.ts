/**
 * `/weft/stacks/NAME/plan`: makes the writes of a deploy in a transaction that is never committed. Each passes the checks
 * of its own path, so a deploy whose plan has no refusal does not end halfway.
 */
import { type Json, listOf, recordOf } from "../../../../base/data/decode.ts";
import { defined } from "../../../../base/data/defined.ts";
import { messageOf, WeftError } from "../../../../base/errors.ts";
import type { ConfigID, SecretID } from "../../../../base/ids.ts";
import {
  isCurrent,
  PAYLOAD_KINDS,
  versionsOf,
} from "../../../../manager/store/queries/payload-versions.ts";
import type { Snapshot, Transaction } from "../../../../manager/store/store.ts";
import { trialOn } from "../../../../manager/store/trial.ts";
import { type Codec, decodeValue } from "../../../../shared/cluster/objects/schema.ts";
import {
  configSpec,
  isJob,
  type PayloadKind,
  type PayloadSpec,
  type Service,
  type ServiceSpec,
  secretSpec,
  serviceSpec,
} from "../../../../shared/cluster/objects.ts";
import { isScheduled } from "../../../../shared/cluster/services/schedule.ts";
import { stackOf } from "../../../../shared/cluster/services/start-order.ts";
import { createNetwork, validateNetwork } from "../../networks/network-writes.ts";
import { checkLocalNames } from "../../networks/networks.ts";
import { createPayload, updatePayload, validatePayload } from "../../payloads/payload-writes.ts";
import { type Answer, type ApiCall, param } from "../../request/call.ts";
import { readBody } from "../../request/http.ts";
import { requireManager } from "../../request/manager.ts";
import {
  choiceOfDeploy,
  type ImageChoice,
  withPin,
  withStoredDigest,
} from "../../services/image-pins.ts";
import { refuseIgnoredRestrictions } from "../../services/old-engines.ts";
import { createService, updateService } from "../../services/service-writes.ts";
import { checkNewSpec, inStoredForm, refuseAddedProblems } from "../../services/services.ts";
import { validateServiceSpec } from "../../services/spec.ts";
import { networkCreateRequest } from "../../wire/network-create.ts";
import { parseJson } from "../../wire/parse-json.ts";
import { changedSettings } from "./changed-settings.ts";
import type { PlanAnswer, PlannedService } from "./stack-answers.ts";

/** A larger request is refused. It has the content of all configs and secrets of a stack. */
const BODY_BYTES_MAX = 32 * 1024 * 1024;
const ANY_ORDER =
  "Docker's CLI writes services in any order, so a deploy can meet this. Deploy the other service's change first";

interface Wanted {
  readonly spec: ServiceSpec;
  readonly stored: Service | undefined;
  readonly image: ImageChoice;
}

export async function postStackPlan(call: ApiCall): Promise<Answer> {
  const { store } = requireManager(call.context);
  const bytes = await readBody(call.request, call.response, BODY_BYTES_MAX);
  const request = recordOf(parseJson(bytes.toString("utf8")));
  const tx = trialOn(store.view());
  const ofStack = tx.list("service").filter(({ spec }) => stackOf(spec) === param(call, "name"));
  const wanted: Wanted[] = [];
  for (const spec of decodeAll(serviceSpec, request["Services"]).map(inStoredForm)) {
    const stored = ofStack.find((service) => service.spec.name === spec.name);
    wanted.push({ spec, stored, image: await choiceOfDeploy(call, stored?.spec, spec) });
  }
  const left = ofStack.filter((service) => wanted.every(({ stored }) => stored !== service));
  const Action = request["Prune"] === true ? "remove" : "left";
  if (Action === "remove") for (const { id } of left) tx.delete("service", id);
  const Refusals = [...(await tryNetworks(call, tx, request)), ...tryPayloads(tx, request)];
  const now = new Date(call.context.clock.now()).toISOString();
  // The services would only repeat that a refused object is missing.
  const plan = Refusals.length > 0 ? { Services: [], Refusals } : planOf(tx, wanted, now);
  const others = left.map(({ spec }): PlannedService => ({ Name: spec.name, Action }));
  const Services = [...plan.Services, ...others].toSorted((a, b) => a.Name.localeCompare(b.Name));
  return { status: 200, body: { ...plan, Services } satisfies PlanAnswer };
}

function decodeAll<T>(codec: Codec<T>, bodies: unknown): readonly T[] {
  return listOf(bodies).map((body) => decodeValue(codec, body));
}

/** Resolves with the refusals. */
async function tryNetworks(
  call: ApiCall,
  tx: Transaction,
  request: Json,
): Promise<readonly string[]> {
  const refusals: string[] = [];
  for (const network of decodeAll(networkCreateRequest, request["Networks"])) {
    try {
      validateNetwork(network);
      await checkLocalNames(call, network.name);
      createNetwork(tx, network, requireManager(call.context).hostRoutes());
    } catch (error) {
      refusals.push(refusalOf(`network ${network.name}`, error));
    }
  }
  return refusals;
}

/** Returns the refusals. */
function tryPayloads(tx: Transaction, request: Json): readonly string[] {
  const specs = {
    secret: decodeAll(secretSpec, request["Secrets"]),
    config: decodeAll(configSpec, request["Configs"]),
  };
  return PAYLOAD_KINDS.flatMap((kind) =>
    specs[kind].flatMap((spec) => {
      try {
        writePayload(tx, kind, spec);
        return [];
      } catch (error) {
        return refusalOf(`${kind} ${spec.name}`, error);
      }
    }),
  );
}

function refusalOf(object: string, error: unknown): string {
  if (!(error instanceof WeftError)) throw error;
  return `${object}: ${messageOf(error)}`;
}

function writePayload(tx: Transaction, kind: PayloadKind, spec: PayloadSpec): void {
  const stored = versionsOf(tx, kind, spec.name).find(isCurrent);
  if (stored !== undefined) {
    updatePayload(tx, kind, { reference: stored.id, version: stored.version.index, spec });
    return;
  }
  validatePayload(kind, spec);
  createPayload(tx, kind, spec);
}

/** Two services can conflict in one order only, as when a port passes between them. Each pair is tried in both. */
function planOf(snapshot: Snapshot, wanted: readonly Wanted[], now: string): PlanAnswer {
  const [forward, backward] = [
    tryInOrder(snapshot, wanted, now),
    tryInOrder(snapshot, wanted.toReversed(), now),
  ];
  const [refused, other] = forward.Refusals.length > 0 ? [forward, backward] : [backward, forward];
  if (other.Refusals.length > 0) return refused;
  return { ...refused, Refusals: refused.Refusals.map((text) => `${text}. ${ANY_ORDER}`) };
}

function tryInOrder(snapshot: Snapshot, wanted: readonly Wanted[], now: string): PlanAnswer {
  const tx = trialOn(snapshot);
  const [services, refusals]: [PlannedService[], string[]] = [[], []];
  for (const service of wanted) {
    try {
      services.push(writeService(tx, service, now));
    } catch (error) {
      refusals.push(refusalOf(`service ${service.spec.name}`, error));
    }
  }
  return { Services: services, Refusals: refusals.toSorted() };
}

function writeService(tx: Transaction, wanted: Wanted, now: string): PlannedService {
  const { stored, image } = wanted;
  const spec = withCurrentPayloads(tx, wanted.spec);
  const foundImage = typeof image === "object" ? image : undefined;
  if (stored === undefined) {
    checkNewSpec(spec);
    refuseIgnoredRestrictions(spec, tx.list("node"));
    validateServiceSpec(spec);
    createService(tx, { spec: withPin(spec, foundImage?.image), now });
    return { Name: spec.name, Action: "create" };
  }
  refuseAddedProblems(tx, stored.id, spec);
  validateServiceSpec(spec);
  updateService(tx, {
    reference: stored.id,
    version: stored.version.index,
    spec: withStoredDigest(image, stored.spec, spec).spec,
    now,
    registryAuthFrom: "spec",
    isDeploy: true,
    foundImage,
  });
  const Fields = changedSettings(stored.spec, tx.get("service", stored.id)?.spec ?? spec);
  if (Fields.length > 0) return { Name: spec.name, Action: "change", Fields };
  return { Name: spec.name, Action: isJob(spec) && !isScheduled(spec) ? "run" : "keep" };
}

/** Docker's CLI asks for these IDs after it has written the secrets and configs. */
function withCurrentPayloads(snapshot: Snapshot, spec: ServiceSpec): ServiceSpec {
  const idOf = (kind: PayloadKind, name: string) =>
    versionsOf(snapshot, kind, name).find(isCurrent)?.id;
  const container = spec.taskTemplate.containerSpec;
  const secrets = container.secrets?.map((each) => ({
    ...each,
    secretID: (idOf("secret", each.secretName) ?? each.secretID) as SecretID,
  }));
  const configs = container.configs?.map((each) => ({
    ...each,
    configID: (idOf("config", each.configName) ?? each.configID) as ConfigID,
  }));
  const containerSpec = { ...container, ...defined({ secrets, configs }) };
  return { ...spec, taskTemplate: { ...spec.taskTemplate, containerSpec } };
}
