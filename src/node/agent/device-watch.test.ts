import assert from "node:assert/strict";
import { mkdtempDisposableSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { DEVICE_POLL_MS, DeviceWatch } from "./device-watch.ts";
import { FactTable } from "./facts.ts";

it("a device is found when it appears, until no service names it", () => {
  using directory = mkdtempDisposableSync("/dev/shm/weft-devices-");
  const [link, file] = [join(directory.path, "stick"), join(directory.path, "file")];
  writeFileSync(file, "");
  const [clock, facts] = [new FakeClock(), new FactTable()];
  const watch = new DeviceWatch({ clock, facts, engine: { lookInto: async () => [] } });
  watch.watch([link, file, directory.path]);
  const before = facts.now.devices;
  assert.deepEqual(before, { [link]: false, [file]: false, [directory.path]: true });
  clock.advance(DEVICE_POLL_MS);
  assert.equal(facts.now.devices, before, "an equal result is no change");
  symlinkSync("/dev/null", link);
  clock.advance(DEVICE_POLL_MS);
  assert.equal(facts.now.devices[link], true);
  watch.watch([]);
  clock.advance(DEVICE_POLL_MS);
  assert.deepEqual(facts.now.devices, {});
});

it("another path is absent only if a look shows that, and has no answer before it", async () => {
  const facts = new FactTable();
  const absent = { storage: "absent", identity: "", mountPoint: "/" } as const;
  const engine = { lookInto: async () => [absent, undefined] };
  new DeviceWatch({ clock: new FakeClock(), facts, engine }).watch(["/srv/new", "/mnt/hanging"]);
  assert.deepEqual(facts.now.devices, {});
  await setImmediate();
  assert.deepEqual(facts.now.devices, { "/srv/new": false, "/mnt/hanging": true });
});
