/** The entries of etcd's log, and what each one does when it is committed. */
import { crc32 } from "node:zlib";
import type * as pb from "../../../../src/manager/etcd/gen/etcd_pb.ts";
import * as errors from "./errors.ts";
import type { Keyspace } from "./keyspace.ts";

export interface Member {
  readonly id: number;
  readonly url: string;
  readonly isLearner: boolean;
  /** Empty until the member has started. */
  readonly name: string;
}

/** As in etcd, the ID follows from the URL and the present second. A cluster's first member has no time in it. */
export function newMember(url: string, isLearner: boolean, timeOfDay = 0): Member {
  return { id: crc32(`${url}${Math.floor(timeOfDay / 1_000)}`), url, isLearner, name: "" };
}

export type Command =
  /** A new leader's first entry, or the confirmation of a read. */
  | { readonly kind: "nothing" }
  /** `by` is the name of the member that got the request. */
  | { readonly kind: "txn"; readonly request: pb.TxnRequest; readonly by: string }
  | { readonly kind: "compact"; readonly revision: bigint }
  | { readonly kind: "alarm"; readonly id: number; readonly isRaised: boolean }
  | { readonly kind: "add"; readonly member: Member }
  | { readonly kind: "started"; readonly id: number; readonly name: string }
  | { readonly kind: "promote" | "store" | "remove"; readonly id: number }
  /** The leader has refused the command. */
  | { readonly kind: "refused"; readonly refusal: errors.Refusal };

/** The store after an entry. The keys at its revision are in the Keyspace. */
export interface State {
  readonly revision: bigint;
  readonly compacted: bigint;
  readonly usedBytes: number;
  readonly members: readonly Member[];
  readonly removed: readonly number[];
  /** The IDs of the members that have raised the alarm NOSPACE. */
  readonly alarms: readonly number[];
  /** The entry's result. */
  readonly answer?: pb.TxnResponse | errors.Refusal | undefined;
}

export const EMPTY: State = {
  revision: 1n,
  compacted: 0n,
  usedBytes: 0,
  members: [],
  removed: [],
  alarms: [],
};

export function applyCommand(before: State, command: Command, keys: Keyspace): State {
  const change = changeOf(before, command, keys);
  if (change instanceof errors.Refusal) return { ...before, answer: change };
  return { ...before, answer: undefined, ...change };
}

type Change = Partial<State> | errors.Refusal;

function changeOf(state: State, command: Command, keys: Keyspace): Change {
  switch (command.kind) {
    case "nothing":
      return {};
    case "refused":
      return command.refusal;
    case "txn":
      return transact(state, command.request, keys);
    case "compact":
      if (command.revision <= state.compacted) return errors.COMPACTED;
      if (command.revision > state.revision) return errors.FUTURE;
      return { compacted: command.revision, usedBytes: keys.bytesSince(command.revision) };
    case "alarm": {
      const others = state.alarms.filter((id) => id !== command.id);
      return { alarms: command.isRaised ? [...others, command.id] : others };
    }
    case "add":
      if (state.removed.includes(command.member.id)) return errors.NO_MEMBER;
      if (state.members.some(({ id }) => id === command.member.id)) return errors.ID_EXISTS;
      if (state.members.some(({ url }) => url === command.member.url)) return errors.URL_EXISTS;
      if (state.members.some(({ isLearner }) => isLearner)) return errors.TOO_MANY_LEARNERS;
      return { members: [...state.members, command.member] };
    case "started":
    case "promote":
    case "store":
    case "remove":
      return changeMember(state, command);
  }
}

function transact(state: State, request: pb.TxnRequest, keys: Keyspace): Change {
  const putsIn = (operations: readonly pb.RequestOp[]) =>
    operations.flatMap(({ request }) => (request.case === "requestPut" ? [request.value] : []));
  const [success, failure] = [putsIn(request.success), putsIn(request.failure)];
  const names = new Set(success.map(({ key }) => Buffer.from(key).toString("latin1")));
  if (names.size < success.length) return errors.DUPLICATE_KEY;
  if (state.alarms.length > 0 && success.length + failure.length > 0) return errors.NO_SPACE;
  const answer = keys.transact(request);
  const written = answer.succeeded ? success : failure;
  const usedBytes = written.reduce((sum, { value }) => sum + value.length, state.usedBytes);
  return { answer, usedBytes, revision: keys.revision };
}

function changeMember(state: State, command: Extract<Command, { id: number }>): Change {
  const member = state.members.find(({ id }) => id === command.id);
  if (member === undefined) return errors.NO_MEMBER;
  if (command.kind === "remove") {
    const members = state.members.filter((each) => each !== member);
    return { members, removed: [...state.removed, member.id] };
  }
  if (command.kind === "promote" && !member.isLearner) return errors.NO_LEARNER;
  const change = command.kind === "started" ? { name: command.name } : { isLearner: false };
  return {
    members: state.members.map((each) => (each === member ? { ...each, ...change } : each)),
  };
}
