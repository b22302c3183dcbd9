/** `weft rollback` */

import { plainText } from "../../base/text/plain-text.ts";
import type { RollbackRequest } from "../../daemon/api/weft/stacks/stack-answers.ts";
import type { PlanAnswer } from "../../manager/releases/plan-answer.ts";
import { planLines, releaseLine } from "../deploy/deploy-text.ts";
import type { Command } from "./command.ts";
import { forceAdvice } from "./failure-text.ts";
import { dockerLine } from "./help/unknown-command.ts";
import { MANAGER_HOST_OPTION, RELEASE_WAIT_OPTION } from "./options/common-options.ts";
import { type OptionTable, readOptions, splitWords } from "./options/options.ts";
import { askAboutReleases, Ending, ownUser, withoutRefusals } from "./release-requests.ts";
import { followRelease, pathOf, print, warn } from "./release-wait.ts";
import { limitOf } from "./reports/why.ts";
import { EXIT } from "./reports/why-text.ts";
import { UsageError } from "./usage-error.ts";

const OPTIONS = {
  force: { kind: "boolean", help: "also return an older image to a service with stored files" },
  "dry-run": { kind: "boolean", help: "only check, and list the changes" },
  wait: RELEASE_WAIT_OPTION,
  host: MANAGER_HOST_OPTION,
} as const satisfies OptionTable;

export const rollbackCommand: Command = {
  summary: "Return a stack to an earlier release, and wait for it",
  operands: "STACK [NUMBER]",
  description: [
    "Commits a good release of 'weft deploy' again, as a new one. By default, that is the one before the release that runs, so a second rollback goes further back. It needs neither the project's files nor a build.",
    "Images, variables and configs go back, and services that later releases have created are removed. Secrets keep their present values, and no job runs again.",
    "A service stays if a newer image has run on its stored files, because that image may have converted them. The other services then go back, and the command fails.",
  ],
  options: OPTIONS,
  exitStatuses: {
    [EXIT.well]:
      "every service runs that release without a problem, or --dry-run has found no error",
    [EXIT.wrong]:
      "the rollback is refused, has failed or was replaced, or a service stays or has a problem",
    2: "the command line is wrong",
    [EXIT.unknown]: "committed, but no manager gave a verdict",
    [EXIT.underWay]: "committed, but tasks were still starting after --wait",
  },
  examples: ["weft rollback shop", "weft rollback shop 7 --dry-run"],
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    const [stack, number, extra] = operands;
    if (stack === undefined || extra !== undefined) {
      throw new UsageError(
        `expected a stack. Docker's CLI rolls one service back:\n  ${dockerLine("service rollback", ["SERVICE"])}`,
      );
    }
    if (number !== undefined && !/^\d{1,15}$/.test(number))
      throw new UsageError(`expected the number of a release, not "${number}"`);
    const { host, ...options } = readOptions(OPTIONS, { words: flags, env: process.env });
    const limitMs = limitOf(options.wait);
    const ending = new Ending("weft rollback");
    const ask = (path: string, request: RollbackRequest) =>
      askAboutReleases(host, `${pathOf(stack)}/${path}`, { ...request, Force: options.force });
    return await ending.guard(async () => {
      const named = number === undefined ? {} : { Number: Number(number) };
      const plan = withoutRefusals(
        (await ask("rollback/plan", named)) as PlanAnswer,
        "the rollback",
      );
      const { Repeats = 0 } = plan;
      const title = `Stack: ${stack}, back to release ${Repeats}`;
      if (options["dry-run"]) {
        print([title, ...planLines(plan)]);
        if (plan.Stayed === undefined) return EXIT.well;
        warn(
          `weft rollback: ${plainText(plan.Stayed.join(", "))} would stay. ${forceAdvice(stack, Repeats)}\n`,
        );
        return EXIT.wrong;
      }
      const committed = await ending.commit(stack, () =>
        ask("rollback", { Number: Repeats, User: ownUser() }),
      );
      print([title, ...planLines(committed), releaseLine(committed)]);
      return await followRelease("weft rollback", host, { stack, committed, limitMs });
    });
  },
};
