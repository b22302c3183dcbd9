import { UnavailableError } from "../../base/errors.ts";

/** Docker's text for a cluster that cannot be changed because most of its managers are away. */
export const NO_LEADER_MESSAGE =
  "rpc error: code = Unknown desc = The swarm does not have a leader. It's possible that too few managers are online. Make sure more than half of the managers are online.";

/** Another manager leads the cluster. Nothing was written, and the leader can do it. */
export class NotLeaderError extends UnavailableError {
  constructor(message = NO_LEADER_MESSAGE, options?: ErrorOptions) {
    super(message, options);
  }
}
