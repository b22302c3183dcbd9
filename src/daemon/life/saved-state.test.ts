import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { rememberedManagers, type SavedState, SavedStateFile } from "./saved-state.ts";

test("what a node remembers comes back, from files of before its tunnels had an address as well", () => {
  const directory = mkdtempSync(join(tmpdir(), "weft-node-state-"));
  try {
    const file = new SavedStateFile(directory);
    const state: SavedState = {
      nodeID: "n",
      role: "worker",
      managers: ["10.0.0.1:2377"],
      listenAddr: "0.0.0.0:2377",
      advertiseAddr: "",
    };
    for (const each of [state, { ...state, dataPathAddr: "10.1.0.7" }]) {
      file.write(each);
      assert.deepEqual(file.read(), each);
    }
    writeFileSync(join(directory, "node.json"), JSON.stringify({ ...state, dataPathAddr: 7 }));
    assert.throws(() => file.read(), /node\.json is damaged/);
    const later = { ...state, format: 2, needs: "0.9.0" };
    writeFileSync(join(directory, "node.json"), JSON.stringify(later));
    assert.throws(() => file.read(), /node\.json has format 2, .*install Weft 0\.9\.0/);
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test("the address that a node joined by is kept behind those that managers advertise, within a bound", () => {
  const joined = ["203.0.113.5:2377"];
  const remembered = rememberedManagers(["10.0.0.1:2377"], joined);
  assert.deepEqual(remembered, ["10.0.0.1:2377", "203.0.113.5:2377"]);
  assert.deepEqual(rememberedManagers(["10.0.0.1:2377"], remembered), remembered);
  const many = Array.from({ length: 40 }, (_, index) => `10.0.1.${index}:2377`);
  assert.deepEqual(rememberedManagers(["10.0.0.1:2377"], many).slice(0, 2), [
    "10.0.0.1:2377",
    "10.0.1.0:2377",
  ]);
  assert.equal(rememberedManagers([], many).length, 16);
});
