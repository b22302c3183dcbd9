/** Findings on containers that Compose starts once for each `up`. A file does not say whether they are servers. Pure. */
import { hasCheck } from "./health-check.ts";
import { hostsOfProgram, namesOfService } from "./host-names.ts";
import type { Project } from "./project.ts";
import type { Section } from "./section.ts";
import { awaitedOf } from "./start-order.ts";

/** The keys of which a program that runs once nearly always has one. */
const OWN_PROGRAM_KEYS = ["command", "entrypoint", "build"];

const CHOICE = 'Write restart: "no" for a program that runs once, or unless-stopped for a server';

/** The hosts that the project's programs connect to. */
export function hostsInUse({ services }: Project): ReadonlySet<string> {
  return new Set([...services.values()].flatMap(hostsOfProgram));
}

/** Reports the restart policy of a service that is no job. */
export function examineRestart(
  project: Project,
  key: string,
  service: Section,
  inUse: ReadonlySet<string>,
): void {
  if (service.section("deploy").has("restart_policy")) return;
  if (service.text("restart") === "no" && awaitedOf(project, key) === "nothing") {
    const text =
      "After its end it runs again only when it changes, or with 'docker service update --force'";
    service.note("restart", text);
  }
  if (service.has("restart")) return;
  const isServer =
    service.has("ports") ||
    service.has("expose") ||
    hasCheck(service) ||
    !namesOfService(project, key).isDisjointFrom(inUse);
  if (isServer || !OWN_PROGRAM_KEYS.some((name) => service.has(name))) {
    service.noteWhole(
      "It has no restart policy, and is taken for a server: a task that fails starts again",
    );
  } else {
    service.lose(
      "restart",
      `It has no restart policy, so a task that fails runs again and again. ${CHOICE}`,
    );
  }
}
