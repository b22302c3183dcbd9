import assert from "node:assert/strict";
import { test } from "node:test";
import { silentLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { FakeEngine } from "../engine/testing/fake-engine.ts";
import { FactTable } from "./facts.ts";
import { KeeperLink, reservedKeys } from "./keeper-link.ts";
import { FakeKeeper } from "./testing/fakes.ts";

const WEB = { protocol: "tcp", port: 8080 } as const;

test("ports that another program made the keeper release are requested again, reserved ones are not", async () => {
  const keeper = new FakeKeeper();
  const facts = new FactTable();
  let changed = Promise.withResolvers<void>();
  facts.watch(["endpoints", "portResults"], () => changed.resolve());
  const link = new KeeperLink({
    facts,
    keeper,
    engine: new FakeEngine(),
    ensureKeeper: async () => {},
    clock: new FakeClock(),
    log: silentLogger,
  });
  link.start();
  const until = async (isSo: () => boolean) => {
    while (!isSo()) {
      await changed.promise;
      changed = Promise.withResolvers();
    }
  };
  const reserved = (keys: readonly string[]) =>
    until(() => [...reservedKeys(facts.now.portResults)].join() === keys.join());
  await until(() => facts.now.endpoints !== undefined);
  await link.reservePorts(() => [WEB]);
  await reserved(["tcp/8080"]);
  await link.reservePorts(() => [WEB]);
  assert.deepEqual(keeper.asked, [["tcp/8080"]]);
  await keeper.reservePorts([]);
  await reserved([]);
  await link.reservePorts(() => [WEB]);
  assert.deepEqual(keeper.asked, [["tcp/8080"], [], ["tcp/8080"]]);
  await link.stop();
});

test("a new keeper gets the Engine's endpoints before any task counts as gone", async () => {
  const facts = new FactTable();
  const endpoint = { networkID: "n1", endpointID: "e1", address: "10.0.1.5", sandboxKey: "/netns" };
  const link = new KeeperLink({
    facts,
    keeper: new FakeKeeper(),
    engine: { pluginRecords: async () => ({ networks: [], endpoints: [endpoint] }) },
    ensureKeeper: async () => {},
    clock: new FakeClock(),
    log: silentLogger,
  });
  const first = Promise.withResolvers<string | undefined>();
  facts.watch(["endpoints"], () => first.resolve(facts.now.endpoints?.[0]?.address));
  link.start();
  assert.equal(await first.promise, endpoint.address);
  await link.stop();
});
