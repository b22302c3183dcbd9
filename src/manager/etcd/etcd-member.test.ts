import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { until } from "../../lab/until.ts";
import { TestManager } from "./testing/test-manager.ts";
import { missingEtcd, withDirectory } from "./testing/with-etcd.ts";

const skip = missingEtcd();

test("a new member joins although the others were away when it started", { skip }, () =>
  withManagers(async (first, second, directory) => {
    const members = await first.membership.admit(second.nodeID);
    second.cutOff.add(first.nodeID);
    start(second, members);
    // Its first attempt leaves a part of the data.
    const part = join(directory, `${second.nodeID}-data`, "member", "snap", "db");
    await until(() => existsSync(part), { what: "an attempt" });
    const { pid } = second.member;
    await until(() => second.member.pid !== pid, { what: "the next attempt" });
    second.cutOff.clear();
    await until(() => first.membership.tryPromote(second.nodeID), { what: "its vote" });
    assert.equal(second.expulsions, 0);
  }),
);

test("a member reports that the others have removed it", { skip }, () =>
  withManagers(async (first, second) => {
    const members = await first.membership.admit(second.nodeID);
    start(second, members);
    await second.member.ready();
    await first.membership.remove(second.nodeID);
    await until(() => second.expulsions > 0, { what: "the report" });
  }),
);

test("a removed member reports it also if a request makes it panic", { skip }, () =>
  withManagers(async (first, second) => {
    start(second, await first.membership.admit(second.nodeID));
    await second.member.ready();
    const { pid } = second.member;
    const asking = until(
      () =>
        second.member.client.status().then(
          () => false,
          () => second.expulsions > 0 || second.member.pid !== pid,
        ),
      { what: "its end", intervalMs: 1 },
    );
    await Promise.all([first.membership.remove(second.nodeID), asking]);
    assert.ok(second.expulsions > 0, "it was started again without a report");
  }),
);

test("a new member reports that the others have replaced it before its start", { skip }, () =>
  withManagers(async (first, second) => {
    const members = await first.membership.admit(second.nodeID);
    await first.membership.remove(second.nodeID);
    start(second, members);
    await until(() => second.expulsions > 0, { what: "the report" });
  }),
);

function start(manager: TestManager, members: readonly string[]): void {
  manager.member.start({ kind: "join", members });
  manager.relay.setPeers(members);
}

/** Calls `run` with a cluster of one member, and with a manager that can join it. */
async function withManagers(
  run: (first: TestManager, second: TestManager, directory: string) => Promise<void>,
): Promise<void> {
  await withDirectory(async (directory) => {
    const all = new Map<string, TestManager>();
    const first = new TestManager(directory, "a", all);
    const second = new TestManager(directory, "b", all);
    try {
      first.member.start({ kind: "new" });
      await first.open();
      first.relay.setPeers(["b"]);
      await run(first, second, directory);
    } finally {
      await Promise.all([first.stop(), second.stop()]);
    }
  });
}
