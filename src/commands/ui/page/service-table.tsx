/** The services, grouped by stack. */
import { memo } from "preact/compat";
import { useLayoutEffect, useRef } from "preact/hooks";
import type { OverviewService } from "../../../daemon/api/weft/reports/overview-answer.ts";
import { HISTORY_STEPS } from "../../../shared/mesh/traffic-history.ts";
import type { ClusterUsage, UIState } from "../ui-state.ts";
import { Breakable } from "./breakable.tsx";
import { SPARKLINE_HEIGHT, sparklineOf } from "./chart-points.ts";
import {
  conditionText,
  countText,
  cpuText,
  imageText,
  memoryText,
  portsText,
  rateText,
  releaseText,
  stackPrefix,
  tasksText,
} from "./format.ts";
import { isFolded, isNarrowed, type ListChoice } from "./list-choice.ts";
import { toneOfService } from "./looks.ts";
import { hasProblem } from "./problems.ts";
import { choose, linkTo } from "./route.ts";
import { isUpdating, rateOf, type StackGroup, seriesOf } from "./service-list.ts";
import { ToneMark } from "./tone-mark.tsx";

/** The number of host names in a service's row. Further ones are counted. Its panel has them. */
const ROUTES_LISTED = 2;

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
  readonly choice: ListChoice;
  readonly chosen: string | undefined;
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
  const { state, usage, stack, services, chosen, choice } = props;
  const isOpen = !isFolded(stack, choice);
  const folded = isOpen ? [...choice.folded, stack] : choice.folded.filter((one) => one !== stack);
  // A stack can have the name of a property of all objects.
  const release = Object.hasOwn(state.releases, stack) ? state.releases[stack] : undefined;
  const problemCount = services.filter(hasProblem).length;
  return (
    <tbody>
      {(stack !== "" || props.stacks.length > 1 || !isOpen) && (
        <tr class="stack">
          <th scope="rowgroup">
            <button
              type="button"
              aria-expanded={isOpen}
              disabled={isNarrowed(choice)}
              onClick={() => choose({ folded }, "replaceState")}
            >
              {stack || "No stack"} <small>{countText(services.length, "service")}</small>
              {problemCount > 0 && (
                <small class="failing toned">{problemCount} with problems</small>
              )}
              {state.upkeep.maintenance.includes(stack) && (
                <span class="badge warning toned" title="Its host names answer 503">
                  in maintenance
                </span>
              )}
              {release !== undefined && (
                <small
                  class={release.Result === "failed" ? "release failing toned" : "release"}
                  title={new Date(release.Since).toLocaleString()}
                >
                  {releaseText(release, state.at)}
                </small>
              )}
            </button>
          </th>
        </tr>
      )}
      {isOpen &&
        services.map((service) => {
          const measured = service.Running > 0 ? usage.services[service.ID] : undefined;
          const ports = seriesOf(service);
          const since = service.Routes === undefined ? 0 : state.openedAt;
          const series = { ports, since, now: state.at, steps: state.steps, field: 0 } as const;
          const hasRate = ports.length > 0 && state.rates !== null;
          return (
            <ServiceRow
              key={service.ID}
              service={service}
              isChosen={service.ID === chosen}
              cpu={cpuText(measured?.CPUPercent)}
              memory={memoryText(measured?.MemoryBytes)}
              rate={hasRate ? rateText(rateOf(service, state.rates)[0]) : ""}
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

/** One service's row. It gets its figures as text, so it is drawn again only when it looks different. */
const ServiceRow = memo(function ServiceRow(props: ServiceRowProps) {
  const { service, isChosen, cpu, memory, rate, sparkline } = props;
  const { ID, Name, Condition, Summary, Causes, Restarts, Image } = service;
  const tone = toneOfService(service);
  const ports = portsText(service, ROUTES_LISTED);
  const row = useRef<HTMLTableRowElement>(null);
  useLayoutEffect(() => {
    if (isChosen) row.current?.scrollIntoView({ block: "nearest" });
  }, [isChosen]);
  return (
    <tr ref={row} class={tone} aria-current={isChosen} onClick={() => location.assign(linkTo(ID))}>
      <th scope="row" class="name" title={Name}>
        <ToneMark tone={tone} label={conditionText(service)} />{" "}
        <a href={linkTo(ID)}>
          <Breakable text={Name.slice(stackPrefix(service).length)} />
        </a>
      </th>
      <td class="state" title={Causes[0]?.Problem ?? Summary}>
        {conditionText(service)}
        {Condition !== "updating" && isUpdating(service) && <small> updating</small>}
      </td>
      <td class="count number" title={Summary}>
        {tasksText(service)}
      </td>
      <td class={`restarts number ${Restarts === 0 ? "none" : ""}`}>{Restarts}</td>
      <td class="cpu number">{cpu}</td>
      <td class="memory number">{memory}</td>
      <td class="image" title={Image}>
        <Breakable text={imageText(Image)} />
      </td>
      <td class="ports" title={portsText(service)}>
        {ports !== "" && <Breakable text={ports} />}
      </td>
      <td class="rate number">
        {sparkline !== "" && (
          <svg viewBox={`0 0 ${HISTORY_STEPS} ${SPARKLINE_HEIGHT}`} aria-hidden="true">
            <path d={sparkline} />
          </svg>
        )}
        <span>{rate}</span>
      </td>
    </tr>
  );
});
