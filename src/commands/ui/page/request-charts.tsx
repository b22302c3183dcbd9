/** The requests for a service's host names at all nodes. The nodes keep no history of them. */

import type { OverviewService } from "../../../daemon/api/weft/reports/overview-answer.ts";
import { latencyText, requestKey, statusText } from "../request-counts.ts";
import type { UIState } from "../ui-state.ts";
import { rateText } from "./format.ts";
import { marksOfService } from "./looks.ts";
import { FactList } from "./panel.tsx";
import { TrafficChart } from "./traffic-chart.tsx";

/** The time over which statuses and latencies are summed. */
const RECENT_MS = 60_000;

export interface RequestChartsProps {
  readonly service: OverviewService;
  readonly state: UIState;
}

export function RequestCharts({ service: { ID }, state }: RequestChartsProps) {
  const { at: now, steps, openedAt: since } = state;
  const recent = steps.filter(({ at }) => at > now - RECENT_MS);
  const marks = marksOfService(ID, state);
  const shared = { now, steps, since, marks, field: 0, format: rateText } as const;
  const failed = [requestKey(ID, "5xx")];
  return (
    <section>
      <h3>Requests in the last minute</h3>
      <FactList
        facts={{
          Status: statusText(ID, recent) || (state.rates === null ? "unknown" : "no requests"),
          Latency: latencyText(ID, recent),
        }}
      />
      <h3>Requests since the page was opened</h3>
      <div class="charts">
        <TrafficChart {...shared} ports={[requestKey(ID)]} label="Requests per second" />
        <TrafficChart {...shared} ports={failed} label="Status 5xx per second" tone="failing" />
      </div>
    </section>
  );
}
