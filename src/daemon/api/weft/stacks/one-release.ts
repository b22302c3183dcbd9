/** `/weft/stacks/NAME/releases/NUMBER`: the settings that one release has changed. */
import { InvalidParameterError } from "../../../../base/errors.ts";
import { command } from "../../../../base/text/shell-command.ts";
import { changesOf } from "../../../../manager/releases/release-changes.ts";
import { releasesOf } from "../../../../manager/store/records/releases.ts";
import { type Answer, type ApiCall, param } from "../../request/call.ts";
import { requireManager } from "../../request/manager.ts";

export function getReleaseChanges(call: ApiCall): Answer {
  const [stack, number] = [param(call, "name"), param(call, "number")];
  const kept = releasesOf(requireManager(call.context).store.view(), stack);
  const release = kept.find((each) => each.number === Number(number));
  if (release === undefined) {
    const list = command("weft", "releases", stack);
    throw new InvalidParameterError(
      `${stack} keeps no release ${number}: ${list} lists the releases`,
    );
  }
  const body = changesOf(release, kept);
  if (body !== undefined) return { status: 200, body };
  throw new InvalidParameterError(
    `the changes of release ${number} are unknown, because the one before it is no longer kept`,
  );
}
