/** etcd's refusals, with its codes and texts. */
import { status } from "@grpc/grpc-js";

export class Refusal extends Error {
  readonly code: status;

  constructor(code: status, details: string) {
    super(details);
    this.code = code;
  }
}

const refusal = (code: status, text: string) => new Refusal(code, `etcdserver: ${text}`);
const early = (text: string) => refusal(status.FAILED_PRECONDITION, text);

export const COMPACTED = refusal(status.OUT_OF_RANGE, "mvcc: required revision has been compacted");
export const FUTURE = refusal(status.OUT_OF_RANGE, "mvcc: required revision is a future revision");
export const NO_SPACE = refusal(status.RESOURCE_EXHAUSTED, "mvcc: database space exceeded");
export const DUPLICATE_KEY = refusal(status.INVALID_ARGUMENT, "duplicate key given in txn request");
export const TIMED_OUT = refusal(status.UNAVAILABLE, "request timed out");
export const DROPPED = new Refusal(status.UNKNOWN, "raft proposal dropped");
export const NO_MEMBER = refusal(status.NOT_FOUND, "member not found");
export const ID_EXISTS = early("member ID already exist");
export const URL_EXISTS = early("Peer URLs already exists");
export const TOO_MANY_LEARNERS = early("too many learner members in cluster");
export const NO_LEARNER = early("can only promote a learner member");
export const LEARNER_BEHIND = early(
  "can only promote a learner member which is in sync with leader",
);
export const NOT_FOR_LEARNER = refusal(status.UNAVAILABLE, "rpc not supported for learner");
export const NOT_LEADER = early("not leader");
export const BAD_HEIR = early("bad leader transferee");
