/** A real etcd's status waits for each sync of its database. The simulated one always answers at once. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { UnavailableError } from "../../base/errors.ts";
import { silentLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import type { EtcdClient } from "./etcd-client.ts";
import type { EtcdDriver } from "./etcd-driver.ts";
import { Leadership } from "./leadership.ts";

test("a leader whose etcd waits for its disk continues until another manager leads", async () => {
  const clock = new FakeClock();
  const driver = { leader: "n1", watchLeader: () => {}, stopLeading: () => {} };
  const client = {
    status: () => Promise.reject(new UnavailableError("deadline exceeded")),
    members: async () => [],
  };
  let losses = 0;
  const leadership = new Leadership({
    nodeID: "n1",
    client: client as unknown as EtcdClient,
    driver: driver as unknown as EtcdDriver,
    clock,
    log: silentLogger,
    isRemoved: async () => false,
    onTerm: () => {},
    quietMs: () => 0,
    mayLead: async () => true,
    onGained: async () => {},
    onLost: async () => void losses++,
  });
  const pass = async (seconds: number) => {
    for (let second = 0; second < seconds; second++) {
      clock.advance(1_000);
      await setImmediate();
    }
  };
  leadership.start(true);
  await pass(30);
  assert.deepEqual([leadership.isLeading, losses], [true, 0]);
  driver.leader = "n2";
  await pass(1);
  assert.deepEqual([leadership.isLeading, losses], [false, 1]);
  await leadership.stop();
});
