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

test("a service's setup names the clients that may connect, and no other label", async () => {
  const Labels = {
    "weft.publish.allow": "10.8.0.0/24,10.9.0.1",
    "weft.publish.allow.443": "10.7.0.0/24",
    "weft.publish.address.443": "eth1",
  };
  const Spec = { Name: "web", Labels, TaskTemplate: { ContainerSpec: {} } };
  const { clients } = await readSetup(async () => ({ Spec, Certificates: [] }), "s1");
  assert.deepEqual(clients, [
    "port 443: only 10.7.0.0/24",
    "other ports: only 10.8.0.0/24, 10.9.0.1",
  ]);
});
