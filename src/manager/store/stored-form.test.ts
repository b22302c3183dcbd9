import assert from "node:assert/strict";
import { test } from "node:test";
import { makePort, makeService } from "../../shared/cluster/testing/factories.ts";
import { objectOfStored, storedText } from "./stored-form.ts";

test("an earlier version finds a shared port unallocated, and this one reads the whole endpoint", () => {
  const [own, shared] = [makePort({ publishedPort: 80 }), makePort({ publishedPort: 53 })];
  const spec = { mode: "vip", ports: [shared, own] } as const;
  const endpoint = { spec, ports: [{ ...shared, sharer: 1 }, own], virtualIPs: [] };
  const stored = { kind: "service", object: makeService({ endpoint }) } as const;
  const parsed = JSON.parse(storedText(stored)) as typeof stored.object;
  assert.deepEqual([parsed.endpoint?.ports, parsed.endpoint?.spec.ports], [[own], [own]]);
  assert.deepEqual(objectOfStored("service", parsed), stored);
});
