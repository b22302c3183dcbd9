/** The problems and failed releases that `weft notify` reports. The problems are those of `weft why`. Pure. */
import type { Sighting } from "../../../../manager/alerts/alert-step.ts";
import { safeTextOf } from "../../../../manager/alerts/safe-texts.ts";
import { namesOf } from "../../../../manager/causes/words.ts";
import type { FailedRelease, Problem } from "../../../../manager/store/records/alert-records.ts";
import { releasesIn, releasesOf } from "../../../../manager/store/records/releases.ts";
import type { Snapshot } from "../../../../manager/store/store.ts";
import { stackOf } from "../../../../shared/cluster/services/start-order.ts";
import type { WhyAnswer, WhyCause, WhyService } from "../reports/why-answer.ts";

export function sightingOf(snapshot: Snapshot, why: WhyAnswer, sinceMs: number): Sighting {
  const problemOf = (
    about: Problem["about"],
    name: string,
    cause: WhyCause,
    summary?: string,
  ): Problem => {
    const tasks = cause.TaskIDs.flatMap((id) => snapshot.get("task", id) ?? []);
    const text = safeTextOf({ kind: cause.Kind, problem: cause.Problem }, tasks);
    return {
      about,
      name,
      kind: cause.Kind,
      severity: cause.Severity,
      text: summary ? `${text} (${summary})` : text,
    };
  };
  return {
    cluster: clusterNameOf(snapshot),
    problems: [
      ...why.Nodes.flatMap(({ Hostname, Causes }) =>
        Causes.map((cause) =>
          // `weft why` lists it with the leader, and another leader must not make it a new problem.
          cause.Kind === "snapshot"
            ? problemOf("cluster", "", cause)
            : problemOf("node", Hostname, cause),
        ),
      ),
      ...why.Services.flatMap((service) =>
        service.Causes.filter(
          ({ Kind }) => Kind !== "rolled-back" || !hasFailedRelease(snapshot, service),
        ).map((cause) => problemOf("service", service.Name, cause, service.Summary)),
      ),
    ],
    releases: failedReleases(snapshot, sinceMs),
  };
}

/** Names the cluster by its nodes, because it has no name of its own. */
export function clusterNameOf(snapshot: Snapshot): string {
  return namesOf(snapshot.list("node"));
}

/** Whether the last release of the service's stack has failed. Such a release has its own message. */
function hasFailedRelease(snapshot: Snapshot, { ID }: WhyService): boolean {
  const stack = stackOf(snapshot.get("service", ID)?.spec ?? { labels: {} });
  return releasesOf(snapshot, stack ?? "").at(-1)?.state.kind === "failed";
}

/** The releases that have failed since that time. Their reason and output stay in the cluster, because they can quote a log. */
function failedReleases(snapshot: Snapshot, sinceMs: number): ReadonlyMap<string, FailedRelease> {
  const failed = new Map<string, FailedRelease>();
  for (const { stack, number, createdAt, user, state } of [
    ...releasesIn(snapshot).values(),
  ].flat()) {
    if (state.kind !== "failed" || Date.parse(state.at) < sinceMs) continue;
    const release = {
      stack,
      release: number,
      service: state.failure.service,
      user,
      undone: state.isUndone,
    };
    failed.set(`${stack} ${number} ${createdAt}`, release);
  }
  return failed;
}
