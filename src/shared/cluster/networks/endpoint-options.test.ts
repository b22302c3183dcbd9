import assert from "node:assert/strict";
import { test } from "node:test";
import { IFNAME_OPTION, interfaceNameWarnings } from "./endpoint-options.ts";

test("an interface's name gets a warning unless every Engine applies it", () => {
  const warning = (name: string) => interfaceNameWarnings({ [IFNAME_OPTION]: name }).join();
  for (const name of ["", "back0", "lan10"]) assert.equal(warning(name), "");
  for (const name of ["back", "back1", "eth0", "ethmesh0", "0"])
    assert.match(warning(name), /may have no effect/);
  for (const name of ["a/b0", "a%d0", "a-very-long-name0"])
    assert.match(warning(name), /has no effect/);
});
