import { UnavailableError } from "../../base/errors.ts";

/** Docker's text for a cluster that cannot be changed because most of its managers are away. */
export const NO_LEADER_MESSAGE =
  "rpc error: code = Unknown desc = The swarm does not have a leader. It's possible that too few managers are online. Make sure more than half of the managers are online.";

/** The text for a change that has waited in vain, although most managers are reachable. */
export const SLOW_MANAGERS_MESSAGE =
  "most managers run, but they have not confirmed the change within a minute. Check their load, disks and network. They may still make the change, so look before you repeat it";

/** No majority of the managers has confirmed a change in time. */
export class NoMajorityError extends UnavailableError {}

/** Another manager leads the cluster. Nothing was written, and the leader can do it. */
export class NotLeaderError extends UnavailableError {
  constructor(message = NO_LEADER_MESSAGE, options?: ErrorOptions) {
    super(message, options);
  }
}
