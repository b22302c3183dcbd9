import assert from "node:assert/strict";
import { mkdtempDisposableSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { DEVICE_POLL_MS, DeviceWatch } from "./device-watch.ts";
import { FactTable } from "./facts.ts";

it("a device is found when it appears, until no service names it", () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "weft-devices-"));
  const [link, file] = [join(directory.path, "stick"), import.meta.filename];
  const [clock, facts] = [new FakeClock(), new FactTable()];
  const watch = new DeviceWatch({ clock, facts });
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
