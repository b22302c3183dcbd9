/** The lines of `weft deploy`. Pure. */
import { plainText } from "../../base/text/plain-text.ts";
import type { WhyService } from "../../daemon/api/weft/reports/why-answer.ts";
import type { PlannedService, StackAddress } from "../../daemon/api/weft/stacks/stack-answers.ts";

/** `unbuilt`: the services whose images a dry run has not built. */
export function planLines(
  services: readonly PlannedService[],
  unbuilt: ReadonlySet<string>,
): readonly string[] {
  return aligned(
    services.map((service) => {
      const isOpen = unbuilt.has(service.Name) && service.Action !== "create";
      return [
        service.Name,
        `${actionText(service)}${isOpen ? "; a build may change its image" : ""}`,
      ];
    }),
  );
}

/** The converter gives these settings other defaults than `docker stack deploy` does. */
const CONVERTED_DEFAULTS = new Set(["restart_policy", "healthcheck"]);

/** For the plan of a converted file. The cluster does not record which command has deployed a service. */
export function conversionWarning(services: readonly PlannedService[]): string {
  if (!services.some(({ Fields = [] }) => Fields.some((field) => CONVERTED_DEFAULTS.has(field))))
    return "";
  return `Warning: the file is read as a Compose file. If 'docker stack deploy' has deployed it so far, its meaning changes:
  Without a restart policy, a task that exits with 0 stays stopped. Templates in variables stay text. Health checks wait longer for a start.
  'docker stack deploy' restores the old meaning.
`;
}

function actionText({ Action, Fields = [] }: PlannedService): string {
  switch (Action) {
    case "create":
    case "remove":
      return Action;
    case "change":
      return `change ${Fields.join(", ")}`;
    case "keep":
      return "unchanged";
    case "run":
      return "unchanged job, runs again";
    case "left":
      return "not in the file; --prune removes it";
  }
}

export function progressLines(services: readonly WhyService[]): readonly string[] {
  return aligned(
    services.map(({ Name, Summary, Causes: [cause], Deploy }) => [
      Name,
      `${Deploy === "pending" ? "waiting" : Deploy}: ${Summary}${cause === undefined ? "" : `; ${cause.Problem}`}`,
    ]),
  );
}

export function addressLines(addresses: readonly StackAddress[]): readonly string[] {
  return aligned(
    addresses.map(({ Service, Address, Scope }) => [
      Service,
      Scope === undefined ? Address : `${Address} (${Scope})`,
    ]),
  );
}

function aligned(rows: readonly (readonly [name: string, text: string])[]): readonly string[] {
  const width = Math.max(0, ...rows.map(([name]) => name.length));
  return rows.map(([name, text]) => plainText(`  ${name.padEnd(width)}  ${text}`));
}
