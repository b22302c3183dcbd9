import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { ingressOf, overlaysOf } from "../../shared/mesh/mesh.ts";
import { migratedMesh } from "./file-migrations.ts";
import { meshOfStored, storedMeshParts } from "./stored-mesh.ts";

const RECORDED = new URL("../../daemon/recorded/39ba123/agent/memory.json", import.meta.url);

test("the mesh of an earlier version is read whole, and is the same after it was stored again", () => {
  const { mesh: stored } = JSON.parse(readFileSync(RECORDED, "utf8"));
  const [service] = stored.services;
  const [endpoint] = service.endpoints;
  Object.assign(stored.network, { subnet6: "fd00::/64", mtu: 1_400, encrypted: true });
  Object.assign(endpoint, { ipv6Ports: ["tcp/80"], ledPorts: ["tcp/8080/80"] });
  stored.networks[0].services[0].endpoints[0].addresses.push("fd00:1::5");
  const mesh = meshOfStored(migratedMesh(stored));
  assert.deepEqual(ingressOf(mesh).services[0]?.endpoints[0]?.portTargets, ["tcp/8080/80"]);
  assert.deepEqual(overlaysOf(mesh)[0]?.services[0]?.endpoints[0]?.addresses6, ["fd00:1::5"]);
  assert.deepEqual(meshOfStored(JSON.parse(storedMeshParts(mesh).join())), mesh);
});

test("the mesh of 0.4.0 gives its shared port and its routes", () => {
  const file = new URL("../../035c9e99/agent/memory.json", RECORDED);
  const mesh = meshOfStored(migratedMesh(JSON.parse(readFileSync(file, "utf8")).mesh));
  const service = (name: string) =>
    ingressOf(mesh).services.find(({ serviceName }) => serviceName === name);
  assert.equal(service("outer")?.ports[0]?.sharer, 1);
  assert.deepEqual(
    service("wiki")?.routes?.map(({ options }) => options?.auth),
    [undefined, "writers"],
  );
  assert.deepEqual(meshOfStored(JSON.parse(storedMeshParts(mesh).join())), mesh);
});

test("a cluster without an ingress network has no tunnel in the file", () => {
  const stored = { revision: 1, nodes: [], services: [] };
  const mesh = meshOfStored(migratedMesh(stored));
  assert.equal(ingressOf(mesh).removed, true);
  assert.deepEqual(JSON.parse(storedMeshParts(mesh).join()), { ...stored, networks: [] });
});
