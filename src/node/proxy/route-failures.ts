/** Finds the routes whose requests fail, from the growth of their counts. Weft sends no requests of its own. Pure. */

import { defined } from "../../base/data/defined.ts";
import type { FailingRoute } from "../../shared/cluster/objects/proxy-problem.ts";
import { sameValue } from "../../shared/cluster/same-value.ts";
import { type ProxyRoute, routeID } from "./proxy.ts";
import type { Outcomes } from "./route-counts.ts";

/** Tasks that have answered before count as failing after so many failures in a row. */
const LAPSES_MIN = 3;
/** A healthy program sends 400 or 5xx at times. So many of them without another response count as a failure. */
export const ERRORS_MIN = 5;
/** Failures are forgotten after this time, because the node may get no further request. */
export const FAILURE_MEMORY_MS = 300_000;

interface History {
  /** The live servers. Other ones begin a new history. */
  readonly servers: string;
  readonly hasAnswered: boolean;
  /** The counts before the present run of failures. */
  readonly before: Outcomes;
  readonly last: Outcomes;
  readonly changedAt: number;
}

/** The counts must come from one process. */
export class RouteFailures {
  #histories = new Map<string, History>();

  look(
    routes: readonly ProxyRoute[],
    counts: ReadonlyMap<string, Outcomes>,
    now: number,
  ): readonly FailingRoute[] {
    const earlier = this.#histories;
    this.#histories = new Map();
    return routes.flatMap((route) => {
      const id = routeID(route);
      const [servers, last] = [liveServers(route), counts.get(id)];
      if (servers === "" || last === undefined) return [];
      const fresh = { servers, hasAnswered: false, before: last, last, changedAt: now };
      const history = continued(earlier.get(id), fresh);
      this.#histories.set(id, history);
      const kind = failureOf(history);
      return kind ? { serviceID: route.serviceID, kind, ...defined({ name: route.name }) } : [];
    });
  }
}

function liveServers({ servers }: ProxyRoute): string {
  const live = servers.filter(({ state }) => state === "live");
  return live
    .map(({ scheme, address, port }) => [scheme, address, port].join())
    .sort()
    .join();
}

function continued(known: History | undefined, fresh: History): History {
  if (known?.servers !== fresh.servers) return fresh;
  const { last, changedAt } = fresh;
  if (last.answered !== known.last.answered) return { ...fresh, hasAnswered: true };
  const hasAnswered = known.hasAnswered || last.erred !== known.last.erred;
  if (!sameValue(last, known.last)) return { ...known, hasAnswered, last, changedAt };
  return changedAt - known.changedAt < FAILURE_MEMORY_MS ? known : { ...known, before: last };
}

function failureOf({ hasAnswered, before, last }: History): FailingRoute["kind"] | undefined {
  const unanswered = last.unanswered - before.unanswered;
  if (last.erred - before.erred >= ERRORS_MIN) return "erring";
  if (hasAnswered) return unanswered >= LAPSES_MIN ? "lapsed" : undefined;
  if (last.rejected - before.rejected >= ERRORS_MIN) return "rejected";
  return unanswered > 0 ? "unanswered" : undefined;
}
