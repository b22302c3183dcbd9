import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeEndpoint } from "../../../shared/docker/engine-objects.ts";
import { hiddenAliases, withAliases } from "./aliases.ts";

test("aliases are hidden from the Engine, and shown to users in their order", () => {
  const sent = hiddenAliases(decodeEndpoint({ Aliases: ["db", "a,b"] }));
  assert.equal(sent["Aliases"], null);
  // Engines add the container's short ID: before version 25 to the aliases, later to the DNS names.
  const older = withAliases(decodeEndpoint({ ...sent, Aliases: ["0123456789ab"] }));
  assert.deepEqual(older, { Aliases: ["db", "a,b", "0123456789ab"], DriverOpts: null });
  const newer = withAliases(decodeEndpoint({ ...sent, DNSNames: ["mine", "0123456789ab"] }));
  assert.deepEqual(newer["Aliases"], ["db", "a,b"]);
  assert.deepEqual(newer["DNSNames"], ["mine", "db", "a,b", "0123456789ab"]);
});

test("an endpoint without aliases keeps its driver options", () => {
  const endpoint = { Aliases: null, DriverOpts: { a: "b" } };
  assert.equal(withAliases(decodeEndpoint(endpoint)), endpoint);
  assert.deepEqual(hiddenAliases(decodeEndpoint(endpoint)), { Aliases: null });
  assert.deepEqual(hiddenAliases(decodeEndpoint({ Aliases: [] })), { Aliases: [] });
  const options = hiddenAliases(decodeEndpoint({ Aliases: ["x"], DriverOpts: { a: "b" } }));
  assert.deepEqual(withAliases(decodeEndpoint(options)), {
    Aliases: ["x"],
    DriverOpts: { a: "b" },
  });
});
