import assert from "node:assert/strict";
import { test } from "node:test";
import { parseShare } from "./basic-values.ts";

test("a canary's share is a whole percentage", () => {
  const accepted = { "5%": 5, " 5 % ": 5, '"20%"': 20, "0%": 0, "100%": 100 };
  for (const [text, percent] of Object.entries(accepted))
    assert.equal(parseShare(text), percent, text);
  for (const text of ["", "%", "1", "0.5%", "-5%", "101%", "5%%", "true"])
    assert.throws(() => parseShare(text), /is not a share/, text);
});
