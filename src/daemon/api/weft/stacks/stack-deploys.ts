/** `/weft/stacks/NAME/plan` and `/weft/stacks/NAME/releases`: the same writes, as a trial and for real. */
import * as v from "valibot";
import { servicesOfStack } from "../../../../manager/releases/running-release.ts";
import { trialOn } from "../../../../manager/store/trial.ts";
import { createNetwork } from "../../networks/network-writes.ts";
import { addNetwork, checkLocalNames } from "../../networks/networks.ts";
import type { Answer, ApiCall } from "../../request/call.ts";
import { requireManager } from "../../request/manager.ts";
import { choiceOfDeploy, type ImageChoice, imageChoice } from "../../services/image-pins.ts";
import { refuseUnbuilt } from "../../services/stack-builds.ts";
import type { PlanAnswer } from "./stack-answers.ts";
import { type Deploy, planDeploy } from "./stack-plan.ts";
import { type DeployRequest, readDeploy } from "./stack-request.ts";
import { twinRefusals } from "./stack-twins.ts";
import { commit, refusalOf, refuse } from "./stack-writes.ts";

/** The header that carries the images to the leader. */
const IMAGES_HEADER = "x-weft-images";
const attachedImages = v.pipe(
  v.string(),
  v.transform(decodeURIComponent),
  v.parseJson(),
  v.array(v.tuple([v.string(), imageChoice])),
);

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

/** Runs on the manager that the client has called, whose Engine has made the builds. */
export async function attachImages(call: ApiCall): Promise<void> {
  const request = await readDeploy(call);
  await call.context.backend.life.settled();
  await call.context.backend.refresh("store");
  refuse(await twinRefusals(call, request));
  const found = await imagesOf(call, request);
  for (const spec of request.specs) refuseUnbuilt(found.get(spec.name), spec);
  const images = [...found].filter(([, image]) => image !== undefined);
  call.request.headers[IMAGES_HEADER] = encodeURIComponent(JSON.stringify(images));
}

export async function postRelease(call: ApiCall): Promise<Answer> {
  const manager = requireManager(call.context);
  const request = await readDeploy(call);
  refuse(await takenNames(call, request));
  const deploy: Omit<Deploy, "now"> = {
    ...request,
    images: new Map(v.parse(attachedImages, call.request.headers[IMAGES_HEADER])),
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
