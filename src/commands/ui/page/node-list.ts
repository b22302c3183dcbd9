/** The nodes with their tasks, in the order of the map. Pure. */
import type { OverviewNode } from "../../../daemon/api/weft/reports/overview-answer.ts";
import type { UIState } from "../ui-state.ts";
import { inOrder } from "./format.ts";
import { hasEnded, lookOf, type TaskLook, type Tone, taskName, worstFirst } from "./looks.ts";
import { problemsOfNode } from "./problems.ts";
import { nodeWord, wordsOf } from "./service-list.ts";

export interface MappedNode {
  readonly node: OverviewNode;
  readonly tone: Tone;
  /** The node's tasks, the worst first. */
  readonly tasks: readonly MappedTask[];
}

export interface MappedTask extends TaskLook {
  readonly id: string;
  readonly serviceID: string;
  readonly name: string;
  /** It is a task of `weft run`. */
  readonly isOneOff: boolean;
}

/** The nodes that the search finds, those with problems first. A search that finds no node is one for a service, and leaves all nodes in view. */
export function mappedNodes(state: UIState, text: string): readonly MappedNode[] {
  const tasksByNode = Map.groupBy(
    Object.values(state.tasks).filter((task) => !hasEnded(task)),
    ({ NodeID }) => NodeID,
  );
  const words = wordsOf(text);
  const isFound = ({ Hostname, Addr }: OverviewNode) =>
    words.some(
      (word) => word === nodeWord(Hostname) || `${Hostname} ${Addr}`.toLowerCase().includes(word),
    );
  const all = Object.values(state.nodes);
  const mapped = (all.some(isFound) ? all.filter(isFound) : all).map((node): MappedNode => {
    const tasks = (tasksByNode.get(node.ID) ?? []).map(
      (task): MappedTask => ({
        ...lookOf(task, state),
        id: task.ID,
        serviceID: task.ServiceID,
        name: taskName(task, state),
        isOneOff: false,
      }),
    );
    tasks.push(...oneOffsOf(node));
    tasks.sort((a, b) => worstFirst(a.tone, b.tone) || inOrder(a.name, b.name));
    return { node, tone: toneOfNode(node), tasks };
  });
  return mapped.sort(
    (a, b) => worstFirst(a.tone, b.tone) || inOrder(a.node.Hostname, b.node.Hostname),
  );
}

function oneOffsOf({ OneOffs = [], State: nodeState }: OverviewNode): readonly MappedTask[] {
  return OneOffs.map(({ ID, ServiceID, Name, State }) => {
    const look: TaskLook =
      nodeState === "down"
        ? { tone: "unknown", word: "lost" }
        : State === "running"
          ? { tone: "good", word: State }
          : { tone: "changing", word: "starting" };
    return { ...look, id: ID, serviceID: ServiceID, name: Name, isOneOff: true };
  });
}

export function toneOfNode(node: OverviewNode): Tone {
  const tones = problemsOfNode(node).map(({ Severity }) => Severity);
  return tones.sort(worstFirst)[0] ?? "good";
}
