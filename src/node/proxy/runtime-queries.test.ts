import assert from "node:assert/strict";
import { test } from "node:test";
import type { RuntimeAPI } from "./runtime-api.ts";
import { readTables } from "./runtime-queries.ts";

test("a process may lack the map of a feature, but not the one that protects routes", async () => {
  const without = (name: string) => {
    const ask = async (line: string) => {
      if (line === "show servers state") return "1\n# be_name srv_name\n";
      return line.endsWith(`/${name}.map`) ? "Unknown map identifier.\n" : "";
    };
    return readTables({ ask } as RuntimeAPI, "/proxy");
  };
  assert.deepEqual([...(await without("defaults")).absent], ["defaults"]);
  await assert.rejects(without("options"), /no rules for routes' options/);
});
