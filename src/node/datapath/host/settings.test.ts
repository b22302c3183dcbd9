import assert from "node:assert/strict";
import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { readSysctl } from "../../../kernel/system/sysctl.ts";
import { SYSCTL_IP_FORWARD as path } from "../desired/host-facts.ts";
import { HostSettings } from "./settings.ts";
import { SettingsMemo } from "./settings-memo.ts";

it("a setting that the Engine has made since the last read is not undone at a reset", async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), "weft-settings-"));
  const file = join(directory.path, "memo");
  const stored = async () => [...(await new SettingsMemo(file).found())];
  const now = readSysctl(path) ?? "";
  const other = now === "1" ? "0" : "1";
  await new HostSettings(file).remember([{ kind: "sysctl.set", path, value: now, from: other }]);
  assert.deepEqual(await stored(), []);
  await new HostSettings(file).remember([{ kind: "sysctl.set", path, value: other, from: now }]);
  assert.deepEqual(await stored(), [[path, now]]);
});
