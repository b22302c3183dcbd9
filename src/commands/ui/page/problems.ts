/** The cluster's problems, and its health as a whole. The managers word each cause. Pure. */

import type {
  OverviewNode,
  OverviewService,
} from "../../../daemon/api/weft/reports/overview-answer.ts";
import type { WhyCause } from "../../../daemon/api/weft/reports/why-answer.ts";
import type { UIService, UIState } from "../ui-state.ts";
import type { ClusterView } from "./cluster-view.ts";
import { countText, inOrder } from "./format.ts";
import { newestTaskWithLog, type Tone, toneOfService } from "./looks.ts";

export interface Problem
  extends Pick<WhyCause, "Output" | "Checked" | "Severity" | "Problem" | "Fix"> {
  readonly Kind?: WhyCause["Kind"];
  readonly of: "node" | "service";
  readonly id: string;
  readonly name: string;
  /** The task whose log is most likely to explain it. */
  readonly taskID: string | undefined;
}

/** All problems: failures before warnings, and nodes before services, because a node's fault often causes theirs. */
export function problemsOf(state: UIState): readonly Problem[] {
  const all = [
    ...Object.values(state.nodes).flatMap(problemsOfNode),
    ...Object.values(state.services).flatMap((service) => problemsOfService(service, state)),
  ];
  return all.sort(
    (a, b) => inOrder(a.Severity, b.Severity) || inOrder(a.of, b.of) || inOrder(a.name, b.name),
  );
}

/** A longer list is folded after this many problems. */
const PROBLEMS_SHOWN = 5;

/** The problems that a folded list shows. Those with data are all among them, because each write can add to the harm. */
export function unfoldedAmong(problems: readonly Problem[]): readonly Problem[] {
  return problems.filter(
    ({ Kind }, at) => at < PROBLEMS_SHOWN || Kind === "volume" || Kind === "data-elsewhere",
  );
}

export function problemsOfNode(node: OverviewNode): readonly Problem[] {
  const subject = { of: "node", id: node.ID, name: node.Hostname, taskID: undefined } as const;
  return node.Causes.map((cause) => ({ ...cause, ...subject }));
}

export function problemsOfService(service: UIService, state: UIState): readonly Problem[] {
  const subject = { of: "service", id: service.ID, name: service.Name } as const;
  if (service.Causes.length === 0 && hasProblem(service)) {
    const Severity = service.Condition === "failing" ? "failing" : "warning";
    return [{ ...subject, Severity, Problem: service.Summary, Fix: "", taskID: undefined }];
  }
  return service.Causes.map((cause) => ({
    ...cause,
    ...subject,
    taskID: state.showsLogs
      ? newestTaskWithLog(cause.TaskIDs.flatMap((id) => state.tasks[id] ?? []))?.ID
      : undefined,
  }));
}

export function hasProblem(service: OverviewService): boolean {
  const tone = toneOfService(service);
  return tone === "failing" || tone === "warning";
}

export interface Health {
  readonly tone: Tone;
  readonly text: string;
}

/** The cluster's health. All is well only if the state is current, and every service is known to be as it should. */
export function healthOf({ state, outdated }: ClusterView, problems: readonly Problem[]): Health {
  if (state === undefined) {
    return { tone: "unknown", text: outdated === undefined ? "Connecting…" : "No connection" };
  }
  if (outdated !== undefined) return { tone: "unknown", text: "Outdated" };
  const [worst] = problems;
  if (worst !== undefined) {
    return { tone: worst.Severity, text: countText(problems.length, "problem") };
  }
  const tones = Object.values(state.services).map(toneOfService);
  if (tones.includes("unknown")) return { tone: "unknown", text: "Health unknown" };
  const changing = tones.filter((tone) => tone === "changing").length;
  if (changing > 0) return { tone: "changing", text: `${countText(changing, "service")} changing` };
  const { length } = state.upkeep.maintenance;
  if (length > 0) return { tone: "idle", text: `${countText(length, "stack")} in maintenance` };
  return { tone: "good", text: "All is well" };
}
