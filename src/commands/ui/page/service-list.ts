/** Which services the page lists, and in which order. Pure. */
import type { OverviewService } from "../../../daemon/api/weft/overview-answer.ts";
import type { Carried, UIState } from "../ui-state.ts";

export const SHOWN = ["all", "with problems", "updating"] as const;
export const SORTS = ["name", "connections", "traffic", "tasks"] as const;

export interface ListChoice {
  readonly text: string;
  readonly shown: (typeof SHOWN)[number];
  readonly sort: (typeof SORTS)[number];
}

export function hasProblem({ Mode, Running, Desired, Update }: OverviewService): boolean {
  return (Mode !== "job" && Running < Desired) || (Update?.State.endsWith("paused") ?? false);
}

export function isUpdating({ Update }: OverviewService): boolean {
  return Update?.State === "updating" || Update?.State === "rollback_started";
}

/** "tcp/8080", the key of what a port carries. */
export function portKeyOf(port: OverviewService["Ports"][number]): string {
  return `${port.Protocol}/${port.PublishedPort}`;
}

export function rateOf(service: OverviewService, rates: UIState["rates"]): Carried {
  let [connections, bytes] = [0, 0];
  for (const port of service.Ports) {
    const rate = rates[portKeyOf(port)] ?? [0, 0];
    connections += rate[0];
    bytes += rate[1];
  }
  return [connections, bytes];
}

/** The text is looked for in the name, the image and the ports. */
export function listedServices(state: UIState, choice: ListChoice): readonly OverviewService[] {
  const words = choice.text.toLowerCase().split(/\s+/).filter(Boolean);
  const found = Object.values(state.services).filter((service) => {
    if (choice.shown === "with problems" && !hasProblem(service)) return false;
    if (choice.shown === "updating" && !isUpdating(service)) return false;
    const ports = service.Ports.map(({ PublishedPort }) => `:${PublishedPort}`).join(" ");
    const text = `${service.Name} ${service.Image} ${ports}`.toLowerCase();
    return words.every((word) => text.includes(word));
  });
  const weight = (service: OverviewService): number => {
    if (choice.sort === "tasks") return -service.Running;
    const [connections, bytes] = rateOf(service, state.rates);
    return choice.sort === "name" ? 0 : choice.sort === "traffic" ? -bytes : -connections;
  };
  const weights = new Map(found.map((service) => [service, weight(service)]));
  return found.sort(
    (a, b) =>
      (weights.get(a) ?? 0) - (weights.get(b) ?? 0) ||
      a.Name.localeCompare(b.Name, "en", { numeric: true }),
  );
}
