/**
 * Adds, promotes and removes the managers' etcd members. A new member is a learner, and gets a vote when it has caught
 * up.
 */
import { type Clock, delay } from "../../base/clock.ts";
import { ConflictError, NotFoundError, SystemError, UnavailableError } from "../../base/errors.ts";
import type { EtcdClient } from "./etcd-client.ts";
import { nodeOfPeerURL, peerURL } from "./etcd-member.ts";
import type { Member } from "./gen/etcd_pb.ts";

/** The time limit for a change of members. etcd refuses a change within 5 s after the last one. */
const PATIENCE_MS = 30_000;
const RETRY_MS = 100;

export interface MembershipInit {
  readonly client: EtcdClient;
  readonly clock: Clock;
}

export interface ManagerMember {
  readonly nodeID: string;
  readonly id: bigint;
  readonly hasVote: boolean;
}

export class Membership {
  readonly #client: EtcdClient;
  readonly #clock: Clock;
  #admissions = 0;
  /** The last request of each node that waits for its admission. */
  readonly #candidates = new Map<string, symbol>();

  constructor({ client, clock }: MembershipInit) {
    this.#client = client;
    this.#clock = clock;
  }

  /** The number of members that this manager has added. */
  get admissions(): number {
    return this.#admissions;
  }

  /** The nodes that wait for their admission. etcd allows one member without a vote at a time. */
  get candidates(): readonly string[] {
    return [...this.#candidates.keys()];
  }

  async list(): Promise<readonly ManagerMember[]> {
    return (await this.#client.members()).map(memberOf);
  }

  /**
   * Adds the node's member, without a vote. Resolves with the node IDs of all members. A member of an earlier attempt is
   * replaced, because the node has lost its data. A later request of the same node ends this one.
   */
  async admit(nodeID: string): Promise<readonly string[]> {
    const request = Symbol(nodeID);
    this.#candidates.set(nodeID, request);
    const isLast = () => this.#candidates.get(nodeID) === request;
    const admitting = this.#insist(async () => {
      if (!isLast()) throw new SystemError(`node ${nodeID} has asked again`);
      const earlier = (await this.list()).find((member) => member.nodeID === nodeID);
      if (earlier !== undefined) await this.#client.removeMember(earlier.id);
      await this.#client.addLearner(peerURL(nodeID));
    });
    await admitting.finally(() => {
      if (isLast()) this.#candidates.delete(nodeID);
    });
    this.#admissions += 1;
    return (await this.list()).map((member) => member.nodeID);
  }

  /** Gives the node's member a vote. Returns false if the member has not caught up yet. */
  async tryPromote(nodeID: string): Promise<boolean> {
    const member = (await this.list()).find((each) => each.nodeID === nodeID);
    if (member === undefined) return false;
    if (member.hasVote) return true;
    try {
      await this.#client.promote(member.id);
      return true;
    } catch (error) {
      if (isEarly(error)) return false;
      throw error;
    }
  }

  /**
   * Repairs data of etcd 3.5.19 and earlier, whose database lists promoted members as learners. etcd 3.6 refuses that.
   * Later releases of 3.5 correct a member's record only when that member starts. So an upgrade of one manager after
   * the other leaves wrong records on the last ones.
   */
  async storeVotes(): Promise<void> {
    for (const member of await this.#client.members(true)) {
      if (!member.isLearner) await this.#client.storeMember(member);
    }
  }

  /** Removes the node's member. With `id`, a newer member of the node stays. */
  async remove(nodeID: string, id?: bigint): Promise<void> {
    await this.#insist(async () => {
      const member = (await this.list()).find(
        (each) => each.nodeID === nodeID && (id === undefined || each.id === id),
      );
      if (member !== undefined) await this.#client.removeMember(member.id);
    });
  }

  /** Resolves when the node has no member, or `isKept` is true. */
  async removed(nodeID: string, isKept: () => boolean): Promise<void> {
    await this.#insist(async () => {
      const members = await this.list();
      if (isKept() || !members.some((member) => member.nodeID === nodeID)) return;
      throw new UnavailableError(`node ${nodeID} is still a member`);
    });
  }

  /** The candidates whose member has a vote, and can therefore lead. */
  async heirs(isCandidate: (nodeID: string) => boolean): Promise<readonly ManagerMember[]> {
    return (await this.list()).filter(({ hasVote, nodeID }) => hasVote && isCandidate(nodeID));
  }

  async handOver({ id }: ManagerMember): Promise<void> {
    await this.#client.moveLeader(id);
  }

  /**
   * Repeats the change until etcd accepts it, for PATIENCE_MS at most. etcd refuses changes while a member is new,
   * unreachable or behind.
   */
  async #insist(change: () => Promise<void>): Promise<void> {
    const until = this.#clock.monotonic() + PATIENCE_MS;
    for (;;) {
      try {
        return await change();
      } catch (error) {
        if (!isEarly(error) || this.#clock.monotonic() > until) throw error;
        await delay(this.#clock, "etcd members", RETRY_MS);
      }
    }
  }
}

/**
 * Whether the same change may succeed later. A member's ID follows from its URL and the present second, and etcd answers
 * "member not found" if a new member gets the ID of a removed one.
 */
function isEarly(error: unknown): boolean {
  return [UnavailableError, ConflictError, NotFoundError].some((kind) => error instanceof kind);
}

function memberOf({ id, peerUrls, isLearner }: Member): ManagerMember {
  return { id, nodeID: nodeOfPeerURL(peerUrls[0] ?? ""), hasVote: !isLearner };
}
