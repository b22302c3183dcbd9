/** etcd's gRPC services for clients, on one member. */
import type { Duplex } from "node:stream";
import { create, type DescMethod, fromBinary, toBinary } from "@bufbuild/protobuf";
import * as pb from "../../../../src/manager/etcd/gen/etcd_pb.ts";
import { Server } from "../platform/grpc.ts";
import { currentProcess } from "../world/process.ts";
import { type Command, type Member, newMember, type State } from "./commands.ts";
import * as errors from "./errors.ts";
import type { Replica } from "./replica.ts";
import type { Caller, Requests } from "./requests.ts";
import type { SharedLog } from "./shared-log.ts";
import type { Watches } from "./watches.ts";

const REQUEST_BYTES_MAX = 64 * 1024 * 1024;
const READ: Command = { kind: "nothing" };

type Call<Request> = Caller & { readonly request: Request };

export interface ServicesInit {
  readonly id: number;
  readonly name: string;
  readonly heartbeatMs: number;
  readonly log: SharedLog;
  readonly replica: Replica;
  readonly requests: Requests;
  readonly watches: Watches;
  /** Ends the process as a panic does. */
  readonly panic: (text: string) => void;
}

export function serveClients(path: string, init: ServicesInit): void {
  const services = new Services(init);
  const server = new Server({ "grpc.max_receive_message_length": REQUEST_BYTES_MAX });
  const methods = [pb.KV, pb.Watch, pb.Cluster, pb.Maintenance].flatMap((each) => each.methods);
  for (const method of methods) {
    const handler = (call: Duplex, respond: (error: Error | null, answer?: unknown) => void) => {
      void services.handle(method, call).then(
        (answer) => method.methodKind === "unary" && respond(null, answer),
        (error: unknown) => {
          if (!(error instanceof errors.Refusal)) throw error;
          respond(error);
        },
      );
    };
    server.addService({ [method.name]: definitionOf(method) }, { [method.name]: handler });
  }
  server.bindAsync(`unix:${path}`, undefined, (error) => {
    if (error !== null) throw error;
  });
}

function definitionOf({ parent, name, methodKind, input, output }: DescMethod) {
  const serializer = (schema: typeof input) => (fields: Record<string, unknown>) =>
    Buffer.from(toBinary(schema, create(schema, fields)));
  return {
    path: `/${parent.typeName}/${name}`,
    requestStream: methodKind !== "unary",
    responseStream: methodKind !== "unary",
    requestSerialize: serializer(input),
    responseSerialize: serializer(output),
    requestDeserialize: (bytes: Buffer) => fromBinary(input, bytes),
    responseDeserialize: (bytes: Buffer) => fromBinary(output, bytes),
  };
}

/** Has a method for each call, which returns the fields of its answer. */
class Services {
  readonly #init: ServicesInit;
  readonly #process = currentProcess();
  /** The database's file does not shrink without a defragmentation. */
  #fileBytes = 0;

  constructor(init: ServicesInit) {
    this.#init = init;
  }

  async handle(method: DescMethod, call: Duplex): Promise<unknown> {
    const isLocalRead = (call as Partial<Call<pb.RangeRequest>>).request?.serializable === true;
    if (this.#own?.isLearner === true && !isLocalRead && method.localName !== "status") {
      throw errors.NOT_FOR_LEARNER;
    }
    return await Reflect.apply(Reflect.get(this, method.localName) as () => unknown, this, [call]);
  }

  get #state(): State {
    return this.#init.replica.state;
  }

  get #own(): Member | undefined {
    return this.#state.members.find(({ id }) => id === this.#init.id);
  }

  #header({ revision }: State = this.#state) {
    return { revision, memberId: BigInt(this.#init.id), raftTerm: BigInt(this.#init.replica.term) };
  }

  #commit(command: Command, caller: Caller): Promise<State> {
    return this.#init.requests.commit(command, caller);
  }

  async range(call: Call<pb.RangeRequest>) {
    const { request } = call;
    if (!request.serializable) await this.#commit(READ, call);
    const { revision, compacted } = this.#state;
    if (request.revision > revision) throw errors.FUTURE;
    if (request.revision > 0n && request.revision < compacted) throw errors.COMPACTED;
    const { kvs, more, count } = this.#init.log.keys.range(request, request.revision || revision);
    return { header: this.#header(), kvs, more, count };
  }

  async txn(call: Call<pb.TxnRequest>) {
    const state = await this.#commit(
      { kind: "txn", request: call.request, by: this.#init.name },
      call,
    );
    const { succeeded, responses } = state.answer as pb.TxnResponse;
    return { header: this.#header(state), succeeded, responses };
  }

  async compact(call: Call<pb.CompactionRequest>) {
    this.#fileBytes = Math.max(this.#fileBytes, this.#state.usedBytes);
    await this.#commit({ kind: "compact", revision: call.request.revision }, call);
    return {};
  }

  watch(stream: Duplex): void {
    this.#init.watches.serve(stream);
  }

  async memberList(call: Call<pb.MemberListRequest>) {
    if (call.request.linearizable) await this.#commit(READ, call);
    const members = this.#state.members.map(({ id, name, url, isLearner }) => {
      return { id: BigInt(id), name, peerUrls: [url], isLearner };
    });
    return { members };
  }

  async memberAdd(call: Call<pb.MemberAddRequest>) {
    const { peerUrls, isLearner } = call.request;
    const member = newMember(peerUrls[0] ?? "", isLearner, this.#process.clock.now());
    await this.#commit({ kind: "add", member }, call);
    return {};
  }

  memberPromote = (call: Call<pb.MemberPromoteRequest>) => this.#changeMember("promote", call);
  memberUpdate = (call: Call<pb.MemberUpdateRequest>) => this.#changeMember("store", call);
  memberRemove = (call: Call<pb.MemberRemoveRequest>) => this.#changeMember("remove", call);

  async #changeMember(kind: "promote" | "store" | "remove", call: Call<{ readonly id: bigint }>) {
    await this.#commit({ kind, id: Number(call.request.id) }, call);
    return {};
  }

  async alarm(call: Call<pb.AlarmRequest>) {
    const { GET, ACTIVATE } = pb.AlarmRequest_AlarmAction;
    const { action, memberId } = call.request;
    const change = { kind: "alarm", id: Number(memberId), isRaised: action === ACTIVATE } as const;
    const { alarms } = await this.#commit(action === GET ? READ : change, call);
    return { alarms: alarms.map((id) => ({ memberId: BigInt(id), alarm: pb.AlarmType.NOSPACE })) };
  }

  status() {
    const { replica, panic } = this.#init;
    const { usedBytes, alarms } = this.#state;
    if (this.#own === undefined) panic("failed to find local ID in cluster members");
    this.#fileBytes = Math.max(this.#fileBytes, usedBytes);
    return {
      header: this.#header(),
      leader: BigInt(replica.leaderID),
      raftTerm: BigInt(replica.term),
      dbSize: BigInt(this.#fileBytes),
      dbSizeInUse: BigInt(usedBytes),
      isLearner: this.#own?.isLearner === true,
      errors: alarms.map((id) => `memberID:${id} alarm:NOSPACE `),
    };
  }

  defragment() {
    this.#fileBytes = this.#state.usedBytes;
    return {};
  }

  async moveLeader(call: Call<pb.MoveLeaderRequest>) {
    const { replica, id, heartbeatMs } = this.#init;
    if (replica.leaderID !== id) throw errors.NOT_LEADER;
    const heir = this.#state.members.find((member) => member.id === Number(call.request.targetId));
    if (heir === undefined || heir.isLearner) throw errors.BAD_HEIR;
    replica.handOver(heir);
    while (replica.leaderID !== heir.id && !call.cancelled) {
      await this.#process.world.sleep(heartbeatMs);
    }
    return {};
  }
}
