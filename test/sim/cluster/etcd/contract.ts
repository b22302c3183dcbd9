/** The behaviour of etcd on which Weft relies. Each entry starts its own members, so most entries check several things. */
import assert from "node:assert/strict";
import { messageOf } from "../../../../src/base/errors.ts";
import { until } from "../../../../src/lab/until.ts";
import type { EtcdClient } from "../../../../src/manager/etcd/etcd-client.ts";
import { peerURL } from "../../../../src/manager/etcd/etcd-member.ts";
import * as pb from "../../../../src/manager/etcd/gen/etcd_pb.ts";
import { ALL_KEYS, bytesOf, isUnchanged, put, textOf } from "../../../../src/manager/etcd/keys.ts";
import { growCluster, TestManager } from "../../../../src/manager/etcd/testing/test-manager.ts";
import { withDirectory, withEtcd } from "../../../../src/manager/etcd/testing/with-etcd.ts";

const [A, B] = [bytesOf("w/a"), bytesOf("w/b")];

export const CONTRACT: Readonly<Record<string, () => Promise<void>>> = {
  "one member: transactions, ranges, watches, compaction and the alarm": () =>
    withEtcd(async ({ client }) => {
      await transactions(client);
      await ranges(client);
      await watches(client);
      await alarm(client);
    }),

  "a new member is a learner until it has caught up, and reports its removal": () =>
    withManagers(async (first, second) => {
      const { client } = first.member;
      const members = await first.membership.admit("b");
      const [{ id } = assert.fail()] = (await client.members()).filter((each) => each.isLearner);
      await assert.rejects(client.addLearner(peerURL("b")), refusal(/(ID|URLs) already exist/));
      await assert.rejects(client.addLearner(peerURL("c")), refusal(/too many learner/));
      await assert.rejects(client.promote(id), refusal(/in sync with leader/));
      await assert.rejects(client.moveLeader(id), refusal(/bad leader transferee/));
      await assert.rejects(client.removeMember(7n), refusal(/not found/, "NotFoundError"));
      // Its first attempt finds nobody, and leaves a part of the data.
      second.cutOff.add("a");
      start(second, members);
      const { pid } = second.member;
      await until(() => second.member.pid !== pid, { what: "the next attempt" });
      second.cutOff.clear();
      await second.member.ready();
      const learner = second.member.client;
      const notForLearner = refusal(/not supported for learner/, "UnavailableError");
      assert.equal((await learner.status()).isLearner, true);
      await learner.range({ key: A, serializable: true });
      await assert.rejects(learner.range({ key: A }), notForLearner);
      await assert.rejects(learner.members(), notForLearner);
      await until(() => first.membership.tryPromote("b"), { what: "its vote" });
      await assert.rejects(client.promote(id), refusal(/only promote a learner/));
      assert.equal(second.expulsions, 0);
      await first.membership.remove("b");
      await until(() => second.expulsions > 0, { what: "the report" });
    }),

  "a removed member reports it also if a request makes it panic": () =>
    withManagers(async (first, second) => {
      start(second, await first.membership.admit("b"));
      await second.member.ready();
      const { pid } = second.member;
      const hasEnded = () =>
        second.member.client.status().then(
          () => false,
          () => second.expulsions > 0 || second.member.pid !== pid,
        );
      const asking = until(hasEnded, { what: "its end", intervalMs: 1 });
      await Promise.all([first.membership.remove("b"), asking]);
      assert.ok(second.expulsions > 0, "it was started again without a report");
    }),

  "a new member reports that the others have replaced it before its start": () =>
    withManagers(async (first, second) => {
      const members = await first.membership.admit("b");
      await first.membership.remove("b");
      start(second, members);
      await until(() => second.expulsions > 0, { what: "the report" });
    }),

  "three members: a handover, an election, and no answer without a quorum": () =>
    withDirectory(async (directory) => {
      const managers = await growCluster(directory, ["a", "b", "c"]);
      try {
        await quorum(managers);
      } finally {
        await Promise.all(managers.map((manager) => manager.stop()));
      }
    }),
};

/** Leaves w/a with the revisions 2 and 3, w/b with 3 and its removal at 4, and w/c with 4. */
async function transactions(client: EtcdClient): Promise<void> {
  const run = async (request: Parameters<EtcdClient["txn"]>[0]) => {
    const { succeeded, header, responses } = await client.txn(request);
    const read = responses.flatMap(({ response }) =>
      response.case === "responseRange" ? response.value.kvs.map(textOfKey) : [],
    );
    return [succeeded, header?.revision, ...read];
  };
  const failure = [{ request: { case: "requestRange", value: { key: A } } } as const];
  const remove = { request: { case: "requestDeleteRange", value: { key: B } } } as const;
  const create = { compare: [isUnchanged(A, 0n)], success: [put(A, "1")], failure };
  assert.deepEqual(await run(create), [true, 2n]);
  assert.deepEqual(await run(create), [false, 2n, "w/a=1 v1 r2"]);
  assert.deepEqual(await run({ success: [remove] }), [true, 2n], "no change, no revision");
  const both = { compare: [isUnchanged(A, 2n)], success: [put(B, "1"), put(A, "2")] };
  assert.deepEqual(await run(both), [true, 3n]);
  assert.deepEqual(await run({ success: [remove, put("w/c", "1")] }), [true, 4n]);
  const twice = run({ success: [put(A, "3"), put(A, "4")] });
  await assert.rejects(twice, refusal(/duplicate key/, "InvalidParameterError"));
}

async function ranges(client: EtcdClient): Promise<void> {
  const read = async (request: Parameters<EtcdClient["range"]>[0]) => {
    const { kvs, more, header } = await client.range({ ...ALL_KEYS, ...request });
    return [header?.revision, more, ...kvs.map(textOfKey)];
  };
  assert.deepEqual(await read({}), [4n, false, "w/a=2 v2 r3", "w/c=1 v1 r4"]);
  assert.deepEqual(await read({ limit: 1n }), [4n, true, "w/a=2 v2 r3"]);
  assert.deepEqual(await read({ revision: 3n }), [4n, false, "w/a=2 v2 r3", "w/b=1 v1 r3"]);
  await assert.rejects(read({ revision: 5n }), refusal(/future revision/, "SystemError"));
  await client.compact(3n);
  await client.compact(3n);
  await assert.rejects(read({ revision: 2n }), refusal(/has been compacted/, "SystemError"));
  assert.deepEqual(await read({ key: B, revision: 3n }), [4n, false, "w/b=1 v1 r3"]);
}

async function watches(client: EtcdClient): Promise<void> {
  const watch = (revision: bigint) => {
    const seen: string[] = [];
    const stream = client.watch(ALL_KEYS.key, ALL_KEYS.rangeEnd, revision);
    stream.on("error", () => {});
    stream.on("data", ({ canceled, compactRevision, events }: pb.WatchResponse) => {
      if (canceled) seen.push(`compacted at ${compactRevision}`);
      for (const { type, kv } of events) seen.push(`${type} ${kv && textOfKey(kv)}`);
    });
    return async (count: number) => {
      await until(() => seen.length >= count, { what: `${count} events` });
      stream.cancel();
      return seen;
    };
  };
  const [late, kept] = [watch(2n), watch(3n)];
  await client.txn({ success: [put("x", "1")] });
  await client.txn({ success: [put(B, "2")] });
  assert.deepEqual(await late(1), ["compacted at 3"]);
  const missed = ["0 w/b=1 v1 r3", "0 w/a=2 v2 r3", "1 w/b= v0 r4", "0 w/c=1 v1 r4"];
  assert.deepEqual(await kept(5), [...missed, "0 w/b=2 v1 r6"]);
}

async function alarm(client: EtcdClient): Promise<void> {
  const action = pb.AlarmRequest_AlarmAction.ACTIVATE;
  await client.alarm({ action, memberId: 7n, alarm: pb.AlarmType.NOSPACE });
  assert.match((await client.status()).errors.join(), /NOSPACE/);
  const write = () => client.txn({ success: [put(A, "3")] });
  await assert.rejects(write(), refusal(/database space exceeded/, "SystemError"));
  await client.disarm();
  await write();
}

async function quorum(managers: readonly TestManager[]): Promise<void> {
  const [a = assert.fail(), b = assert.fail(), c = assert.fail()] = managers;
  const statusOf = ({ member }: TestManager) => member.client.status();
  const idOf = async (manager: TestManager) => (await statusOf(manager)).header?.memberId ?? 0n;
  const write = ({ member }: TestManager, value: string, deadlineMs?: number) =>
    member.client.txn({ success: [put(A, value)] }, deadlineMs);
  const read = async ({ member }: TestManager, serializable: boolean) => {
    const { kvs } = await member.client.range({ key: A, serializable }, 1_000);
    return kvs.map(({ value }) => textOf(value)).join();
  };
  const heir = await idOf(b);
  // A busy machine may cause elections of its own.
  const movedStatus = async () => {
    await Promise.allSettled([a, c].map(({ member }) => member.client.moveLeader(heir)));
    const status = await statusOf(c);
    return status.leader === heir && status;
  };
  const { raftTerm } = await until(movedStatus, { what: "the handover" });
  await b.stop();
  await until(() => write(a, "1", 1_000), { what: "a write after the election" });
  assert.equal(await until(() => read(c, false), { what: "a read" }), "1");
  assert.ok((await statusOf(c)).raftTerm > raftTerm);
  await a.stop();
  await until(async () => (await statusOf(c)).leader === 0n, { what: "the loss of the leader" });
  await assert.rejects(write(c, "2", 100), { name: "UnavailableError" });
  await assert.rejects(read(c, false), { name: "UnavailableError" });
  await assert.rejects(c.member.client.moveLeader(heir), refusal(/not leader/));
  assert.equal(await until(() => read(c, true), { what: "a local read" }), "1");
}

function textOfKey({ key, value, version, modRevision }: pb.KeyValue): string {
  return `${textOf(key)}=${textOf(value)} v${version} r${modRevision}`;
}

function refusal(text: RegExp, name = "ConflictError") {
  return (error: Error) => error.name === name && text.test(messageOf(error));
}

function start(manager: TestManager, members: readonly string[]): void {
  manager.member.start({ kind: "join", members });
  manager.relay.setPeers(members);
}

/** Calls `run` with a cluster of one member, and with a manager that can join it. */
function withManagers(run: (first: TestManager, second: TestManager) => Promise<void>) {
  return withDirectory(async (directory) => {
    const all = new Map<string, TestManager>();
    const first = new TestManager(directory, "a", all);
    const second = new TestManager(directory, "b", all);
    try {
      first.member.start({ kind: "new" });
      await first.open();
      first.relay.setPeers(["b"]);
      await run(first, second);
    } finally {
      await Promise.all([first.stop(), second.stop()]);
    }
  });
}
