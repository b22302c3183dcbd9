/** The states that a program has to reach after a step. Pure. */
import type { Host } from "../../src/lab/host.ts";
import type { Sample } from "./clients/client-process.ts";
import type { StackService } from "./deployment.ts";
import type { Container } from "./stage.ts";

/** One program at one moment. */
export interface View {
  readonly services: readonly StackService[];
  readonly containers: readonly Container[];
  /** Its containers before the step. */
  readonly before: readonly Container[];
  /** The client's recent results. */
  readonly samples: readonly Sample[];
  readonly target: Host;
  readonly areNodesReady: boolean;
}

/** Names what is missing. Undefined when the goal is reached. */
export type Goal = (view: View) => string | undefined;

export const whole: Goal = (view) =>
  view.areNodesReady
    ? (missingTasks(view, view.services) ?? clientsError(view))
    : "a node is not ready";

/** The scene in which each operation begins. */
export const asDeployed: Goal = (view) => {
  const { harm = {}, hasFailedOver } =
    view.samples.findLast((sample) => sample.kind === "checked")?.condition ?? {};
  const [kind] = Object.entries(harm).find(([, count]) => count > 0) ?? [];
  if (kind !== undefined) return `it has ${kind}`;
  if (hasFailedOver === true) return "it has failed over";
  return whole(view) ?? (usesTarget(view) ? undefined : `no task runs on ${view.target.name}`);
};

export const updated: Goal = (view) => {
  const names = view.services.filter(({ hasVersion }) => hasVersion).map(({ name }) => name);
  if (names.length === 0) return "no service has the new version";
  const old = view.before.filter(({ service }) => names.includes(service)).map(({ id }) => id);
  return view.containers.some(({ id }) => old.includes(id)) ? "an old task runs" : whole(view);
};

export const untouched: Goal = (view) => {
  const ids = view.containers.map(({ id }) => id);
  return view.before.every(({ id }) => ids.includes(id)) ? whole(view) : "a task was replaced";
};

export const stopped: Goal = ({ containers }) =>
  containers.length === 0 ? undefined : `${containers.length} tasks run`;

/** A program with a pinned task cannot be whole without the target. */
export const movedAway: Goal = (view) => {
  if (usesTarget(view)) return `a task runs on ${view.target.name}`;
  const movable = view.services.filter(({ isPinned }) => !isPinned);
  return (
    missingTasks(view, movable) ??
    (movable.length === view.services.length ? clientsError(view) : undefined)
  );
};

/** Only the client's outage counts. */
export const anyState: Goal = () => undefined;

function usesTarget({ containers, target }: View): boolean {
  return containers.some(({ host }) => host === target);
}

function missingTasks({ containers }: View, services: readonly StackService[]): string | undefined {
  for (const { name, replicas } of services) {
    const own = containers.filter(({ service }) => service === name);
    if (own.length !== replicas) return `${name} runs ${own.length} of ${replicas} tasks`;
    if (own.some(({ isWanted }) => !isWanted)) return `a task of ${name} starts or stops`;
  }
  return undefined;
}

function clientsError({ samples }: View): string | undefined {
  const use = samples.findLast(({ kind }) => kind === "served" || kind === "not served");
  const check = samples.findLast(({ kind }) => kind === "checked" || kind === "check failed");
  if (use === undefined || check === undefined) return "its client waits";
  const failure = [use, check].find((sample) => "error" in sample);
  return failure && `${failure.kind}: ${failure.error}`;
}
