/** The answer of `/weft/why`. */
import type { DeployState } from "../../../../manager/causes/cause.ts";
import type { CauseAnswer, Condition } from "./cause-answer.ts";

export interface WhyAnswer {
  /** The services, sorted by name. */
  readonly Services: readonly WhyService[];
  /** Nodes with a problem. A node that was asked for is listed in any case. Empty for a service or stack. */
  readonly Nodes: readonly WhyNode[];
  /** Facts about the nodes that are no problems. */
  readonly Remarks?: readonly string[];
  /** This manager is behind or has no leader, so the answer may not be true any more. */
  readonly Outdated: boolean;
}

export interface WhyService {
  readonly ID: string;
  readonly Name: string;
  readonly Condition: Condition;
  /** The state in one line, as "2 of 3 tasks running". */
  readonly Summary: string;
  /** Restarts of its tasks since their last update. */
  readonly Restarts: number;
  /** With `weft.scale.max`: the range, and the last decision with its reason. */
  readonly Scaling?: readonly string[];
  /** Its problems, the worst first. */
  readonly Causes: readonly WhyCause[];
  /** Facts that may be intended or may pass. They are no problems. */
  readonly Remarks?: readonly string[];
  /** By remark, the fix for a user who has not intended it. */
  readonly Advice?: Readonly<Record<string, string>>;
  /** The remarks that say what its tasks wait for. */
  readonly Waits?: readonly string[];
  /** The state of its last deploy. */
  readonly Deploy: DeployState;
  /** The kind of rollback, if its last change is one. */
  readonly Rollback?: "automatic" | "manual";
}

export interface WhyNode {
  readonly ID: string;
  readonly Hostname: string;
  readonly Causes: readonly WhyCause[];
}

export interface WhyCause extends CauseAnswer {
  /** The tasks concerned, as "web.1, web.2 on n1, n2". */
  readonly Where?: string;
  /** The last lines of a task's log or of its health check. */
  readonly Output?: { readonly Of: string; readonly Lines: readonly string[] };
}
