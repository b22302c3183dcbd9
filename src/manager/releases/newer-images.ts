/** The one case that does not go back by itself: a new image that has run on stored files. Pure. */
import type { Service, ServiceSpec } from "../../shared/cluster/objects.ts";
import type { LastRun } from "../store/records/last-runs.ts";
import { releasesOf } from "../store/records/releases.ts";
import type { Snapshot } from "../store/store.ts";
import { servicesOfStack } from "./running-release.ts";
import { hasImageOf, imageIn, lastRunsOf, writesFilesOf } from "./stored-runs.ts";

/** The versions that services should get, and the services to remove. */
export interface Wanted {
  readonly specs: readonly ServiceSpec[];
  readonly surplus: readonly Service[];
}

export interface Allowed extends Wanted {
  /** The services that do not go back. Such a service is in `specs` if it has to return to the image that has run last. */
  readonly stayed: readonly string[];
}

export function withNewerImages(snapshot: Snapshot, stack: string, wanted: Wanted): Allowed {
  const services = servicesOfStack(snapshot, stack);
  const runs = lastRunsOf(snapshot, stack);
  const absent = wanted.specs.filter(({ name }) => !services.has(name));
  // A renamed service goes back under its earlier name, if that has the same image.
  const isRenamed = (run: LastRun) =>
    absent.some((spec) => writesFilesOf(spec.taskTemplate, run) && hasImageOf(spec, run));
  const kept = wanted.surplus.filter(({ spec }) =>
    runs.some(
      (run) =>
        run.service === spec.name && writesFilesOf(spec.taskTemplate, run) && !isRenamed(run),
    ),
  );
  const neighbours = [...services.keys(), ...absent.map(({ name }) => name)].filter((name) =>
    wanted.surplus.every(({ spec }) => spec.name !== name),
  );
  const stayed = kept.map(({ spec }) => spec.name);
  const specs = wanted.specs.flatMap((spec) => {
    const service = services.get(spec.name);
    const run = service ? ownRunOf(runs, service, spec) : runOnFilesOf(runs, spec, neighbours);
    if (run === undefined || hasImageOf(spec, run)) return spec;
    stayed.push(spec.name);
    const last = versionsOf(snapshot, stack, spec.name).find((each) => hasImageOf(each, run));
    return last === undefined || last === service?.spec ? [] : last;
  });
  return { specs, surplus: wanted.surplus.filter((service) => !kept.includes(service)), stayed };
}

/**
 * The last run on the service's stored files, for a return to another image. Undefined if the service keeps its present
 * image.
 */
function ownRunOf(runs: readonly LastRun[], service: Service, spec: ServiceSpec) {
  if (hasImageOf(spec, imageIn(service.spec.taskTemplate))) return undefined;
  const mountsFiles = (run: LastRun) =>
    [spec, service.spec].some(({ taskTemplate }) => writesFilesOf(taskTemplate, run));
  return runs.find((run) => run.service === spec.name && mountsFiles(run));
}

/**
 * The last run on a removed service's files. Its files may have passed to a later service with another name, but not to
 * its own neighbours.
 */
function runOnFilesOf(runs: readonly LastRun[], spec: ServiceSpec, neighbours: readonly string[]) {
  return runs.find(
    (run) =>
      writesFilesOf(spec.taskTemplate, run) &&
      (run.service === spec.name || !neighbours.includes(run.service)),
  );
}

/** The known versions of a service, the newest first. */
function versionsOf(snapshot: Snapshot, stack: string, name: string): readonly ServiceSpec[] {
  const { spec, previousSpec } = servicesOfStack(snapshot, stack).get(name) ?? {};
  const released = releasesOf(snapshot, stack)
    .flatMap(({ specs }) => specs)
    .toReversed();
  return [spec, previousSpec, ...released].filter(
    (each): each is ServiceSpec => each?.name === name,
  );
}
