import assert from "node:assert/strict";
import { test } from "node:test";
import { silentLogger } from "../../base/logger.ts";
import type { SavedState } from "./saved-state.ts";
import { listeningNow } from "./state-at-start.ts";

test("a manager listens in the family that it advertises, whatever is stored", () => {
  const listening = (advertiseAddr: string) => {
    const stored = { role: "manager", listenAddr: "0.0.0.0:2377", advertiseAddr } as SavedState;
    return listeningNow(stored, silentLogger).listenAddr;
  };
  assert.equal(listening("[fd00::1]:2377"), "[::]:2377");
  assert.equal(listening("192.0.2.1:2377"), "0.0.0.0:2377");
});
