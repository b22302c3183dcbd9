/** Services that keep an old version of a secret or config. */
import { command } from "../../../base/text/shell-command.ts";
import { oldVersionsIn, PAYLOAD_KINDS, payloadName } from "../../store/queries/payload-versions.ts";
import { withoutPacks } from "../../store/records/releases.ts";
import { type Cause, cause } from "../cause.ts";
import type { Subject } from "../subject.ts";

export function payloadCauses({ snapshot, service }: Subject): readonly Cause[] {
  return PAYLOAD_KINDS.flatMap((kind) => {
    const old = oldVersionsIn(
      snapshot,
      kind,
      withoutPacks(service.spec.taskTemplate.containerSpec),
    );
    return [...new Set(old.map(payloadName))].map((name) =>
      cause({
        kind: "old-version",
        severity: "warning",
        harm: "none",
        problem: `the service uses an old version of the ${kind} ${name}`,
        fix: `Deploy its stack again, or run ${command("weft", kind, "set", name, "FILE")} with the content that all services should have.`,
      }),
    );
  });
}
