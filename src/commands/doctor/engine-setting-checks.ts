/** Judges the settings of the Docker Engine, from its `GET /info`. Pure. */
import { settingProblems } from "../../node/engine/docker/engine-settings.ts";
import { decodeInfo } from "../../shared/docker/engine-objects.ts";
import { type Finding, findingOf, warn } from "./finding.ts";

/** Nothing for settings that work. */
export function settingFindings(answer: unknown): Finding[] {
  const info = decodeInfo(answer);
  const authorization = info.Plugins.Authorization;
  const findings = [
    ...settingProblems(info).map((found) => findingOf(found, "Engine")),
    authorization.length > 0 &&
      warn(
        "Engine",
        `authorization-plugins (${authorization.join(", ")}) do not see commands about the cluster`,
        "give access to Weft's socket only to users who may be root",
      ),
  ];
  return findings.filter((finding) => finding !== false);
}
