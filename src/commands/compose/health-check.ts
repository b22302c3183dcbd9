/** A service's health check. Compose only shows its result. A stack routes by it, and stops a task that fails it. */
import type { Json } from "../../base/data/decode.ts";
import { parseDuration } from "../../base/text/duration.ts";
import { hostsOfCheck, namesOfService } from "./host-names.ts";
import type { Project } from "./project.ts";
import type { Section } from "./section.ts";

/** The start period, in which failed checks do not count. The first check that passes ends it. */
const START_PERIOD = "24h";

const KEYS = ["test", "interval", "timeout", "retries", "start_period"];

/** The service's health check in the stack. `isRestarted`: whether a task that has failed gets a successor. */
export function healthcheckOf(
  project: Project,
  key: string,
  service: Section,
  isRestarted: boolean,
): Json {
  const check = service.section("healthcheck");
  if (isDisabled(check)) {
    check.skip(...KEYS, "start_interval");
    return { disable: true };
  }
  if (hasCheck(service)) {
    examineCircle(project, key, service);
    if (!isRestarted) {
      const text =
        "A task that becomes unhealthy is stopped, and this one would not start again. Set restart, or remove the check";
      service.lose("healthcheck", text);
    }
  }
  return {
    ...check.copy(...KEYS),
    ...project.cli.copy(check, "start_interval"),
    ...startPeriodOf(service, check),
  };
}

/** Whether the file gives the service a health check. Its image may have one too. */
export function hasCheck(service: Section): boolean {
  return service.has("healthcheck") && !isDisabled(service.section("healthcheck"));
}

function isDisabled(check: Section): boolean {
  return check.flag("disable") === true || check.texts("test")?.[0] === "NONE";
}

/**
 * The start period of the service's check. Compose never ends a slow start. A period without a test applies to the image's
 * own check.
 */
function startPeriodOf(service: Section, check: Section): Json {
  const own = check.text("start_period");
  // Such a file is written for a cluster. Its updates must notice a task that never becomes healthy.
  if (service.section("deploy").has("update_config")) {
    if (own === undefined && hasCheck(service)) {
      const text =
        "A task that starts slowly is stopped as unhealthy. Set start_period to the longest time that a start may take";
      service.lose("healthcheck", text);
    }
    return {};
  }
  if (own === undefined) return { start_period: START_PERIOD };
  if ((parseDuration(own) ?? 0) >= (parseDuration(START_PERIOD) ?? 0)) return {};
  check.note(
    "start_period",
    `It becomes ${START_PERIOD}, because Compose stops no slow start either`,
  );
  return { start_period: START_PERIOD };
}

/**
 * Reports a health check that asks a dependent service. Compose starts a dependent service before this one is healthy, so
 * a check can ask it.
 */
function examineCircle(project: Project, key: string, service: Section): void {
  for (const asked of servicesAsked(project, key, service)) {
    const needed = new Set([asked]);
    for (const name of needed) {
      for (const next of project.services.get(name)?.named("depends_on").keys() ?? [])
        needed.add(next);
    }
    if (!needed.has(key)) continue;
    const text = `The check asks ${asked}, which starts only after this check has passed. Check only the service itself`;
    service.lose("healthcheck", text);
  }
}

/** The other services that the health check asks. */
function servicesAsked(project: Project, key: string, service: Section): readonly string[] {
  const hosts = new Set(hostsOfCheck(service));
  if (hosts.size === 0) return [];
  return [...project.services.keys()].filter(
    (other) => other !== key && !namesOfService(project, other).isDisjointFrom(hosts),
  );
}
