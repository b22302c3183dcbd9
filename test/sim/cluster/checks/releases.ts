/** A stack's services change together. At rest, they run the version of its last good release. */
import { servicesOfStack } from "../../../../src/manager/releases/running-release.ts";
import { isJob, type ServiceSpec } from "../../../../src/shared/cluster/objects.ts";
import type { Cluster } from "../cluster.ts";
import { releasesOfStack, STACK } from "../operations/releases.ts";
import { BROKEN_IMAGE } from "../operations/specs.ts";
import { VERSION_LABEL } from "../operations/timing.ts";
import { type Check, Violation } from "./check.ts";

/** Jobs are not undone. */
const serversOf = (specs: readonly ServiceSpec[]) => specs.filter((spec) => !isJob(spec));
const versionOf = ({ taskTemplate }: ServiceSpec) =>
  taskTemplate.containerSpec.labels?.[VERSION_LABEL];

export function oneRelease(cluster: Cluster): Check {
  return {
    name: "a stack has one release",
    always() {
      const { objects } = cluster;
      if (objects === undefined) return;
      const specs = [...servicesOfStack(objects, STACK).values()].map(({ spec }) => spec);
      const versions = new Set(serversOf(specs).map(versionOf));
      if (versions.size > 1)
        throw new Violation(`${STACK} has the versions ${[...versions].join(" and ")}`);
      const isBroken = ({ taskTemplate }: ServiceSpec) =>
        taskTemplate.containerSpec.image === BROKEN_IMAGE;
      const wrong = releasesOfStack(cluster).find(
        (release) => release.state.kind === "good" && serversOf(release.specs).some(isBroken),
      );
      if (wrong) throw new Violation(`release ${wrong.number} is good with a broken version`);
    },
    settled() {
      const releases = releasesOfStack(cluster);
      const last = releases.at(-1);
      if (last === undefined) return undefined;
      if (last.state.kind === "under way") return `release ${last.number} is under way`;
      const good = releases.findLast(({ state }) => state.kind === "good") ?? last;
      const [wanted] = serversOf(good.specs).map(versionOf);
      const other = cluster.programs.find(
        ({ service, config }) =>
          service.startsWith(`${STACK}_`) && config.labels[VERSION_LABEL] !== wanted,
      );
      return other && `${other.config.name} lacks the version of release ${good.number}`;
    },
  };
}
