import assert from "node:assert/strict";
import { test } from "node:test";
import { parseOptions } from "./options.ts";

test("a replay has its seed, its size and its roles", () => {
  assert.partialDeepStrictEqual(parseOptions(["--seed=0", "--size=5/3", "--keep-roles"]), {
    seed: 0,
    size: { nodes: 5, managers: 3 },
    keepsRoles: true,
  });
});

test("a wrong value is refused with its flag", () => {
  const wrong = { seed: ["abc", "-1", "1.5"], minutes: ["1m", "-1", "0"], size: ["5", "3/5"] };
  for (const [flag, values] of Object.entries(wrong)) {
    for (const value of values) {
      const message = new RegExp(`^--${flag} .* not "${value}"$`);
      assert.throws(() => parseOptions([`--${flag}=${value}`]), { message });
    }
  }
});
