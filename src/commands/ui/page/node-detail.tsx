/** One node: its problems and labels, its host's memory and disk, and its local volumes. */
import type { OverviewNode } from "../../../daemon/api/weft/reports/overview-answer.ts";
import type {
  VolumeCopyAnswer,
  VolumesAnswer,
} from "../../../daemon/api/weft/volumes/volumes-answer.ts";
import type { ClusterUsage } from "../ui-state.ts";
import { useAnswer } from "./ask-server.ts";
import { countText, cpuText, memoryText, spaceText } from "./format.ts";
import { toneOfNode } from "./node-list.ts";
import { FactList, Panel } from "./panel.tsx";
import { ProblemList } from "./problem-list.tsx";
import { problemsOfNode } from "./problems.ts";
import { choose, NOTHING_CHOSEN } from "./route.ts";
import { nodeWord } from "./service-list.ts";
import { useShortened } from "./shortened.tsx";

const VOLUMES_SHOWN = 15;

export interface NodeDetailProps {
  readonly node: OverviewNode;
  readonly usage: ClusterUsage;
}

export function NodeDetail({ node, usage }: NodeDetailProps) {
  const stats = usage.nodes[node.ID];
  const { Disk, MemoryAvailableBytes: available, MemoryTotalBytes = 0, Problem } = stats ?? {};
  const unknown = Problem === undefined ? "unknown" : `unknown, because ${Problem}`;
  const { answer: labels, problem } = useAnswer<readonly string[]>(`labels?node=${node.ID}`);
  const facts = {
    Role: `${node.Leader ? "leader" : node.Role} · ${node.Availability}`,
    Address: node.Addr,
    Weft: node.Version,
    Labels: labels === undefined ? problem && "unknown" : labels.join("\n") || "none",
    Memory: available === undefined ? unknown : spaceText(available, MemoryTotalBytes),
    Disk:
      Disk === undefined
        ? unknown
        : `${spaceText(Disk.FreeBytes, Disk.TotalBytes)}\nat ${Disk.Path}`,
    Tasks:
      stats?.MemoryBytes === undefined || Problem !== undefined
        ? undefined
        : `${stats.Tasks} running · ${memoryText(stats.MemoryBytes)} · CPU ${cpuText(stats.CPUPercent)} of ${cpuText(100 * stats.CPUs)}`,
  };
  const list = () => {
    choose({ text: nodeWord(node.Hostname), shown: "all" }, "pushState", NOTHING_CHOSEN);
    scrollTo(0, 0);
  };
  const action = (
    <button type="button" class="button" onClick={list}>
      Its services
    </button>
  );
  return (
    <Panel
      kind="Node"
      name={node.Hostname}
      tone={toneOfNode(node)}
      word={node.State}
      action={action}
    >
      <ProblemList problems={problemsOfNode(node)} isNamed={false} />
      <FactList facts={facts} />
      <Volumes node={node} />
    </Panel>
  );
}

function Volumes({ node }: Pick<NodeDetailProps, "node">) {
  const { answer, problem } = useAnswer<VolumesAnswer>(`volumes?node=${node.ID}`);
  const [shown, more] = useShortened(answer?.Volumes ?? [], VOLUMES_SHOWN, "volumes");
  if (answer === undefined)
    return <small class="unanswered">{problem && `Its volumes are unknown. ${problem}`}</small>;
  return (
    <section aria-label="Volumes" class="volumes">
      <h3>{countText(answer.Volumes.length, "local volume")}</h3>
      <FactList facts={Object.fromEntries(shown.map((copy) => [copy.Name, usersText(copy)]))} />
      {more}
      {answer.Unlisted.includes(node.Hostname) && (
        <small>The node reports no list, so only the volumes of its tasks are known.</small>
      )}
    </section>
  );
}

function usersText({ Users, KeptFor, LeftBy, Unusable, IsMissing }: VolumeCopyAnswer): string {
  const parts = Object.entries({ "used by": Users, "kept for": KeptFor, "left by": LeftBy })
    .filter(([, tasks]) => tasks.length > 0)
    .map(([words, tasks]) => `${words} ${tasks.join(", ")}`);
  if (Unusable !== undefined) parts.unshift(`${Unusable} copy of a move`);
  if (IsMissing) parts.unshift("missing");
  return parts.join("\n") || "no task uses it";
}
