/** `weft releases` */

import { NotFoundError } from "../../../base/errors.ts";
import { plainText } from "../../../base/text/plain-text.ts";
import { shortList } from "../../../base/text/short-list.ts";
import type { ReleaseAnswer } from "../../../daemon/api/weft/stacks/stack-answers.ts";
import type { ReleaseChanges } from "../../../manager/releases/release-changes.ts";
import { aligned } from "../../deploy/deploy-text.ts";
import type { Command } from "../command.ts";
import { keptCauseLines } from "../failure-text.ts";
import {
  choiceOf,
  MANAGER_HOST_OPTION,
  TABLE_FORMAT_OPTION,
  TABLE_FORMATS,
} from "../options/common-options.ts";
import { type OptionTable, readOptions, splitWords } from "../options/options.ts";
import { askAboutReleases } from "../release-requests.ts";
import { pathOf, print } from "../release-wait.ts";
import { UsageError } from "../usage-error.ts";
import { align } from "./mesh-table.ts";

const OPTIONS = {
  host: MANAGER_HOST_OPTION,
  format: TABLE_FORMAT_OPTION,
} as const satisfies OptionTable;

export const releasesCommand: Command = {
  summary: "List a stack's releases, and mark the one that runs",
  operands: "STACK [NUMBER]",
  description: [
    "Each 'weft deploy' or 'weft rollback' that changes a stack is a release. The managers keep the last ten, and the last good one. A star marks the one that runs. If the last one has failed, its error follows. Works on every manager.",
    "With a number, it names the settings that this release has changed in each service. It shows no values.",
  ],
  options: OPTIONS,
  examples: ["weft releases shop", "weft releases shop 7"],
  async run(words) {
    const { operands, flags } = splitWords(OPTIONS, words);
    const [stack, number, extra] = operands;
    if (stack === undefined || extra !== undefined || !/^\d{1,15}$/.test(number ?? "0"))
      throw new UsageError("expected one stack, and at most the number of a release");
    const options = readOptions(OPTIONS, { words: flags, env: process.env });
    const format = choiceOf("format", TABLE_FORMATS, options.format);
    const path = `${pathOf(stack)}/releases`;
    const releases = (await askAboutReleases(options.host, path)) as readonly ReleaseAnswer[];
    if (releases.length === 0)
      throw new NotFoundError(`'weft deploy' has deployed no stack with the name ${stack}`);
    if (number === undefined) {
      print(format === "json" ? [JSON.stringify(releases, undefined, 2)] : releaseTable(releases));
      return 0;
    }
    const changes = (await askAboutReleases(options.host, `${path}/${number}`)) as ReleaseChanges;
    const own = releases.filter((release) => release.Number === Number(number));
    const json = JSON.stringify({ ...own[0], ...changes }, undefined, 2);
    print(
      format === "json" ? [json] : [...releaseTable(own).slice(0, 2), "", ...changeLines(changes)],
    );
    return 0;
  },
};

const ACTIONS = {
  create: "create",
  change: "change",
  keep: "unchanged",
  drop: "not in this release",
};

function changeLines({ Since, Services }: ReleaseChanges): readonly string[] {
  const rows = Services.map(
    ({ Name, Action, Fields = [] }) =>
      [Name, `${ACTIONS[Action]} ${Fields.join(", ")}`.trim()] as const,
  );
  return [Since === undefined ? "Services:" : `Compared with release ${Since}:`, ...aligned(rows)];
}

export function releaseTable(releases: readonly ReleaseAnswer[]): readonly string[] {
  const rows = releases.map((release) =>
    [
      `${release.Number}${release.Runs ? " *" : ""}`,
      `${release.CreatedAt.slice(0, 16).replace("T", " ")} UTC`,
      release.User || "-",
      release.Files.join(", ") || "-",
      release.Commit ?? "-",
      resultText(release),
    ].map((cell) => plainText(cell)),
  );
  const table = align([["RELEASE", "TIME", "USER", "FILES", "COMMIT", "RESULT"], ...rows]);
  const kept = releases[0]?.Failure ? keptCauseLines(releases[0].Failure) : [];
  const mixed = releases.some(({ Runs }) => Runs) ? [] : [NO_RELEASE_RUNS];
  return [table, mixed, kept]
    .flatMap((block) => (block.length === 0 ? [] : ["", ...block]))
    .slice(1);
}

const NO_RELEASE_RUNS =
  "No release runs as a whole. A service has stayed in an undo, or other commands have changed it.";

function resultText(release: ReleaseAnswer): string {
  const { Number: number, Result, Repeats, Reason, Failure, Recovered, Canary } = release;
  const stayed = Failure?.IsUndone ? Failure.Stayed.map(({ Service }) => Service) : [];
  const notes = [
    number === 0 && "before the first 'weft deploy'",
    Repeats !== undefined && `rollback to ${Repeats}`,
    Canary !== undefined && `${Canary} waits for 'weft promote'`,
    Failure?.IsUndone && (stayed.length === 0 ? "undone" : `undone except ${shortList(stayed)}`),
    Recovered && "recovered",
  ];
  return [Result, ...notes].filter(Boolean).join(", ") + (Reason ? ` (${Reason})` : "");
}
