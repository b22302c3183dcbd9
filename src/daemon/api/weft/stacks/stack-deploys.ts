/** `/weft/stacks/NAME/plan` and `/weft/stacks/NAME/releases`: the same writes, as a trial and for real. */

import { createNetwork } from "../../../../manager/control/networks/network-writes.ts";
import { type ImageChoice } from "../../../../manager/control/services/stored-images.ts";
import type { PlanAnswer } from "../../../../manager/releases/plan-answer.ts";
import { servicesOfStack } from "../../../../manager/releases/running-release.ts";
import { type Deploy, planDeploy } from "../../../../manager/releases/stack-plan.ts";
import { type DeployRequest, decodeDeploy } from "../../../../manager/releases/stack-request.ts";
import {
  asRelease,
  type Plan,
  refusalOf,
  refuse,
  touchedIn,
} from "../../../../manager/releases/stack-writes.ts";
import type { Transaction } from "../../../../manager/store/store.ts";
import { trialOn } from "../../../../manager/store/trial.ts";
import { type Codec, list, text } from "../../../../shared/cluster/objects/schema.ts";
import { setChange } from "../../changes/changed-object.ts";
import { addNetwork, checkLocalNames } from "../../networks/networks.ts";
import {
  type Answer,
  type ApiCall,
  attachedValue,
  attachValue,
  param,
} from "../../request/call.ts";
import { readBody } from "../../request/http.ts";
import { requireManager } from "../../request/manager.ts";
import { choiceOfDeploy, imageChoice } from "../../services/image-pins.ts";
import { refuseUnbuilt } from "../../services/stack-builds.ts";
import { parseJson } from "../../wire/parse-json.ts";
import { twinRefusals } from "./stack-twins.ts";

/** The header that carries the images to the leader. */
const IMAGES_HEADER = "x-weft-images";
/** A service's name and its image, as a list of two. */
const serviceImage: Codec<readonly [string, ImageChoice]> = {
  goType: "weft.ServiceImage",
  encode: (pair) => pair,
  decode(value, at) {
    const [name, choice]: readonly unknown[] = Array.isArray(value) ? value : [];
    return [text.decode(name, at), imageChoice.decode(choice, at)];
  },
};
const attachedImages = list(serviceImage);

export async function postStackPlan(call: ApiCall): Promise<Answer> {
  const manager = requireManager(call.context);
  const request = await readDeploy(call);
  const images = await imagesOf(call, request);
  const found = [...(await takenNames(call, request)), ...(await twinRefusals(call, request))];
  const { answer } = planDeploy(trialOn(manager.store.view()), {
    ...request,
    images,
    addNetwork: (tx, network) => createNetwork(tx, network, manager.hostRoutes()),
    now: nowOf(call),
  });
  const body: PlanAnswer = { ...answer, Refusals: [...found, ...answer.Refusals] };
  return { status: 200, body };
}

/** Adds the services' images to the request. Runs on the manager that the client has called, whose Engine has made the builds. */
export async function attachImages(call: ApiCall): Promise<void> {
  const request = await readDeploy(call);
  await call.context.backend.life.settled();
  await call.context.backend.refresh("store");
  refuse(await twinRefusals(call, request));
  const found = await imagesOf(call, request);
  for (const spec of request.specs) refuseUnbuilt(found.get(spec.name), spec);
  const images = [...found].filter(([, image]) => image !== undefined);
  attachValue(call, IMAGES_HEADER, attachedImages, images);
}

export async function postRelease(call: ApiCall): Promise<Answer> {
  const manager = requireManager(call.context);
  const request = await readDeploy(call);
  refuse(await takenNames(call, request));
  const deploy: Omit<Deploy, "now"> = {
    ...request,
    images: new Map(attachedValue(call, IMAGES_HEADER, attachedImages)),
    addNetwork: (tx, network) => addNetwork(tx, manager, network),
  };
  return await commit(call, (tx) => planDeploy(tx, { ...deploy, now: nowOf(call) }));
}

async function imagesOf(
  call: ApiCall,
  { stack, specs }: DeployRequest,
): Promise<ReadonlyMap<string, ImageChoice>> {
  const stored = servicesOfStack(requireManager(call.context).store.view(), stack);
  const images = new Map<string, ImageChoice>();
  for (const spec of specs)
    images.set(spec.name, await choiceOfDeploy(call, stored.get(spec.name)?.spec, spec));
  return images;
}

/** The refusals of new networks whose names this manager's Engine uses. */
async function takenNames(call: ApiCall, { networks }: DeployRequest): Promise<readonly string[]> {
  const known = requireManager(call.context).store.view().list("network");
  const refusals: string[] = [];
  for (const { name } of networks) {
    if (name === "" || known.some(({ spec }) => spec.name === name)) continue;
    await checkLocalNames(call, name).catch((error: unknown) =>
      refusals.push(refusalOf(`network ${name}`, error)),
    );
  }
  return refusals;
}

export function nowOf(call: ApiCall): string {
  return new Date(call.context.clock.now()).toISOString();
}

/** Makes the plan's writes for real. */
export async function commit(call: ApiCall, planIn: (tx: Transaction) => Plan): Promise<Answer> {
  const { store } = requireManager(call.context);
  const body = await store.update((tx) => asRelease(tx, planIn(tx)));
  setChange(call.response, `stack ${param(call, "name")} release ${body.Release}`, touchedIn(body));
  return { status: 200, body };
}

/** The limit of a deploy's request, which has the content of all configs and secrets of a stack. */
const BODY_BYTES_MAX = 32 * 1024 * 1024;

export async function readDeploy(call: ApiCall): Promise<DeployRequest> {
  const bytes = await readBody(call.request, call.response, BODY_BYTES_MAX);
  return decodeDeploy(param(call, "name"), parseJson(bytes.toString("utf8")));
}
