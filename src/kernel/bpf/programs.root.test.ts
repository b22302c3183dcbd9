import assert from "node:assert/strict";
import { test } from "node:test";
import { openPrograms } from "./programs.ts";

const NOBODY = 65_534;

test("a process without the rights for programs is refused", () => {
  const isRoot = process.geteuid?.() === 0;
  if (isRoot) process.seteuid?.(NOBODY);
  try {
    assert.throws(() => openPrograms("ingress"), /this process may not attach programs to links/);
  } finally {
    if (isRoot) process.seteuid?.(0);
  }
});
