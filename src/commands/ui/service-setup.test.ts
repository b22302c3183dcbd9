import assert from "node:assert/strict";
import { test } from "node:test";
import { readSetup } from "./service-setup.ts";

test("a service's setup has the certificates that its labels choose", async () => {
  const Certificates = [
    { Host: "a.test", Service: "web", ExpiresAt: "2027-03-01T10:00:00Z" },
    { Host: "b.test", Service: "web" },
    { Host: "c.test", Service: "other" },
  ];
  const Spec = { Name: "web", TaskTemplate: { ContainerSpec: {} } };
  const { certificates } = await readSetup(
    async (path) => (path === "/weft/acme" ? { Certificates } : { Spec }),
    "s1",
  );
  assert.deepEqual(certificates, ["a.test: valid until 2027-03-01", "b.test: none"]);
});
