/** The report on a failed release. Pure. */
import { plainText } from "../../base/text/plain-text.ts";
import { command } from "../../base/text/shell-command.ts";
import type { WhyAnswer, WhyService } from "../../daemon/api/weft/reports/why-answer.ts";
import type { FailureAnswer, ReleaseAnswer } from "../../daemon/api/weft/stacks/stack-answers.ts";
import { aligned, firstSentence, stayText } from "../deploy/deploy-text.ts";
import { describeCause, describeNamed } from "./reports/why-text.ts";

/** The stack after its failed release. */
export interface Aftermath {
  readonly stack: string;
  readonly why: WhyAnswer;
  readonly releases: readonly ReleaseAnswer[];
}

/** The lines of the report. `after` is undefined if a later release has hidden what has become of this one. */
export function failureReport(
  release: ReleaseAnswer,
  after: Aftermath | undefined,
): readonly string[] {
  const { Number: number, Reason, Failure } = release;
  const error = Failure?.Error === undefined ? "" : ` (${firstSentence(Failure.Error)})`;
  const verdict = plainText(`Release ${number} has failed: ${Reason}${error}.`);
  if (Failure === undefined) return [verdict];
  // The other services would only repeat that they were rolled back.
  const Services =
    after?.why.Services.filter(({ Causes }) => Causes.some(({ Kind }) => Kind !== "rolled-back")) ??
    [];
  const isShown = Services.some(({ Name }) => Name === Failure.Service);
  const blocks = [
    after ? describeNamed({ ...after.why, Services }) : [],
    isShown ? [] : keptCauseLines(Failure),
    [verdict, ...(after ? outcomeLines(release, Failure, after) : [])],
  ];
  return blocks.flatMap((block) => (block.length === 0 ? [] : ["", ...block])).slice(1);
}

/** The problems that the release keeps of its failed service. */
export function keptCauseLines({ Service, Causes = [] }: FailureAnswer): readonly string[] {
  if (Causes.length === 0) return [];
  const lines = Causes.flatMap((cause) => describeCause({ ...cause, Severity: "failing" }));
  return [plainText(`${Service} has failed:`), ...lines];
}

export function isReturning({ Rollback, Deploy }: WhyService): boolean {
  return Rollback !== undefined && Deploy === "pending";
}

/** The advice for services whose stored files keep them from going back. */
export function forceAdvice(stack: string, target: number | undefined): string {
  const number = target === undefined ? [] : [String(target)];
  return `If the older image can read those files, or after you have restored them, run ${command("weft", "rollback", stack, ...number, "--force")}.`;
}

function outcomeLines(
  { Repeats }: ReleaseAnswer,
  failure: FailureAnswer,
  after: Aftermath,
): readonly string[] {
  const { Service, IsUndone, Stayed } = failure;
  const hasTarget = after.releases.some(({ Result, Recovered }) => Result === "good" || Recovered);
  const needsForce = hasTarget && Stayed.some(({ As }) => As === "database");
  const hasLog =
    failure.TaskID !== undefined && after.why.Services.some(({ Name }) => Name === Service);
  return [
    ...aligned(Stayed.map((stay) => [stay.Service, stayText(stay)])),
    IsUndone || Stayed.length > 0 ? returnText(failure, after) : "The release stays as it is.",
    ...(needsForce ? [forceAdvice(after.stack, IsUndone ? undefined : Repeats)] : []),
    ...(hasLog ? [`${command("weft", "logs", Service)} prints its output.`] : []),
  ];
}

function returnText({ Stayed }: FailureAnswer, { why, releases }: Aftermath): string {
  const returned = why.Services.filter(({ Name }) =>
    Stayed.every(({ Service }) => Service !== Name),
  );
  if (returned.length === 0) return "No service has gone back.";
  const running = Stayed.length === 0 ? releases.find(({ Runs }) => Runs) : undefined;
  const services = Stayed.length === 0 ? "The services" : "The other services";
  const target = running ? `release ${running.Number}` : "their earlier versions";
  if (returned.some(isReturning)) return `${services} are returning to ${target}.`;
  const fails = ({ Rollback, Causes }: WhyService) =>
    Rollback !== undefined &&
    Causes.some(({ Kind, Severity }) => Severity === "failing" || Kind === "update-paused");
  const failing = returned.filter(fails).map(({ Name }) => Name);
  if (failing.length === 0) return `${services} are back at ${target}.`;
  return plainText(`The earlier version fails too in ${failing.join(", ")}.`);
}
