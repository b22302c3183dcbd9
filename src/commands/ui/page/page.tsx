/** The page of `weft ui`: problems, the map of nodes, the list of services, and the one that was chosen. */
import { NodeDetail } from "./node-detail.tsx";
import "uplot/dist/uPlot.min.css";
import "./page.css";
import { render } from "preact";
import { useRef } from "preact/hooks";
import type { ClusterUsage, UIState } from "../ui-state.ts";
import { useClusterStream } from "./cluster-stream.ts";
import type { ClusterView } from "./cluster-view.ts";
import { clockText } from "./format.ts";
import { useKeys } from "./keys.ts";
import { isFolded } from "./list-choice.ts";
import { LogDialog } from "./log-dialog.tsx";
import { NodeMap } from "./node-map.tsx";
import { Panel } from "./panel.tsx";
import { ProblemList } from "./problem-list.tsx";
import { healthOf, problemsOf } from "./problems.ts";
import { closeLog, linkTo, useRoute } from "./route.ts";
import { useKeptScrollPosition } from "./scroll-position.ts";
import { ServiceDetail } from "./service-detail.tsx";
import { listedStacks } from "./service-list.ts";
import { ServiceTable } from "./service-table.tsx";
import { TopBar } from "./top-bar.tsx";

function Page() {
  const view = useClusterStream();
  const { state, usage, outdated } = view;
  const { choice, chosenID, taskID } = useRoute();
  useKeptScrollPosition(state !== undefined);
  const problems = state === undefined ? [] : problemsOf(state);
  const stacks = state === undefined ? [] : listedStacks(state, usage, choice);
  const listedIDs = stacks.flatMap(({ stack, services }) =>
    isFolded(stack, choice) ? [] : services.map(({ ID }) => ID),
  );
  useKeys({ state, listedIDs });
  const shared = state && { state, usage, chosen: chosenID };
  return (
    <>
      <TopBar state={state} health={healthOf(view, problems)} choice={choice} />
      <main data-outdated={outdated !== undefined} data-searching={choice.text.trim() !== ""}>
        <div class="overview">
          <Notice {...view} />
          {shared !== undefined && (
            <>
              <ProblemList problems={problems} isNamed />
              <NodeMap {...shared} text={choice.text} />
              <ServiceTable {...shared} stacks={stacks} choice={choice} />
            </>
          )}
          {usage.problem !== undefined && (
            <small class="unanswered">CPU and memory are unknown: {usage.problem}</small>
          )}
        </div>
        {shared !== undefined && chosenID !== undefined && (
          <Chosen key={chosenID} {...shared} id={chosenID} />
        )}
      </main>
      {state !== undefined && chosenID !== undefined && taskID !== undefined && (
        <LogDialog
          key={linkTo(chosenID, taskID)}
          serviceID={chosenID}
          taskID={taskID}
          state={state}
          isOutdated={outdated !== undefined}
          onClose={() => closeLog(chosenID)}
        />
      )}
    </>
  );
}

/** Says why the page cannot be trusted. */
function Notice({ state, outdated }: ClusterView) {
  if (outdated === undefined) return null;
  return (
    <p role="alert" class="notice failing">
      {state !== undefined && <strong>The page shows the state at {clockText(state.at)}. </strong>}
      {outdated}
    </p>
  );
}

interface ChosenProps {
  readonly id: string;
  readonly state: UIState;
  readonly usage: ClusterUsage;
}

/** The panel of a service or node. It stays open after their removal, and says so. */
function Chosen({ id, state, usage }: ChosenProps) {
  const [service, node] = [state.services[id], state.nodes[id]];
  const name = useRef(id);
  name.current = service?.Name ?? node?.Hostname ?? name.current;
  if (service !== undefined) return <ServiceDetail service={service} state={state} usage={usage} />;
  if (node !== undefined) return <NodeDetail node={node} usage={usage} />;
  return (
    <Panel kind="Missing" name={name.current} tone="idle" word="removed" action={null}>
      <p class="none">The cluster has no such service or node any more.</p>
    </Panel>
  );
}

render(<Page />, document.body);
