import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, test } from "node:test";
import type { RunTool } from "../../kernel/system/run.ts";
import { engineUnitCheck } from "./engine-unit.ts";

const socketPath = "/var/run/docker.sock";
/** Above the largest process ID of Linux. */
const NO_PROCESS = 2 ** 22 + 1;
let runDir: string;

beforeEach(() => {
  runDir = mkdtempSync(join(tmpdir(), "weft-run-"));
  mkdirSync(join(runDir, "systemd/system"), { recursive: true });
});
afterEach(() => rmSync(runDir, { recursive: true }));

function systemctl(socket: string, service: string): RunTool {
  return async () => ({ status: 0, stdout: `${socket}\n${service}\n`, stderr: "" });
}

const isStopped = (run: RunTool) => engineUnitCheck({ socketPath, run, runDir })?.();

test("an Engine is stopped if a connection to its socket would start it", async () => {
  for (const service of ["inactive", "deactivating", "failed"])
    assert.equal(await isStopped(systemctl("active", service)), true, service);
  for (const service of ["active", "activating", "reloading"])
    assert.equal(await isStopped(systemctl("active", service)), false, service);
  assert.equal(await isStopped(systemctl("inactive", "inactive")), false);
});

test("an Engine that was started in a shell is not stopped, until it is killed", async () => {
  writeFileSync(join(runDir, "docker.pid"), String(process.pid));
  assert.equal(await isStopped(systemctl("active", "inactive")), false);
  assert.equal(await isStopped(systemctl("active", "deactivating")), true);
  writeFileSync(join(runDir, "docker.pid"), String(NO_PROCESS));
  assert.equal(await isStopped(systemctl("active", "failed")), true);
});

test("an Engine counts as running if systemctl fails", async () => {
  assert.equal(await isStopped(() => Promise.reject(new Error("no answer"))), false);
});

test("each new question gets a new answer", async () => {
  const runs = [systemctl("active", "inactive"), systemctl("active", "active")];
  const run: RunTool = (...args) => (runs.shift() ?? assert.fail())(...args);
  const check = engineUnitCheck({ socketPath, run, runDir }) ?? assert.fail();
  assert.deepEqual(await Promise.all([check(), check()]), [true, true]);
  assert.equal(await check(), false);
});

test("there is no check without systemd, or for another Engine", () => {
  const run = systemctl("active", "inactive");
  assert.equal(engineUnitCheck({ socketPath: "/run/other.sock", run, runDir }), undefined);
  rmSync(join(runDir, "systemd/system"), { recursive: true });
  assert.equal(engineUnitCheck({ socketPath, run, runDir }), undefined);
});
