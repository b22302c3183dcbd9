/**
 * One member's part in the log: it follows a leader, asks for votes, or leads. The timing is that of etcd with
 * `--pre-vote`. Only a majority that exchanges messages elects a leader or commits an entry.
 */
import { currentProcess } from "../world/process.ts";
import type { Member, State } from "./commands.ts";
import { DROPPED, LEARNER_BEHIND } from "./errors.ts";
import type { Message, Received, Sender } from "./messages.ts";
import { Peers } from "./peers.ts";
import {
  type Committed,
  type Entry,
  isNewer,
  type MemberData,
  type SharedLog,
} from "./shared-log.ts";

/** A learner gets a vote only with this share of the leader's entries. */
const READY_SHARE = 0.9;

export interface ReplicaInit {
  readonly log: SharedLog;
  readonly own: Sender;
  readonly directory: string;
  /** The members that a new one knows before it has the log. */
  readonly known: readonly Member[];
  readonly heartbeatMs: number;
  readonly electionMs: number;
  readonly onApplied: (committed: Committed) => void;
  readonly onRemoved: () => void;
  readonly onDiskFull: () => void;
  /** The leader has committed entries that this member has reported as stored, and lacks. */
  readonly onLostEntries: () => void;
}

interface Leading {
  /** The index that each member has on its disk. */
  readonly stored: Map<number, number>;
  /** The members that have answered since the last check of the quorum. */
  readonly active: Set<number>;
  heir?: { readonly member: Member; readonly until: number } | undefined;
}

export class Replica {
  readonly #init: ReplicaInit;
  readonly #process = currentProcess();
  readonly #log: SharedLog;
  readonly #data: MemberData;
  readonly #peers: Peers;
  /** The end of this member's log. It may not be on the disk yet. */
  #last: Entry;
  #isSaving = false;
  #leader: Pick<Member, "id" | "url"> | undefined;
  #leading: Leading | undefined;
  #round = 0;
  /** Present while this member asks for votes. */
  #votes: Set<number> | undefined;
  /** An heir skips the pre-vote and begins the next term at once. So the old leader's messages do not end its candidacy. */
  #isHeir = false;
  /** The time since the leader's last message, or since the leader's last check of the quorum. */
  #quietMs = 0;
  #patienceMs = 0;

  constructor(init: ReplicaInit) {
    this.#init = init;
    this.#log = init.log;
    this.#data = init.log.dataOf(init.own.id);
    this.#last = this.#data.last;
    this.#peers = new Peers({ ...init, onMessage: (message) => this.#onMessage(message) });
    this.#follow(undefined);
    // etcd advances its election timer at a start.
    this.#quietMs = this.#patienceMs - (this.#voters.length === 1 ? 1 : 3) * init.heartbeatMs;
    this.#connect();
    this.#process.post(init.heartbeatMs, () => this.#tick());
  }

  /** The store as this member has applied it. */
  get state(): State {
    return this.#log.at(this.#data.applied).state;
  }

  /** 0 if this member knows no leader. */
  get leaderID(): number {
    return this.#leader?.id ?? 0;
  }

  get term(): number {
    return this.#data.term;
  }

  get #voters(): readonly Member[] {
    return this.state.members.filter(({ isLearner }) => !isLearner);
  }

  #isMajority(has: (id: number) => boolean): boolean {
    const voters = this.#voters;
    return voters.filter(({ id }) => has(id)).length > voters.length / 2;
  }

  /** Sends the command to the leader, without a confirmation. Throws if this member leads and hands over. */
  propose(command: number): void {
    if (this.#leading?.heir !== undefined) throw DROPPED;
    if (this.#leading !== undefined) this.#append(this.#leading, command);
    else if (this.#leader !== undefined) this.#send(this.#leader, { kind: "propose", command });
  }

  /** Takes no commands until the heir leads, for one election timeout at most. */
  handOver(member: Member): void {
    if (this.#leading === undefined || member.id === this.#init.own.id) return;
    const until = this.#process.clock.monotonic() + this.#init.electionMs;
    this.#leading.heir = { member, until };
    this.#onStored(this.#leading, member.id, 0);
  }

  #tick(): void {
    const { heartbeatMs, electionMs, own } = this.#init;
    this.#process.post(heartbeatMs, () => this.#tick());
    // etcd's raft loop waits for the disk.
    if (this.#isSaving) return;
    this.#quietMs += heartbeatMs;
    const leading = this.#leading;
    if (leading === undefined) {
      if (this.#quietMs >= this.#patienceMs) this.#askVotes(false);
      return;
    }
    if (this.#process.clock.monotonic() >= (leading.heir?.until ?? 0)) leading.heir = undefined;
    if (this.#quietMs >= electionMs) {
      if (!this.#isMajority((id) => id === own.id || leading.active.has(id))) {
        return this.#follow(undefined);
      }
      leading.active.clear();
      this.#quietMs = 0;
    }
    this.#sendLog(this.#data.applied);
  }

  #onMessage(message: Received): Message | undefined {
    const { from } = message;
    const { members, removed } = this.state;
    if (message.kind === "ask members") return { kind: "members", members };
    if (message.kind === "removed") this.#init.onRemoved();
    if (removed.includes(from.id)) return { kind: "removed" };
    if (from.log !== this.#log.id) return undefined;
    if (message.kind === "append") this.#onAppend(message);
    else if (message.kind === "ask vote") this.#onAskVote(message);
    else if (message.kind === "vote" && message.round === this.#round) this.#onVote(from.id);
    else if (message.kind === "take over" && message.term === this.term) this.#askVotes(true);
    else if (message.kind === "stored" && message.term > this.term) this.#follow(undefined);
    else if (this.#leading === undefined) return undefined;
    else if (message.kind === "stored" && message.term === this.term) {
      this.#onStored(this.#leading, from.id, message.index);
    } else if (message.kind === "propose" && this.#leading.heir === undefined) {
      this.#append(this.#leading, message.command);
    }
    return undefined;
  }

  // ---- following -------------------------------------------------------------------------------

  #follow(leader: Pick<Member, "id" | "url"> | undefined): void {
    this.#leader = leader;
    this.#leading = undefined;
    this.#votes = undefined;
    this.#isHeir = false;
    this.#quietMs = 0;
    // Raft draws a whole number of ticks, from the election timeout to just below twice as many.
    const { electionMs, heartbeatMs } = this.#init;
    const ticks = Math.floor((electionMs / heartbeatMs) * (1 + this.#process.random.next()));
    this.#patienceMs = ticks * heartbeatMs;
  }

  #onAppend({ from, term, entry, commit, stored }: Extract<Received, { kind: "append" }>): void {
    if (term < this.term) return this.#send(from, { kind: "stored", term: this.term, index: 0 });
    if (this.#isHeir && term === this.term) return;
    if (Math.min(stored, commit) > this.#last.index) return this.#init.onLostEntries();
    this.#data.term = term;
    if (from.id !== this.#leader?.id) this.#follow(from);
    this.#quietMs = 0;
    const last = this.#entry(entry);
    if (isNewer(last, this.#last)) this.#last = last;
    this.#save();
    this.#apply(commit);
  }

  /** Writes the log, and then reports to the leader what is on the disk. */
  #save(): void {
    if (this.#isSaving) return;
    const last = this.#last;
    if (last === this.#data.last) return this.#reportStored();
    const { disk } = this.#process.host;
    this.#isSaving = true;
    this.#process.post(disk.delayMs, () => {
      if (disk.isFull) return this.#init.onDiskFull();
      this.#isSaving = false;
      this.#data.last = last;
      this.#reportStored();
      if (this.#last !== last) this.#save();
    });
  }

  #reportStored(): void {
    const { last, term } = this.#data;
    const index = last.term === term ? last.index : 0;
    if (this.#leading !== undefined) this.#onStored(this.#leading, this.#init.own.id, index);
    else if (this.#leader !== undefined) this.#send(this.#leader, { kind: "stored", term, index });
  }

  #apply(commit: number): void {
    const { members } = this.state;
    while (this.#data.applied < commit) {
      this.#data.applied += 1;
      this.#init.onApplied(this.#log.at(this.#data.applied));
    }
    if (this.state.members === members) return;
    this.#connect();
    if (!this.state.removed.includes(this.#init.own.id)) return;
    this.#init.onRemoved();
  }

  #connect(): void {
    const { members } = this.state;
    this.#peers.connectTo((members.length > 0 ? members : this.#init.known).map(({ url }) => url));
  }

  // ---- elections -------------------------------------------------------------------------------

  #askVotes(isHeir: boolean): void {
    const { id } = this.#init.own;
    if (!this.#voters.some((voter) => voter.id === id)) return;
    this.#follow(undefined);
    this.#round += 1;
    this.#votes = new Set();
    this.#isHeir = isHeir;
    const request = { kind: "ask vote", round: this.#round, entry: this.#last.id, isHeir } as const;
    for (const voter of this.#voters) if (voter.id !== id) this.#send(voter, request);
    this.#onVote(id);
  }

  #onAskVote({ from, round, entry, isHeir }: Extract<Received, { kind: "ask vote" }>): void {
    const hasLeader = this.#leader !== undefined && this.#quietMs < this.#init.electionMs;
    if ((hasLeader && !isHeir) || this.#isSaving) return;
    if (isNewer(this.#last, this.#entry(entry))) return;
    this.#follow(undefined);
    this.#send(from, { kind: "vote", round });
  }

  #onVote(id: number): void {
    const votes = this.#votes?.add(id);
    if (votes === undefined || !this.#isMajority((each) => votes.has(each))) return;
    this.#follow(this.#init.own);
    this.#leading = { stored: new Map(), active: new Set() };
    this.#last = this.#log.beginTerm(this.#last);
    this.#data.term = this.#last.term;
    this.#process.world.history.note(this.#process.name, `leads in term ${this.term}`);
    this.#sendLog(this.#data.applied);
    this.#save();
  }

  // ---- leading ---------------------------------------------------------------------------------

  #append({ stored }: Leading, position: number): void {
    const { commands } = this.#log;
    const command = commands[position];
    if (command?.kind === "promote") {
      const isLearner = this.state.members.some(
        ({ id, isLearner }) => id === command.id && isLearner,
      );
      if (isLearner && (stored.get(command.id) ?? 0) < READY_SHARE * this.#data.last.index) {
        commands[position] = { kind: "refused", refusal: LEARNER_BEHIND };
      }
    }
    this.#last = this.#log.append(this.#last, position, this.term);
    this.#sendLog(this.#data.applied);
    this.#save();
  }

  #onStored({ stored, active, heir }: Leading, id: number, index: number): void {
    active.add(id);
    stored.set(id, Math.max(index, stored.get(id) ?? 0));
    if (heir?.member.id === id && stored.get(id) === this.#last.index) {
      this.#send(heir.member, { kind: "take over", term: this.term });
    }
    let entry: Entry | undefined = this.#last;
    for (; entry?.term === this.term && entry.index > this.#data.applied; entry = entry.previous) {
      const { index: commit } = entry;
      if (!this.#isMajority((each) => (stored.get(each) ?? 0) >= commit)) continue;
      if (!this.#log.commit(entry, this.term)) return;
      // Comes first, so that a member receives its own removal.
      this.#sendLog(commit);
      return this.#apply(commit);
    }
  }

  #sendLog(commit: number): void {
    const message = { kind: "append", term: this.term, entry: this.#last.id, commit } as const;
    for (const member of this.state.members) {
      const stored = this.#leading?.stored.get(member.id) ?? 0;
      if (member.id !== this.#init.own.id) this.#send(member, { ...message, stored });
    }
  }

  #send({ url }: Pick<Member, "url">, message: Message): void {
    this.#peers.send(url, message);
  }

  #entry(id: number): Entry {
    const entry = this.#log.entries[id];
    if (entry === undefined) throw new Error(`the log has no entry ${id}`);
    return entry;
  }
}
