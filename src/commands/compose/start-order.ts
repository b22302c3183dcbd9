/** `depends_on` becomes the label `weft.after`, which has no conditions: the kind of the awaited service decides. */
import { onceForEach } from "../../base/data/memo.ts";
import { LABELS } from "../../shared/cluster/labels/label-table.ts";
import { hasCheck } from "./health-check.ts";
import { type Project, stackName } from "./project.ts";
import type { Section } from "./section.ts";

const COMPLETED = "service_completed_successfully";

/** The event in a service for which other services wait. */
export type Awaited = "completion" | "start" | "nothing";

export function awaitedOf({ services }: Project, key: string): Awaited {
  const conditions = (dependenciesOn(services).get(key) ?? []).flatMap(
    ([, dependency]) => dependency.text("condition") ?? [],
  );
  if (conditions.includes(COMPLETED)) return "completion";
  return conditions.length > 0 ? "start" : "nothing";
}

const dependenciesOn = onceForEach((services: Project["services"]) =>
  Map.groupBy(
    [...services.values()].flatMap((service) => [...service.named("depends_on")]),
    ([key]) => key,
  ),
);

/** With the names of the file's own label. */
export function namesToAwait(project: Project, service: Section): readonly string[] {
  const own = LABELS.after.of(service.section("deploy").labels());
  return [...new Set([...own, ...dependenciesOf(project, service)])];
}

function dependenciesOf(project: Project, service: Section): readonly string[] {
  return [...service.named("depends_on")].flatMap(([key, dependency]) => {
    const awaited = project.services.get(key);
    // A profile has left an optional service out. A name that does not exist would be awaited for ever.
    if (awaited === undefined) {
      dependency.skip("condition", "required", "restart");
      return [];
    }
    const condition = dependency.text("condition");
    if (condition !== COMPLETED && awaitedOf(project, key) === "completion") {
      dependency.noteWhole(`The service waits until ${key} is complete, as others do`);
    } else if (condition === "service_started" && hasCheck(awaited)) {
      dependency.noteWhole(`The service waits until ${key} is healthy, and not only started`);
    }
    if (dependency.flag("required") === false) {
      dependency.lose("required", `The service waits even if ${key} fails. Remove the dependency`);
    }
    if (dependency.flag("restart") === true && !isImplied(service, key)) {
      const text = `An update of ${key} restarts no other service. Run 'docker service update --force' after it`;
      dependency.lose("restart", text);
    }
    return [stackName(key)];
  });
}

/** Compose itself adds a dependency with `restart` for these keys. */
function isImplied(service: Section, key: string): boolean {
  const isLinked = service.texts("links")?.some((link) => link.split(":")[0] === key) ?? false;
  const shares = (namespace: string) => service.text(namespace) === `service:${key}`;
  return isLinked || ["network_mode", "ipc", "pid"].some(shares);
}
