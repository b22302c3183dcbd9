/** The services, grouped by stack. */
import { memo } from "preact/compat";
import { useEffect, useRef } from "preact/hooks";
import type { OverviewService } from "../../../daemon/api/weft/reports/overview-answer.ts";
import { HISTORY_STEPS } from "../../../shared/mesh/traffic-history.ts";
import type { ClusterUsage, UIState } from "../ui-state.ts";
import { SPARKLINE_HEIGHT, sparklineOf } from "./chart-points.ts";
import {
  countText,
  cpuText,
  imageText,
  memoryText,
  portsText,
  rateText,
  stackPrefix,
  tasksText,
} from "./format.ts";
import { toneOfService } from "./looks.ts";
import { hasProblem } from "./problems.ts";
import { linkTo } from "./route.ts";
import { isUpdating, rateOf, type StackGroup, seriesOf } from "./service-list.ts";
import { ToneMark } from "./tone-mark.tsx";

/** Each head with the class of its column. Narrow tables leave some columns out. */
const COLUMNS = {
  Service: "name",
  State: "state",
  Tasks: "count number",
  Restarts: "restarts number",
  CPU: "cpu number",
  Memory: "memory number",
  Image: "image",
  Ports: "ports",
  "Conn/s": "rate number",
};

export interface ServiceTableProps {
  readonly state: UIState;
  readonly usage: ClusterUsage;
  readonly stacks: readonly StackGroup[];
  readonly folded: ReadonlySet<string>;
  readonly chosen: string | undefined;
  readonly onFold: (stack: string) => void;
}

export function ServiceTable(props: ServiceTableProps) {
  const { state, stacks } = props;
  const isEmpty = Object.keys(state.services).length === 0;
  return (
    <section aria-label="Services" class="services card">
      <table>
        <thead>
          <tr>
            {Object.entries(COLUMNS).map(([head, classes]) => (
              <th key={head} scope="col" class={classes}>
                {head}
              </th>
            ))}
          </tr>
        </thead>
        {stacks.map((group) => (
          <Stack key={group.stack} {...props} {...group} />
        ))}
      </table>
      {stacks.length === 0 && (
        <p class="none">{isEmpty ? "The cluster has no services." : "No service matches."}</p>
      )}
    </section>
  );
}

function Stack(props: ServiceTableProps & StackGroup) {
  const { state, usage, stack, services, chosen, onFold } = props;
  const isFolded = props.folded.has(stack);
  const problemCount = services.filter(hasProblem).length;
  return (
    <tbody>
      {(stack !== "" || props.stacks.length > 1 || isFolded) && (
        <tr class="stack">
          <th scope="rowgroup">
            <button type="button" aria-expanded={!isFolded} onClick={() => onFold(stack)}>
              {stack || "No stack"} <small>{countText(services.length, "service")}</small>
              {problemCount > 0 && (
                <small class="failing toned">{problemCount} with problems</small>
              )}
            </button>
          </th>
        </tr>
      )}
      {!isFolded &&
        services.map((service) => {
          const measured = service.Running > 0 ? usage.services[service.ID] : undefined;
          const ports = seriesOf(service);
          const series = { ports, now: state.at, steps: state.steps, field: 0 } as const;
          return (
            <ServiceRow
              key={service.ID}
              service={service}
              isChosen={service.ID === chosen}
              cpu={cpuText(measured?.CPUPercent)}
              memory={memoryText(measured?.MemoryBytes)}
              rate={ports.length === 0 ? "" : rateText(rateOf(service, state.rates)[0])}
              sparkline={ports.length === 0 ? "" : sparklineOf(series)}
            />
          );
        })}
    </tbody>
  );
}

interface ServiceRowProps {
  readonly service: OverviewService;
  readonly isChosen: boolean;
  readonly cpu: string;
  readonly memory: string;
  readonly rate: string;
  readonly sparkline: string;
}

/** A row gets its figures as text, so it is drawn again only when it looks different. */
const ServiceRow = memo(function ServiceRow(props: ServiceRowProps) {
  const { service, isChosen, cpu, memory, rate, sparkline } = props;
  const { ID, Name, Condition, Summary, Causes, Restarts, Image } = service;
  const tone = toneOfService(service);
  const prefix = stackPrefix(service);
  const row = useRef<HTMLTableRowElement>(null);
  useEffect(() => {
    if (isChosen) row.current?.scrollIntoView({ block: "nearest" });
  }, [isChosen]);
  return (
    <tr ref={row} class={tone} aria-current={isChosen} onClick={() => location.assign(linkTo(ID))}>
      <th scope="row" class="name" title={Name}>
        <ToneMark tone={tone} label={Condition} />{" "}
        <a href={linkTo(ID)}>
          {prefix !== "" && <span class="prefix">{prefix}</span>}
          {Name.slice(prefix.length)}
        </a>
      </th>
      <td class="state" title={Causes[0]?.Problem ?? Summary}>
        {Condition}
        {Condition !== "updating" && isUpdating(service) && <small> updating</small>}
      </td>
      <td class="count number" title={Summary}>
        {tasksText(service)}
      </td>
      <td class={`restarts number ${Restarts === 0 ? "none" : ""}`}>{Restarts}</td>
      <td class="cpu number">{cpu}</td>
      <td class="memory number">{memory}</td>
      <td class="image" title={Image}>
        {imageText(Image)}
      </td>
      <td class="ports" title={portsText(service)}>
        {portsText(service)}
      </td>
      <td class="rate number">
        {sparkline !== "" && (
          <svg viewBox={`0 0 ${HISTORY_STEPS} ${SPARKLINE_HEIGHT}`} aria-hidden="true">
            <polyline points={sparkline} />
          </svg>
        )}
        <span>{rate}</span>
      </td>
    </tr>
  );
});
