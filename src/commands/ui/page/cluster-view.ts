/** The page's view of the cluster, after each message of the stream. Pure. */
import {
  applyChange,
  type ClusterUsage,
  type FeedMessage,
  NO_USAGE,
  type UIState,
} from "../ui-state.ts";

export interface ClusterView {
  readonly state: UIState | undefined;
  readonly usage: ClusterUsage;
  /** Why the state is outdated. Undefined while it is current. */
  readonly outdated: string | undefined;
}

export const NO_VIEW: ClusterView = { state: undefined, usage: NO_USAGE, outdated: undefined };

export function viewAfter(view: ClusterView, message: FeedMessage): ClusterView {
  switch (message.kind) {
    case "state":
      return { ...view, state: message.state, outdated: undefined };
    case "change": {
      const state = view.state && applyChange(view.state, message.change);
      return { ...view, state, outdated: undefined };
    }
    case "usage":
      return { ...view, usage: message.usage };
    case "problem":
      return { ...view, outdated: message.message };
  }
}
