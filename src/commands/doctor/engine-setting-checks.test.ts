import assert from "node:assert/strict";
import { it } from "node:test";
import { settingFindings } from "./engine-setting-checks.ts";

const WORKING = {
  SecurityOptions: ["name=seccomp,profile=default", "name=selinux", "name=userns"],
  LiveRestoreEnabled: true,
  DefaultRuntime: "runc",
  RuncCommit: { ID: "v1.1.0-0-g067aaf85" },
  Plugins: { Authorization: null },
};
const OLD_RUNC = { RuncCommit: { ID: "1.0.0~rc93+ds1-5" } };

it("accepts userns-remap, selinux-enabled and live-restore together", () => {
  assert.deepEqual(settingFindings(WORKING), []);
});

it("accepts an old runc without userns-remap", () => {
  assert.deepEqual(settingFindings({ ...WORKING, ...OLD_RUNC, SecurityOptions: [] }), []);
});

for (const [setting, level, info] of [
  ["rootless", "fail", { SecurityOptions: ["name=rootless"] }],
  ["Docker Desktop", "fail", { OperatingSystem: "Docker Desktop" }],
  ["default-runtime runsc", "fail", { DefaultRuntime: "runsc" }],
  ["userns-remap", "fail", OLD_RUNC],
  ["authorization-plugins", "warn", { Plugins: { Authorization: ["opa"] } }],
] as const) {
  it(`names ${setting} where it cannot work`, () => {
    const findings = settingFindings({ ...WORKING, ...info });
    assert.deepEqual(
      findings.map((one) => [one.level, one.found.includes(setting)]),
      [[level, true]],
    );
  });
}
