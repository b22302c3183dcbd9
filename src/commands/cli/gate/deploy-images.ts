/** The command `deploy IMAGE…` behind `weft gate`. */
import { plainText } from "../../../base/text/plain-text.ts";
import { planLines, releaseLine } from "../../deploy/deploy-text.ts";
import { MANAGER_HOST_OPTION, RELEASE_WAIT_OPTION } from "../options/common-options.ts";
import { type OptionTable, readOptions, splitWords } from "../options/options.ts";
import { askAboutReleases, Ending, ownUser } from "../release-requests.ts";
import { followRelease, pathOf, print, warn } from "../release-wait.ts";
import { limitOf } from "../reports/why.ts";

const OPTIONS = {
  wait: RELEASE_WAIT_OPTION,
  host: MANAGER_HOST_OPTION,
} as const satisfies OptionTable;

/** Runs the command. The operands are the stack and the images. */
export async function deployImages(words: readonly string[]): Promise<number> {
  const { operands, flags } = splitWords(OPTIONS, words);
  const [stack = "", ...Images] = operands;
  const { host, wait } = readOptions(OPTIONS, { words: flags, env: process.env });
  const limitMs = limitOf(wait);
  const ending = new Ending("weft gate");
  return await ending.guard(async () => {
    const committed = await ending.commit(stack, () =>
      askAboutReleases(host, `${pathOf(stack)}/images`, { Images, User: ownUser() }),
    );
    // The stack's other services are no part of the release, and the key cannot prune them.
    const Services = committed.Services.filter(({ Action }) => Action !== "left");
    print([`Stack: ${stack}`, ...planLines({ ...committed, Services }), releaseLine(committed)]);
    for (const warning of committed.Warnings) warn(`${plainText(warning)}\n`);
    return await followRelease("weft gate", host, { stack, committed, limitMs });
  });
}
