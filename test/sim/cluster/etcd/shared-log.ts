/**
 * The log of one etcd cluster. It stands in for consensus: all members share this object, and it accepts commits only
 * from the last leader. The members' messages decide only when that happens, and when each member learns of it.
 */
import { applyCommand, type Command, EMPTY, type State } from "./commands.ts";
import { Keyspace } from "./keyspace.ts";

/** An entry stands for the whole log that ends with it. */
export interface Entry {
  readonly id: number;
  readonly index: number;
  readonly term: number;
  readonly previous: Entry | undefined;
  /** The position of its command in `SharedLog.commands`. */
  readonly command: number;
}

export interface Committed {
  readonly entry: Entry;
  readonly state: State;
}

/** What a member has on its disk. */
export interface MemberData {
  last: Entry;
  applied: number;
  term: number;
}

const NOTHING = 0;
const START: Entry = { id: 0, index: 0, term: 0, previous: undefined, command: NOTHING };

export class SharedLog {
  readonly id: number;
  readonly keys = new Keyspace();
  /** All commands and entries, also the lost ones. Messages name them by their position. */
  readonly commands: Command[] = [{ kind: "nothing" }];
  readonly entries: Entry[] = [START];
  /** By index. */
  readonly committed: Committed[] = [{ entry: START, state: EMPTY }];
  readonly #data = new Map<number, MemberData>();
  #term = 0;

  constructor(id: number) {
    this.id = id;
  }

  get newest(): Committed {
    return this.at(this.committed.length - 1);
  }

  at(index: number): Committed {
    const committed = this.committed[index];
    if (committed === undefined) throw new Error(`entry ${index} is not committed`);
    return committed;
  }

  dataOf(memberID: number): MemberData {
    const data = this.#data.get(memberID) ?? { last: START, applied: 0, term: 0 };
    this.#data.set(memberID, data);
    return data;
  }

  /** Commits these commands without a quorum, for the only member of a new cluster. */
  begin(memberID: number, commands: readonly Command[]): void {
    for (const command of commands) {
      this.commit(this.append(this.newest.entry, this.commands.push(command) - 1, 0), 0);
    }
    const { entry } = this.newest;
    this.#data.set(memberID, { last: entry, applied: entry.index, term: 0 });
  }

  /** The commands that this member has applied. */
  appliedBy(memberID: number): Command[] {
    const applied = this.committed.slice(1, this.dataOf(memberID).applied + 1);
    return applied.flatMap(({ entry }) => this.commands[entry.command] ?? []);
  }

  append(previous: Entry, command: number, term: number): Entry {
    const entry = { id: this.entries.length, index: previous.index + 1, term, previous, command };
    this.entries.push(entry);
    return entry;
  }

  /** Ends the earlier terms. Returns the new leader's first entry, which follows all committed ones. */
  beginTerm(last: Entry): Entry {
    const { entry } = this.newest;
    this.#term += 1;
    return this.append(entryAt(last, entry.index) === entry ? last : entry, NOTHING, this.#term);
  }

  /** Commits the log up to this entry. Returns false if another member has become the leader. */
  commit(last: Entry, term: number): boolean {
    if (term !== this.#term) return false;
    const entries: Entry[] = [];
    for (let entry = last; entry.index >= this.committed.length; entry = entry.previous ?? START) {
      entries.push(entry);
    }
    for (const entry of entries.reverse()) {
      const command = this.commands[entry.command] ?? { kind: "nothing" };
      this.committed.push({ entry, state: applyCommand(this.newest.state, command, this.keys) });
    }
    return true;
  }
}

/** The entry with this index in the log that ends with `last`, or `last` if that log is shorter. */
export function entryAt(last: Entry, index: number): Entry {
  let entry = last;
  while (entry.index > index && entry.previous !== undefined) entry = entry.previous;
  return entry;
}

export function isNewer(a: Entry, b: Entry): boolean {
  return a.term === b.term ? a.index > b.index : a.term > b.term;
}
