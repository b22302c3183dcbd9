/** `/weft/stacks/NAME/releases`: the kept releases of a stack. */
import { defined, present } from "../../../../base/data/defined.ts";
import { judgeRelease } from "../../../../manager/releases/judge-release.ts";
import { runningRelease } from "../../../../manager/releases/running-release.ts";
import { type Release, releasesOf } from "../../../../manager/store/records/releases.ts";
import type { Snapshot } from "../../../../manager/store/store.ts";
import { type Answer, type ApiCall, param } from "../../request/call.ts";
import { requireManager } from "../../request/manager.ts";
import { makingText, type ReleaseAnswer } from "./stack-answers.ts";

export function listReleases(call: ApiCall): Answer {
  const snapshot = requireManager(call.context).store.view();
  const stack = param(call, "name");
  const [last, ...earlier] = releaseAnswers(snapshot, stack);
  const Canary = waitingCanaryOf(snapshot, stack, call.context.clock.now());
  return { status: 200, body: last ? [{ ...last, ...defined({ Canary }) }, ...earlier] : [] };
}

function waitingCanaryOf(snapshot: Snapshot, stack: string, nowMs: number): string | undefined {
  const release = releasesOf(snapshot, stack).at(-1);
  if (release?.state.kind !== "under way") return undefined;
  const verdict = judgeRelease(snapshot, release, release.state.way, nowMs);
  return verdict.kind === "canary" ? verdict.service : undefined;
}

/** The stack's releases, the newest first. */
export function releaseAnswers(snapshot: Snapshot, stack: string): readonly ReleaseAnswer[] {
  const releases = releasesOf(snapshot, stack);
  const running = runningRelease(snapshot, stack);
  return releases.toReversed().map((release) => ({
    Number: release.number,
    CreatedAt: release.createdAt,
    User: release.user,
    Files: [...release.files, ...(release.envFiles ?? [])],
    ...defined({ Commit: release.commit, Repeats: release.repeats }),
    Result: release.state.kind,
    ...endOf(release, releases),
    ...present({ Runs: release === running }),
  }));
}

function endOf({ state }: Release, releases: readonly Release[]): Partial<ReleaseAnswer> {
  switch (state.kind) {
    case "under way":
      return {};
    case "good":
      return { EndedAt: state.at };
    case "failed": {
      const { service, reason, task, causes } = state.failure;
      const Causes = causes?.map(({ problem, fix, output }) => ({
        Problem: problem,
        Fix: fix,
        ...defined({ Output: output && { Of: output.of, Lines: output.lines } }),
      }));
      const Failure = {
        Service: service,
        ...defined({ TaskID: task?.hasNoLog ? undefined : task?.id, Error: task?.error, Causes }),
        IsUndone: state.isUndone,
        Stayed: state.stayed.map((stay) => ({
          Service: stay.service,
          As: stay.as,
          ...(stay.as === "refused" && { Reason: stay.reason }),
        })),
      };
      const recovery = defined({ Recovered: state.hasRecovered });
      return { EndedAt: state.at, Reason: `${service}: ${reason}`, Failure, ...recovery };
    }
    case "replaced": {
      const { at: EndedAt, by } = state;
      if ("service" in by) return { EndedAt, Reason: `another command has changed ${by.service}` };
      const { user = "somebody", repeats } =
        releases.find(({ number }) => number === by.release) ?? {};
      return { EndedAt, Reason: makingText(user, by.release, repeats) };
    }
  }
}
