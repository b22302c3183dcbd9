/** The images that a deploy keeps for services with stored files, so that a moved tag upgrades no database. Pure. */

import { defined } from "../../base/data/defined.ts";
import type { TaskSpec } from "../../shared/cluster/objects.ts";
import { storedMountsOf } from "../orchestrator/placement/stored-files.ts";
import type { Snapshot } from "../store/store.ts";
import { servicesOfStack } from "./running-release.ts";
import { runsAtWrite } from "./single-runs.ts";
import { lastRunsOf } from "./stored-runs.ts";

export interface KeptImage {
  readonly service: string;
  /** The image's name, as in the container's spec. */
  readonly image: string;
  /** The platforms that belong to its digest. Absent for a removed service. */
  readonly platforms?: NonNullable<TaskSpec["placement"]>["platforms"];
}

/** The images that the stack's services keep. A removed service counts too, with the image that has last run on its files. */
export function keptImagesOf(snapshot: Snapshot, stack: string): readonly KeptImage[] {
  const services = servicesOfStack(snapshot, stack);
  const present = [...services.values()]
    .filter((service) => !runsAtWrite(service.spec) && storedMountsOf(service).length > 0)
    .map(({ spec: { name, taskTemplate } }) => ({
      service: name,
      image: taskTemplate.containerSpec.image,
      ...defined({ platforms: taskTemplate.placement?.platforms }),
    }));
  const removed = lastRunsOf(snapshot, stack).filter(({ service }) => !services.has(service));
  return [...present, ...removed.map(({ service, image }) => ({ service, image }))];
}
