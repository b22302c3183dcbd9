import assert from "node:assert/strict";
import { EtcdMember } from "../../../../src/manager/etcd/etcd-member.ts";
import { memberInit, withDirectory } from "../../../../src/manager/etcd/testing/with-etcd.ts";
import { test } from "../etcd/simulated.ts";
import { currentProcess } from "../world/process.ts";

test("a manager reaches its etcd as soon as it runs, also after a long absence", () =>
  withDirectory(async (directory) => {
    const { world, host } = currentProcess();
    const member = new EtcdMember(memberInit(directory, "a"));
    member.start({ kind: "new" });
    host.disk.isFull = true;
    const ready = member.ready();
    await world.sleep(10 * 60_000);
    host.disk.isFull = false;
    const freedAt = world.now;
    await ready;
    // etcd is started again every 10 s.
    assert.ok(world.now - freedAt < 13_000, `${world.now - freedAt} ms`);
    await member.stop();
  }));
