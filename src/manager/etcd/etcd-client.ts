/** Typed calls to the local etcd member, over its unix socket. */
import { create, type MessageInitShape } from "@bufbuild/protobuf";
import {
  ChannelCredentials,
  type ClientDuplexStream,
  type ServiceError,
  status,
} from "@grpc/grpc-js";
import { messageOf } from "../../base/errors.ts";
import { RpcClient } from "../../shared/protocol/rpc.ts";
import {
  AlarmRequest_AlarmAction,
  AlarmRequestSchema,
  type AlarmResponse,
  AlarmType,
  Cluster,
  CompactionRequestSchema,
  DefragmentRequestSchema,
  KV,
  Maintenance,
  type Member,
  MemberAddRequestSchema,
  MemberListRequestSchema,
  MemberPromoteRequestSchema,
  MemberRemoveRequestSchema,
  MemberUpdateRequestSchema,
  MoveLeaderRequestSchema,
  type RangeRequestSchema,
  type RangeResponse,
  RangeRequestSchema as RangeSchema,
  StatusRequestSchema,
  type StatusResponse,
  type TxnRequestSchema,
  type TxnResponse,
  TxnRequestSchema as TxnSchema,
  Watch,
  type WatchRequest,
  WatchRequestSchema,
  type WatchResponse,
} from "./gen/etcd_pb.ts";

/** A larger answer fails with `isTooLarge`. One transaction has 64 MB at most. */
const MESSAGE_BYTES_MAX = 128 * 1024 * 1024;
const DEADLINE_MS = 5_000;
/** The pause between attempts to connect while etcd does not run. */
const RECONNECT_MS = 100;
/**
 * A host that lacks memory can leave the connection open and useless, which only a ping shows. etcd accepts a ping every
 * 5 s.
 */
const PING_MS = 10_000;
/** The time limit of calls that go through the whole database. */
const UPKEEP_MS = 10 * 60_000;

export type WatchStream = ClientDuplexStream<WatchRequest, WatchResponse>;

/** Whether a watch has ended at a message of more than MESSAGE_BYTES_MAX. */
export function isTooLarge(error: unknown): boolean {
  return (error as Partial<ServiceError>).code === status.RESOURCE_EXHAUSTED;
}

export class EtcdClient {
  readonly #rpc: RpcClient;

  /** `socketPath` is the member's socket for clients. */
  constructor(socketPath: string, receiveBytesMax = MESSAGE_BYTES_MAX) {
    this.#rpc = new RpcClient({
      addr: `unix:${socketPath}`,
      credentials: ChannelCredentials.createInsecure(),
      serverName: "localhost",
      receiveBytesMax,
      reconnectMs: RECONNECT_MS,
      pingMs: PING_MS,
    });
  }

  range(
    request: MessageInitShape<typeof RangeRequestSchema>,
    deadlineMs = DEADLINE_MS,
  ): Promise<RangeResponse> {
    return this.#rpc.unary(KV.method.range, create(RangeSchema, request), { deadlineMs });
  }

  txn(
    request: MessageInitShape<typeof TxnRequestSchema>,
    deadlineMs = DEADLINE_MS,
    signal?: AbortSignal,
  ): Promise<TxnResponse> {
    return this.#rpc.unary(KV.method.txn, create(TxnSchema, request), { deadlineMs, signal });
  }

  /** Deletes the history of all members up to this etcd revision. Resolves when this member has done so. */
  async compact(revision: bigint, signal?: AbortSignal): Promise<void> {
    const request = create(CompactionRequestSchema, { revision, physical: true });
    try {
      await this.#rpc.unary(KV.method.compact, request, { deadlineMs: UPKEEP_MS, signal });
    } catch (error) {
      // An earlier compaction has deleted this history already.
      if (!messageOf(error).includes("has been compacted")) throw error;
    }
  }

  /** Writes this member's database to a new file, without its free pages. Its reads and writes wait meanwhile. */
  async defragment(signal?: AbortSignal): Promise<void> {
    const request = create(DefragmentRequestSchema);
    await this.#rpc.unary(Maintenance.method.defragment, request, {
      deadlineMs: UPKEEP_MS,
      signal,
    });
  }

  /** Ends the alarm NOSPACE of all members, also of those that were removed. */
  async disarm(): Promise<void> {
    const { alarms } = await this.alarm({ action: AlarmRequest_AlarmAction.GET });
    for (const { memberId, alarm } of alarms.filter((each) => each.alarm === AlarmType.NOSPACE)) {
      await this.alarm({ action: AlarmRequest_AlarmAction.DEACTIVATE, memberId, alarm });
    }
  }

  alarm(fields: MessageInitShape<typeof AlarmRequestSchema>): Promise<AlarmResponse> {
    const request = create(AlarmRequestSchema, fields);
    return this.#rpc.unary(Maintenance.method.alarm, request, { deadlineMs: DEADLINE_MS });
  }

  /** Events of all keys in the range, from this revision on. They lack the earlier values, which etcd may have compacted. */
  watch(key: Uint8Array, rangeEnd: Uint8Array, startRevision: bigint): WatchStream {
    const stream: WatchStream = this.#rpc.duplex(Watch.method.watch);
    const value = { key, rangeEnd, startRevision };
    stream.write(create(WatchRequestSchema, { requestUnion: { case: "createRequest", value } }));
    return stream;
  }

  status(deadlineMs = DEADLINE_MS): Promise<StatusResponse> {
    const request = create(StatusRequestSchema);
    return this.#rpc.unary(Maintenance.method.status, request, { deadlineMs });
  }

  /** The cluster's members as this member knows them. With `isCurrent`, the quorum is asked. */
  async members(isCurrent = false, deadlineMs = DEADLINE_MS): Promise<readonly Member[]> {
    const request = create(MemberListRequestSchema, { linearizable: isCurrent });
    return (await this.#rpc.unary(Cluster.method.memberList, request, { deadlineMs })).members;
  }

  /** Adds a member without a vote. */
  async addLearner(peerURL: string): Promise<void> {
    const request = create(MemberAddRequestSchema, { peerUrls: [peerURL], isLearner: true });
    await this.#rpc.unary(Cluster.method.memberAdd, request, { deadlineMs: DEADLINE_MS });
  }

  async promote(id: bigint): Promise<void> {
    const request = create(MemberPromoteRequestSchema, { id });
    await this.#rpc.unary(Cluster.method.memberPromote, request, { deadlineMs: DEADLINE_MS });
  }

  /** Makes all members store this member again. etcd also gives it a vote, if it has none. */
  async storeMember({ id, peerUrls }: Member): Promise<void> {
    const request = create(MemberUpdateRequestSchema, { id, peerUrls });
    await this.#rpc.unary(Cluster.method.memberUpdate, request, { deadlineMs: DEADLINE_MS });
  }

  async removeMember(id: bigint): Promise<void> {
    const request = create(MemberRemoveRequestSchema, { id });
    await this.#rpc.unary(Cluster.method.memberRemove, request, { deadlineMs: DEADLINE_MS });
  }

  /** Hands raft's leadership to another member. Only the present leader can. */
  async moveLeader(targetId: bigint): Promise<void> {
    const request = create(MoveLeaderRequestSchema, { targetId });
    await this.#rpc.unary(Maintenance.method.moveLeader, request, { deadlineMs: DEADLINE_MS });
  }

  close(): void {
    this.#rpc.close();
  }
}
