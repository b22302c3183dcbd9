/** A cause in the answers of `/weft/…`. */
import { defined } from "../../../../base/data/defined.ts";
import {
  adviceOf,
  type Cause,
  type CauseKind,
  type Severity,
} from "../../../../manager/causes/cause.ts";

export type { Condition } from "../../../../manager/causes/cause.ts";

export interface CauseAnswer {
  readonly Kind: CauseKind;
  readonly Severity: Severity;
  readonly Problem: string;
  /** The advice. Empty if none is known. */
  readonly Fix: string;
  /** Without a fix: what was checked. */
  readonly Checked?: string;
  readonly TaskIDs: readonly string[];
  readonly NodeIDs: readonly string[];
  /** Published ports, as "tcp/8080". */
  readonly Ports: readonly string[];
}

/** The cause as an answer, without its output, which only `/weft/why` has. */
export function encodeCause(cause: Cause): CauseAnswer {
  return {
    Kind: cause.kind,
    Severity: cause.severity,
    Problem: cause.problem,
    Fix: adviceOf(cause),
    ...defined({ Checked: cause.checked }),
    TaskIDs: cause.taskIDs,
    NodeIDs: cause.nodeIDs,
    Ports: cause.ports,
  };
}
