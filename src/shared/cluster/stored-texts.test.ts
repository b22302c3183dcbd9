/** The texts are written out as stores have them, so that a rewording fails here. */
import assert from "node:assert/strict";
import { it } from "node:test";
import {
  architectureError,
  isPlainExit,
  isTaskError,
  isUnhealthyExit,
  lacksImage,
  nodeArchitectureIn,
  PORT_REASONS,
  portReasonKind,
} from "./stored-texts.ts";

it("the stored errors of tasks keep their kinds", () => {
  assert.ok(isTaskError("awaitsHome", "waiting for the node with its volume: no suitable node"));
  assert.ok(isTaskError("localImage", "the pull failed, so the node's own image is used: timeout"));
  assert.ok(isTaskError("startFailed", "starting container failed: template: x"));
  const unhealthy = "task: non-zero exit (1): dockerexec: unhealthy container";
  assert.ok(isUnhealthyExit(unhealthy) && !isPlainExit(1, unhealthy));
  assert.ok(isPlainExit(1, "task: non-zero exit (1)"));
  assert.ok(lacksImage("No access to image: shop"));
  assert.equal(nodeArchitectureIn(architectureError("amd64", "arm64")), "arm64");
});

it("a keeper's reasons keep their kinds", () => {
  for (const [kind, reason] of Object.entries(PORT_REASONS))
    assert.equal(portReasonKind(reason), kind);
  assert.equal(portReasonKind("no interface eth1"), "other");
});
