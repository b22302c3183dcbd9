/** The lines of `weft deploy` and `weft rollback`. Pure. */

import { plainText } from "../../base/text/plain-text.ts";
import type { WhyService } from "../../daemon/api/weft/reports/why-answer.ts";
import type { StayAnswer } from "../../daemon/api/weft/stacks/stack-answers.ts";
import type {
  CommitAnswer,
  PlanAnswer,
  PlannedService,
} from "../../manager/releases/plan-answer.ts";

/** The lines of a plan. `unbuilt`: the services whose images a dry run has not built. */
export function planLines(
  { Services, Others }: Pick<PlanAnswer, "Services" | "Others">,
  unbuilt: ReadonlySet<string> = new Set(),
): readonly string[] {
  return aligned([
    ...Services.map((service) => {
      const isOpen = unbuilt.has(service.Name) && service.Action !== "create";
      const text = `${actionText(service)}${isOpen ? "; a build may change its image" : ""}`;
      return [service.Name, text] as const;
    }),
    ...Others.map((name) => [name, "change"] as const),
  ]);
}

export function releaseLine({ Release, IsNew }: CommitAnswer): string {
  return IsNew ? `Release ${Release}` : `Nothing has changed since release ${Release}.`;
}

/** The settings to which the converter gives other defaults than `docker stack deploy` does. */
const CONVERTED_DEFAULTS = new Set(["restart_policy", "healthcheck"]);

/**
 * The warning for the first release of a converted file. The cluster does not record which command has deployed its
 * services so far.
 */
export function conversionWarning(services: readonly PlannedService[]): string {
  if (!services.some(({ Fields = [] }) => Fields.some((field) => CONVERTED_DEFAULTS.has(field))))
    return "";
  return `Warning: the file is read as a Compose file. If 'docker stack deploy' has deployed it so far, its meaning changes:
  Without a restart policy, a task that exits with 0 stays stopped. Templates in variables stay text. Health checks wait longer for a start.
  'docker stack deploy' restores the old meaning.
`;
}

export function stayText({ As, Reason }: Omit<StayAnswer, "Service">): string {
  switch (As) {
    case "database":
      return "stays: a newer image has run on its stored files, and may have converted them";
    case "job":
      return "stays: it has done its work, which is not repeated";
    case "new":
      return "stays: it has no earlier version that has worked";
    case "refused":
      return `stays: the cluster refuses its earlier version: ${Reason}`;
  }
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
    case "retry":
      return "unchanged; ends its failed update";
    case "left":
      return "not in the file; --prune removes it";
    case "inactive":
      return "stays, because its profile is not active";
    case "database":
    case "job":
      return stayText({ As: Action });
  }
}

/** One line for each service of a wait. `failed` names the service that has failed the release. */
export function progressLines(services: readonly WhyService[], failed?: string): readonly string[] {
  return aligned(
    services.map(({ Name, Summary, Causes: [cause], Waits = [], Rollback, Deploy }) => {
      const output = cause?.Kind === "unhealthy" ? (cause.Output?.Lines ?? []) : [];
      // An undo repeats no job, so the failed one has nothing left to do.
      const own = Name === failed && Rollback === undefined ? "failed" : Deploy;
      // The report on the release follows, and has the reason.
      const isUndone = cause?.Kind === "rolled-back";
      const problem =
        cause === undefined || isUndone
          ? []
          : [[firstSentence(cause.Problem), ...output].join(": ")];
      const result = isUndone ? "undone" : own;
      const state = Deploy === "pending" ? "waiting" : result;
      return [Name, `${state}: ${[Summary, ...problem, ...Waits].join("; ")}`];
    }),
  );
}

/** The problem's first sentence. An error may go on with its way out, which only the final report prints. */
export function firstSentence(problem: string): string {
  return problem.split(/\. (?=[A-Z])/, 1)[0] ?? "";
}

export function aligned(
  rows: readonly (readonly [name: string, text: string])[],
): readonly string[] {
  const width = Math.max(0, ...rows.map(([name]) => name.length));
  return rows.map(([name, text]) => plainText(`  ${name.padEnd(width)}  ${text}`));
}
