import assert from "node:assert/strict";
import { afterEach, beforeEach, describe, it } from "node:test";
import type { NodeID, SecretID } from "../../../base/ids.ts";
import type { Volume } from "../../../shared/cluster/objects.ts";
import { ask, type FakeEngineApi } from "../testing/fake-engine-api.ts";
import { FakeBackend, NODE_ID } from "../testing/fake-manager.ts";
import { LoopbackApi } from "../testing/loopback-api.ts";

type Json = Readonly<Record<string, unknown>>;

let api: LoopbackApi;
let engine: FakeEngineApi;
let backend: FakeBackend;

beforeEach(async () => {
  backend = new FakeBackend();
  await backend.populate();
  await backend.store.update((tx) => {
    tx.put("secret", { id: "s1" as SecretID, spec: { name: "token", labels: {}, data: "aGk=" } });
  });
  api = await LoopbackApi.start({ backend });
  ({ engine } = api);
  engine.answers.set("GET /version", [200, '{"ApiVersion":"1.45","MinAPIVersion":"1.24"}']);
  engine.answers.set("GET /volumes", [200, '{"Volumes":[{"Name":"local"}],"Warnings":null}']);
});
afterEach(() => api[Symbol.asyncDispose]());

async function send(method: string, path: string, body?: unknown): Promise<[number, Json]> {
  const init = body === undefined ? { method } : { method, body: JSON.stringify(body) };
  const { status, json } = await ask(api.host, path, init);
  return [status, (json ?? {}) as Json];
}

const MOUNT = { Scope: "single", Sharing: "none", MountVolume: {} };
const asked = (spec: Json = {}, more: Json = {}) => ({
  Name: "data",
  Driver: "csi",
  DriverOpts: { a: "b" },
  Labels: { of: "db" },
  ...more,
  ClusterVolumeSpec: { AccessMode: MOUNT, ...spec },
});
const stored = () => backend.store.view().list("volume")[0] as Volume;
const names = (list: Json) => (list["Volumes"] as readonly Json[]).map(({ Name }) => Name);

describe("cluster volumes", () => {
  it("are created, listed and described beside the Engine's own", async () => {
    const spec = {
      Group: "disks",
      CapacityRange: { RequiredBytes: 1024, LimitBytes: 0 },
      AccessibilityRequirements: { Requisite: [{ Segments: { zone: "a" } }], Preferred: [] },
      Secrets: [{ Key: "login", Secret: "token" }],
    };
    const [status, created] = await send("POST", "/volumes/create", asked(spec));
    assert.equal(status, 201);
    const { ID, Version, CreatedAt, UpdatedAt, ...cluster } = created["ClusterVolume"] as Json;
    assert.deepEqual(cluster, {
      Spec: {
        Group: "disks",
        AccessMode: MOUNT,
        AccessibilityRequirements: { Requisite: [{ Segments: { zone: "a" } }] },
        CapacityRange: { RequiredBytes: 1024 },
        Secrets: [{ Key: "login", Secret: "s1" }],
        Availability: "active",
      },
    });
    assert.equal(created["Scope"], "global");
    assert.deepEqual(names((await send("GET", "/volumes"))[1]), ["local", "data"]);
    const [, described] = await send("GET", `/volumes/${ID as string}`);
    assert.deepEqual(described, created);
    assert.deepEqual([Version, CreatedAt, UpdatedAt].includes(undefined), false);
  });

  it("are hidden from clients that do not know them", async () => {
    await send("POST", "/volumes/create", asked());
    engine.answers.set("GET /v1.41/volumes", [200, '{"Volumes":[]}']);
    assert.deepEqual(names((await send("GET", "/v1.41/volumes"))[1]), []);
    assert.equal((await send("GET", "/v1.41/volumes/data"))[0], 404);
    engine.answers.set("POST /v1.41/volumes/create", [201, '{"Name":"other"}']);
    const [, other] = await send("POST", "/v1.41/volumes/create", asked({}, { Name: "other" }));
    assert.deepEqual(other, { Name: "other" });
    const Mounts = [{ Type: "cluster", Source: "data", Target: "/data" }];
    const service = { Name: "a", TaskTemplate: { ContainerSpec: { Image: "nginx", Mounts } } };
    const [status, { message }] = await send("POST", "/v1.41/services/create", service);
    assert.deepEqual([status, message], [400, 'invalid MountType: "cluster"']);
    assert.equal((await send("POST", "/v1.42/services/create", service))[0], 201);
  });

  it("are refused with Docker's texts", async () => {
    const refusal = async (body: Json) => {
      const [, { message }] = await send("POST", "/volumes/create", body);
      return /desc = (.*)$/.exec(message as string)?.[1];
    };
    assert.equal(await refusal(asked({}, { Name: "" })), "meta: name must be provided");
    assert.equal(await refusal(asked({ AccessMode: null })), "AccessMode must not be nil");
    assert.equal(
      await refusal(asked({ AccessMode: { Scope: "multi" } })),
      "Volume AccessMode must specify either Mount or Block access type",
    );
    const Secrets = ["x", "token", "y"].map((Secret) => ({ Key: "k", Secret }));
    assert.equal(await refusal(asked({ Secrets })), "secrets not found: x, y");
    await send("POST", "/volumes/create", asked());
    assert.equal(await refusal(asked()), "name conflicts with an existing object");
  });

  it("change their availability, and go when no node has them", async () => {
    await send("POST", "/volumes/create", asked());
    const { version, id } = stored();
    const drain = { Spec: { Availability: "drain" } };
    assert.equal((await send("PUT", `/volumes/${id}?version=1`, drain))[0], 500);
    assert.equal((await send("PUT", `/volumes/${id}?version=${version.index}`, drain))[0], 200);
    assert.equal(stored().spec.availability, "drain");
    const publishStatus = [{ nodeID: NODE_ID as NodeID, state: "published" } as const];
    await backend.store.update((tx) => tx.put("volume", { ...stored(), publishStatus }));
    const [, { message }] = await send("DELETE", "/volumes/data");
    assert.equal(message, "rpc error: code = FailedPrecondition desc = volume is still in use");
    await backend.store.update((tx) => {
      const { publishStatus: _, ...free } = stored();
      tx.put("volume", free);
    });
    assert.equal((await send("DELETE", "/volumes/data"))[0], 204);
    assert.equal(stored().pendingDelete, true);
    engine.answers.set("DELETE /volumes/data?force=1", [204, ""]);
    assert.equal((await send("DELETE", "/volumes/data?force=1"))[0], 204);
    assert.equal(stored(), undefined);
  });

  it("of the Engine come first if both have the name", async () => {
    await send("POST", "/volumes/create", asked());
    engine.answers.set("GET /volumes/data", [200, '{"Name":"data","Driver":"local"}']);
    engine.answers.set("DELETE /volumes/data", [204, ""]);
    assert.equal((await send("GET", "/volumes/data"))[1]["Driver"], "local");
    assert.equal((await send("DELETE", "/volumes/data"))[0], 204);
    assert.equal(stored().pendingDelete, undefined);
  });
});
