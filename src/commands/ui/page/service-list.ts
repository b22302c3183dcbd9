/** Which services the page lists, and in which order. Pure. */

import type {
  OverviewService,
  OverviewTask,
} from "../../../daemon/api/weft/reports/overview-answer.ts";
import { requestKey } from "../request-counts.ts";
import type { Carried, ClusterUsage, UIState } from "../ui-state.ts";
import { inOrder } from "./format.ts";
import type { ListChoice } from "./list-choice.ts";
import { hasEnded, taskName } from "./looks.ts";
import { hasProblem } from "./problems.ts";

export interface StackGroup {
  /** The stack's name. Empty for the services without a stack. */
  readonly stack: string;
  readonly services: readonly OverviewService[];
}

export function isUpdating({ Update }: OverviewService): boolean {
  return Update?.State === "updating" || Update?.State === "rollback_started";
}

/** The key of what a port carries: "tcp/8080", or "udp/53#2" for a further service of the port. */
export function portKeyOf(port: Omit<OverviewService["Ports"][number], "Mode">): string {
  return `${port.Protocol}/${port.PublishedPort}${port.Sharer === undefined ? "" : `#${port.Sharer}`}`;
}

/** The series of a service's traffic. A request counts as a connection. */
export function seriesOf({ ID, Ports, Routes }: OverviewService): readonly string[] {
  return [...Ports.map(portKeyOf), ...(Routes === undefined ? [] : [requestKey(ID)])];
}

export function rateOf(service: OverviewService, rates: UIState["rates"]): Carried {
  let [connections, bytes] = [0, 0];
  for (const key of seriesOf(service)) {
    const rate = rates?.[key] ?? [0, 0];
    connections += rate[0];
    bytes += rate[1];
  }
  return [connections, bytes];
}

/** The found services by stack. Each stack stands where its first service sorts. By name, the services without a stack come last. */
export function listedStacks(
  state: UIState,
  usage: ClusterUsage,
  choice: ListChoice,
): readonly StackGroup[] {
  const weighted = foundServices(state, choice).map((service) => ({
    service,
    stack: service.Stack ?? "",
    weight: WEIGHTS[choice.sort](service, state, usage),
  }));
  weighted.sort(
    (a, b) =>
      b.weight - a.weight ||
      Number(a.stack === "") - Number(b.stack === "") ||
      inOrder(a.stack, b.stack) ||
      inOrder(a.service.Name, b.service.Name),
  );
  return Array.from(
    Map.groupBy(weighted, ({ stack }) => stack),
    ([stack, members]) => ({ stack, services: members.map(({ service }) => service) }),
  );
}

type Weight = (service: OverviewService, state: UIState, usage: ClusterUsage) => number;

const WEIGHTS: Readonly<Record<ListChoice["sort"], Weight>> = {
  name: () => 0,
  restarts: ({ Restarts }) => Restarts,
  CPU: ({ ID }, _, usage) => usage.services[ID]?.CPUPercent ?? 0,
  memory: ({ ID }, _, usage) => usage.services[ID]?.MemoryBytes ?? 0,
  connections: (service, { rates }) => rateOf(service, rates)[0],
  traffic: (service, { rates }) => rateOf(service, rates)[1],
  tasks: ({ Running }) => Running,
};

/** The search word for the services with a task on that node. */
export function nodeWord(hostname: string): string {
  return `node:${hostname}`.toLowerCase();
}

export function wordsOf(text: string): readonly string[] {
  return text.toLowerCase().split(/\s+/).filter(Boolean);
}

/** The services that match the filter and each word. A word names a node or a task, or is part of the service's description. */
function foundServices(state: UIState, { text, shown }: ListChoice): readonly OverviewService[] {
  const words = wordsOf(text).map((word) => ({ word, ofTasks: servicesOfTasks(word, state) }));
  return Object.values(state.services).filter((service) => {
    if (shown === "with problems" && !hasProblem(service)) return false;
    if (shown === "updating" && !isUpdating(service)) return false;
    const { ID, Name, Stack = "", Image, Ports, Routes = [] } = service;
    const ports = Ports.map(({ PublishedPort, Protocol }) => `:${PublishedPort}/${Protocol}`);
    const described = [Name, Stack, Image, ...Routes, ...ports].join(" ").toLowerCase();
    return words.every(({ word, ofTasks }) => ofTasks.has(ID) || described.includes(word));
  });
}

/** The services of the tasks that the word names: by their node, as "n2" or "node:n2", or by their name, as "web.1". */
function servicesOfTasks(word: string, state: UIState): ReadonlySet<string> {
  const isOnNode = (task: OverviewTask) => {
    const host = state.nodes[task.NodeID]?.Hostname;
    return host !== undefined && !hasEnded(task) && [word, nodeWord(word)].includes(nodeWord(host));
  };
  // A container's name ends with its task's ID.
  const isNamed = (task: OverviewTask) =>
    word.includes(".") && `${taskName(task, state)}.${task.ID}`.toLowerCase().includes(word);
  const tasks = Object.values(state.tasks).filter((task) => isOnNode(task) || isNamed(task));
  return new Set(tasks.map(({ ServiceID }) => ServiceID));
}

/** The ID after or before the chosen one. Without a chosen one it is the first or the last. */
export function neighbourOf(
  ids: readonly string[],
  chosen: string | undefined,
  step: 1 | -1,
): string | undefined {
  const index = chosen === undefined ? -1 : ids.indexOf(chosen);
  if (index === -1) return ids.at(step === 1 ? 0 : -1);
  return ids[index + step] ?? chosen;
}
