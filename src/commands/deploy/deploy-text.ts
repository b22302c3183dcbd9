/** The lines of `weft deploy` and `weft rollback`. Pure. */
import { plainText } from "../../base/text/plain-text.ts";
import { command } from "../../base/text/shell-command.ts";
import type { WhyService } from "../../daemon/api/weft/reports/why-answer.ts";
import type { FailureAnswer, ReleaseAnswer } from "../../daemon/api/weft/stacks/stack-answers.ts";
import type {
  CommitAnswer,
  PlanAnswer,
  PlannedService,
} from "../../manager/releases/plan-answer.ts";

/** `unbuilt`: the services whose images a dry run has not built. */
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

const STAYS: Readonly<Record<FailureAnswer["Stayed"][number]["As"], string>> = {
  database: "it is a database, and its present version may have converted its files",
  job: "a job is neither repeated nor undone",
  new: "it has no earlier version that has worked",
  held: "weft.hold keeps it from starting until the next deploy",
};

/** `undo` is undefined if a later release has hidden what has become of this one. */
export function failureLines(
  { Number: number, Reason, Failure }: ReleaseAnswer,
  undo: { readonly running: ReleaseAnswer | undefined; readonly isOver: boolean } | undefined,
): readonly string[] {
  const error = Failure?.Error === undefined ? "" : ` (${Failure.Error})`;
  const first = plainText(`Release ${number} has failed: ${Reason}${error}.`);
  if (Failure === undefined || undo === undefined) return [first];
  const logs = `${command("weft", "logs", Failure.Service)} prints its output.`;
  if (!Failure.IsUndone) return [first, `The release stays as it is. ${logs}`];
  const target = undo.running ? `release ${undo.running.Number}` : "their earlier versions";
  return [
    first,
    `The services ${undo.isOver ? "are back at" : "are returning to"} ${target}.`,
    ...aligned(Failure.Stayed.map(({ Service, As }) => [Service, `stays: ${STAYS[As]}`])),
    logs,
  ];
}

/** The converter gives these settings other defaults than `docker stack deploy` does. */
const CONVERTED_DEFAULTS = new Set(["restart_policy", "healthcheck"]);

/** For the first release of a converted file. The cluster does not record which command has deployed its services so far. */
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
    case "retry":
      return "unchanged; ends its failed update";
    case "left":
      return "not in the file; --prune removes it";
    case "inactive":
      return "stays, because its profile is not active";
    case "database":
    case "job":
      return `stays: ${STAYS[Action]}`;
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

export function aligned(
  rows: readonly (readonly [name: string, text: string])[],
): readonly string[] {
  const width = Math.max(0, ...rows.map(([name]) => name.length));
  return rows.map(([name, text]) => plainText(`  ${name.padEnd(width)}  ${text}`));
}
