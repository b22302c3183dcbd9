import assert from "node:assert/strict";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { silentLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { AddressHolder, type AddressHost } from "./address-holder.ts";

const HELD = { address: "192.168.99.50", link: "eth0", term: 3, successors: ["192.168.99.2"] };

function setUp(t: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), "weft-floating-"));
  t.after(() => rmSync(directory, { recursive: true }));
  const [clock, path] = [new FakeClock(), join(directory, "floating.json")];
  const kernel = { expiresAt: 0, hasSuccessor: false };
  const has = () => clock.monotonic() < kernel.expiresAt;
  const host: AddressHost = {
    add: async () => void (kernel.expiresAt = clock.monotonic() + 30_000),
    remove: async () => void (kernel.expiresAt = 0),
    has: async () => has(),
    isDaemonAt: async () => kernel.hasSuccessor,
  };
  async function start() {
    const holder = new AddressHolder({ clock, log: silentLogger, path, host });
    await holder.start();
    return holder;
  }
  async function pass(seconds: number) {
    for (let second = 0; second < seconds; second++) {
      clock.advance(1_000);
      await setImmediate();
    }
  }
  return { kernel, has, start, pass, path };
}

test("the next keeper continues with an address, and a keeper that stops removes it", async (t) => {
  const { has, start, pass, path } = setUp(t);
  const first = await start();
  await first.hold([HELD]);
  const second = await start();
  await first.stop({ handedOver: true });
  await pass(45);
  assert.deepEqual([second.held, has()], [[HELD], true]);
  await second.stop({ handedOver: false });
  assert.deepEqual([has(), existsSync(path)], [false, false]);
});

test("an address that has expired does not return, because another node may hold it", async (t) => {
  const { has, start, pass } = setUp(t);
  const first = await start();
  await first.hold([HELD]);
  await first.stop({ handedOver: true });
  await pass(31);
  assert.deepEqual([(await start()).held, has()], [[], false]);
});

test("without its daemon, a keeper gives an address up after a minute, and only to a successor", async (t) => {
  const { kernel, has, start, pass } = setUp(t);
  const holder = await start();
  await holder.hold([HELD]);
  await pass(100);
  assert.ok(has());
  await holder.hold([HELD]);
  kernel.hasSuccessor = true;
  await pass(59);
  assert.ok(has());
  await pass(11);
  assert.deepEqual([holder.held, has()], [[], false]);
});
