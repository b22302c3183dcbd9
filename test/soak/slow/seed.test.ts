/** A short soak with a fixed seed. `make search` runs the other operations. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { test } from "node:test";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { EarlierVersion, PREVIOUS_RELEASE } from "../../support/earlier-version.ts";
import { type SoakInit, soak } from "../soak.ts";
import { TRAEFIK } from "../stacks/places.ts";

const OPERATIONS = [
  "deploy shop with other labels",
  "drain and activate n2",
  "stack rm data and deploy at once",
  "systemctl stop and start weft on Traefik's node",
  "reboot n3",
  "cut n1 off for a moment",
];

const INIT: SoakInit = {
  seed: 1,
  part: "stacks",
  ipv6: false,
  engines: "mixed",
  commit: undefined,
  only: OPERATIONS.map((name) => new RegExp(`^${name}$`)),
  managers: 3,
  operations: OPERATIONS.length,
  minutes: 20,
  patienceMs: 180_000,
  // Other labs run beside this one.
  slowness: 10,
};

const skip =
  (await labUnavailable()) ??
  (await EarlierVersion.unavailable(PREVIOUS_RELEASE)) ??
  (!existsSync(TRAEFIK) && "Traefik is not installed; 'scripts/setup.sh slow' installs it");

test("stacks with drawn labels pass all checks after each operation", { skip }, async () => {
  const results = await soak(INIT, (lines) => process.stdout.write(`${lines.join("\n")}\n`));
  const faults = results.flatMap((result) => result.faults);
  assert.deepEqual(faults, []);
  const [, ...drawn] = results.map(({ operation }) => operation.name);
  assert.deepEqual(drawn, OPERATIONS);
});
