/** The list of services, with search, filter and order. */
import { useEffect, useRef, useState } from "preact/hooks";
import type { OverviewService } from "../../../daemon/api/weft/overview-answer.ts";
import type { UIState } from "../ui-state.ts";
import { bytesText, rateText } from "./format.ts";
import {
  hasProblem,
  isUpdating,
  type ListChoice,
  listedServices,
  portKeyOf,
  rateOf,
} from "./service-list.ts";
import { TrafficChart } from "./traffic-chart.tsx";

export interface ServiceTableProps {
  readonly state: UIState;
  readonly choice: ListChoice;
  readonly chosen: string | undefined;
  readonly onChoose: (serviceID: string) => void;
}

export function ServiceTable({ state, choice, chosen, onChoose }: ServiceTableProps) {
  const services = listedServices(state, choice);
  const onKeyDown = (event: KeyboardEvent) => {
    const step = { ArrowDown: "nextElementSibling", ArrowUp: "previousElementSibling" }[event.key];
    if (step === undefined || !(event.target instanceof Element)) return;
    const row = event.target.closest("li")?.[step as "nextElementSibling"];
    row?.querySelector("button")?.focus();
    event.preventDefault();
  };
  return (
    <section aria-label="Services">
      {services.length === 0 && <p class="none">No service matches.</p>}
      <ul class="services" onKeyDown={onKeyDown}>
        {services.map((service) => (
          <ServiceRow
            key={service.ID}
            service={service}
            state={state}
            onChoose={onChoose}
            isChosen={service.ID === chosen}
          />
        ))}
      </ul>
    </section>
  );
}

interface ServiceRowProps {
  readonly service: OverviewService;
  readonly state: UIState;
  readonly isChosen: boolean;
  readonly onChoose: (serviceID: string) => void;
}

function ServiceRow({ service, state, isChosen, onChoose }: ServiceRowProps) {
  const [row, isSeen] = useSeen();
  const [connections, bytes] = rateOf(service, state.rates);
  const ports = service.Ports.map(portKeyOf);
  return (
    <li ref={row} class={hasProblem(service) ? "troubled" : ""}>
      <button type="button" aria-pressed={isChosen} onClick={() => onChoose(service.ID)}>
        <strong>{service.Name}</strong>
        <span class="replicas" title="running / wanted">
          {service.Running}/{service.Desired}
        </span>
        <span class="ports">{service.Ports.map((port) => `:${port.PublishedPort}`).join(" ")}</span>
        <span class="update">{isUpdating(service) ? service.Update?.State : ""}</span>
        <span class="rate">{ports.length > 0 && `${rateText(connections)} conn/s`}</span>
        <span class="rate">{ports.length > 0 && `${bytesText(bytes)}/s`}</span>
        {isSeen && ports.length > 0 && (
          <TrafficChart
            ports={ports}
            field={0}
            width={110}
            height={24}
            now={state.at}
            steps={state.steps}
            label={`connections to ${service.Name} in the last 15 minutes`}
          />
        )}
      </button>
    </li>
  );
}

/** Charts of a thousand rows would cost more than the rest of the page: only rows on the screen have one. */
function useSeen() {
  const element = useRef<HTMLLIElement>(null);
  const [isSeen, setSeen] = useState(false);
  useEffect(() => {
    if (element.current === null) return;
    const observer = new IntersectionObserver((entries) => {
      setSeen(entries.at(-1)?.isIntersecting ?? false);
    });
    observer.observe(element.current);
    return () => observer.disconnect();
  }, []);
  return [element, isSeen] as const;
}
