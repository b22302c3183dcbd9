import assert from "node:assert/strict";
import { test } from "node:test";
import { readSnapshots } from "./probe-daemon.ts";
import { snapshotFindings } from "./snapshot-checks.ts";

async function fixesFor(
  answer: object,
  hasRestic = true,
): Promise<readonly (string | undefined)[]> {
  const facts = await readSnapshots(async () => answer, hasRestic);
  return snapshotFindings(facts).map(({ cure }) => cure);
}

test("data without a complete snapshot is a warning, and so is a manager without restic", async () => {
  const enabled = { Volumes: 2, Repository: "/backups" };
  assert.deepEqual(await fixesFor({ Volumes: 0 }), []);
  assert.deepEqual(await fixesFor({ Volumes: 2 }), ["run 'weft snapshot enable'"]);
  assert.deepEqual(await fixesFor(enabled), ["run 'weft snapshot now'"]);
  assert.deepEqual(await fixesFor({ ...enabled, Last: { ID: "a", Problems: [] } }), [undefined]);
  assert.match(String(await fixesFor({ ...enabled, Last: { ID: "a", Problems: ["b"] } })), /why/);
  assert.match(String(await fixesFor(enabled, false)), /install it/);
});
