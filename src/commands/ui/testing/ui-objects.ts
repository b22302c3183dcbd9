/** Objects of the page's state for tests. They are healthy unless a test changes them. */
import type { CauseAnswer } from "../../../daemon/api/weft/reports/cause-answer.ts";
import type {
  OverviewNode,
  OverviewService,
  OverviewTask,
} from "../../../daemon/api/weft/reports/overview-answer.ts";
import type { UIState } from "../ui-state.ts";

export function aNode(ID: string, change: Partial<OverviewNode> = {}): OverviewNode {
  return {
    ID,
    Hostname: ID,
    Role: "worker",
    Leader: false,
    State: "ready",
    Availability: "active",
    Addr: "192.0.2.1",
    Message: "",
    Causes: [],
    ...change,
  };
}

export function aService(ID: string, change: Partial<OverviewService> = {}): OverviewService {
  return {
    ID,
    Name: ID,
    Image: `registry/${ID}:1`,
    Mode: "replicated",
    Running: 1,
    Desired: 1,
    Condition: "healthy",
    Summary: "1 of 1 task running",
    Causes: [],
    Restarts: 0,
    Ports: [],
    ...change,
  };
}

export function aTask(ID: string, change: Partial<OverviewTask> = {}): OverviewTask {
  return {
    ID,
    ServiceID: "web",
    NodeID: "n1",
    State: "running",
    DesiredState: "running",
    Since: "1970-01-01T00:00:00Z",
    Message: "started",
    Restarts: 0,
    ...change,
  };
}

export function aCause(Problem: string, change: Partial<CauseAnswer> = {}): CauseAnswer {
  return {
    Kind: "crash",
    Severity: "failing",
    Problem,
    Fix: "Read its log.",
    TaskIDs: [],
    NodeIDs: [],
    Ports: [],
    ...change,
  };
}

export function stateWith(
  ...objects: readonly (OverviewNode | OverviewService | OverviewTask)[]
): UIState {
  const byID = <T extends { readonly ID: string }>(all: readonly T[]) =>
    Object.fromEntries(all.map((one) => [one.ID, one]));
  return {
    at: 0,
    nodes: byID(objects.filter((one) => "Hostname" in one)),
    services: byID(objects.filter((one) => "Image" in one)),
    tasks: byID(objects.filter((one) => "ServiceID" in one)),
    releases: {},
    upkeep: { maintenance: [] },
    marks: [],
    steps: [],
    openedAt: 0,
    silentNodes: [],
    rates: {},
    showsLogs: true,
  };
}
