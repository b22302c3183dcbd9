/** Users' own containers in the cluster's networks: the requests that reach the Engine. */
import assert from "node:assert/strict";
import { beforeEach, describe, it } from "node:test";
import { makeOverlay } from "../../../shared/cluster/testing/factories.ts";
import { ask } from "../testing/fake-engine-api.ts";
import { testApi } from "../testing/test-api.ts";

const api = testApi();

beforeEach(async () => {
  await api.backend.store.update((tx) => {
    tx.put("network", makeOverlay({ id: "lan-id", name: "lan", spec: { attachable: true } }));
    tx.put("network", makeOverlay({ id: "shut-id", name: "shut" }));
  });
});

async function post(path: string, body: unknown): Promise<[number, unknown]> {
  const { status, json } = await ask(api.host, path, {
    method: "POST",
    body: JSON.stringify(body),
  });
  return [status, json];
}

const lastBody = () => JSON.parse(api.engine.seen.at(-1)?.body ?? "null") as unknown;

describe("a container of a user's own", () => {
  it("is refused with a service's label, which would not restrict its port", async () => {
    api.engine.answers.set("POST /containers/create", [201, '{"Id":"c1"}']);
    const create = (Labels: unknown) => post("/containers/create", { Image: "bb:1", Labels });
    const [status, answer] = await create({ "weft.publish.allow": "10.8.0.0/24" });
    assert.equal(status, 400);
    assert.match(JSON.stringify(answer), /weft.publish.allow has no effect on containers/);
    for (const labels of [null, { "weft-team": "shop" }, { "weft.publish.allow": "" }])
      assert.equal((await create(labels))[0], 201);
  });

  it("is created in the placeholder with the managers' address, and without aliases", async () => {
    api.engine.answers.set("POST /v1.41/containers/create?name=mine", [201, '{"Id":"c1"}']);
    const [status, answer] = await post("/v1.41/containers/create?name=mine", {
      Image: "bb:1",
      Hostname: "db.local",
      HostConfig: { NetworkMode: "lan-id", Memory: 1 },
      NetworkingConfig: {
        EndpointsConfig: {
          "lan-id": { Aliases: ["foo"], IPAMConfig: { IPv4Address: "10.0.1.77" } },
        },
      },
    });
    assert.deepEqual([status, answer], [201, { Id: "c1" }]);
    assert.deepEqual(lastBody(), {
      Image: "bb:1",
      Hostname: "db.local",
      HostConfig: { NetworkMode: "lan", Memory: 1 },
      NetworkingConfig: {
        EndpointsConfig: {
          lan: {
            Aliases: null,
            DriverOpts: { "weft.aliases": '["foo"]' },
            NetworkID: "",
            IPAMConfig: { IPv4Address: "10.0.1.77" },
          },
        },
      },
    });
    const asked = {
      network: "lan-id",
      containerName: "mine",
      aliases: ["foo", "db.local"],
      address: "10.0.1.77",
    };
    assert.deepEqual(api.backend.calls, [`attach ${JSON.stringify(asked)}`, "settle a1"]);
  });

  it("is refused with an address that it would not get", async () => {
    api.engine.answers.set("POST /containers/create?name=mine", [201, '{"Id":"c1"}']);
    const create = (IPAMConfig: object) =>
      post("/containers/create?name=mine", {
        NetworkingConfig: { EndpointsConfig: { lan: { IPAMConfig } } },
      });
    assert.deepEqual(await create({ IPv4Address: "db" }), [
      400,
      { message: "invalid IPv4 address: db" },
    ]);
    api.backend.attachedIPv6 = ["fd00::a"];
    assert.equal((await create({ IPv6Address: "FD00:0::A" }))[0], 201);
    const [status, answer] = await create({ IPv6Address: "fd00::b" });
    assert.equal(status, 400);
    assert.match(JSON.stringify(answer), /cannot have the address fd00::b.*--ip/);
    assert.equal(api.backend.calls.at(-1), "settle a1");
  });

  it("gets its name before it is created, because the cluster's DNS needs it", async () => {
    await post("/containers/create", { Image: "bb:1", HostConfig: { NetworkMode: "lan" } });
    const name = new URL(api.engine.seen.at(-1)?.url ?? "", "http://e").searchParams.get("name");
    assert.match(name ?? "", /^[a-z]+_[a-z]+$/);
    assert.ok(api.backend.calls[0]?.includes(`"containerName":"${name}"`));
    assert.equal(
      api.backend.calls.at(-1),
      "settle a1",
      "its place is looked after, as it was refused",
    );
  });

  it("is created by the Engine alone without a network of the cluster", async () => {
    api.engine.answers.set("GET /networks/own", [200, '{"Name":"own","Driver":"bridge"}']);
    for (const NetworkMode of [
      "default",
      "bridge",
      "host",
      "none",
      "container:x",
      "own",
      "nosuch",
    ]) {
      const body = { Image: "bb:1", HostConfig: { NetworkMode } };
      await post("/containers/create?name=x", body);
      assert.deepEqual(lastBody(), body, NetworkMode);
    }
    assert.deepEqual(api.backend.calls, []);
  });

  it("gets the address of a container that was removed just before", async () => {
    api.backend.taken.add("10.0.1.77");
    api.engine.answers.set("POST /containers/create?name=mine", [201, '{"Id":"c1"}']);
    const endpoint = { IPAMConfig: { IPv4Address: "10.0.1.77" } };
    const [status] = await post("/containers/create?name=mine", {
      HostConfig: { NetworkMode: "lan" },
      NetworkingConfig: { EndpointsConfig: { lan: endpoint } },
    });
    assert.equal(status, 201);
  });

  it("is in the Engine's own network when its name equals a prefix of a cluster network's ID", async () => {
    api.engine.answers.set("GET /networks/la", [200, '{"Name":"la","Driver":"bridge"}']);
    const body = { HostConfig: { NetworkMode: "la" } };
    await post("/containers/create?name=x", body);
    assert.deepEqual(lastBody(), body);
    assert.deepEqual(api.backend.calls, []);
  });

  it("is in the cluster's network when that name begins the ID of an Engine's network", async (t) => {
    const network = makeOverlay({ id: "x-id", name: "db", spec: { attachable: true } });
    await api.backend.store.update((tx) => tx.put("network", network));
    t.mock.method(api.backend.attachments, "localName", () => undefined);
    for (const [at, NetworkMode] of ["db4", "db", "db4", "db"].entries()) {
      // The second pair is asked on a worker.
      if (at === 2) t.mock.method(api.backend, "manager", () => undefined);
      api.engine.answers.set(`GET /networks/${NetworkMode}`, [200, '{"Id":"db47","Name":"own"}']);
      await post("/containers/create?name=x", { HostConfig: { NetworkMode } });
      assert.equal(JSON.stringify(lastBody()).includes("10.0.1.9"), NetworkMode === "db");
    }
  });

  it("is in the cluster's network when that name begins the IDs of several networks", async (t) => {
    const network = makeOverlay({ id: "x-id", name: "db", spec: { attachable: true } });
    await api.backend.store.update((tx) => tx.put("network", network));
    t.mock.method(api.backend.attachments, "localName", () => undefined);
    api.engine.answers.set("GET /networks/db", [400, '{"message":"network db is ambiguous"}']);
    assert.equal((await post("/networks/db/disconnect", { Container: "x" }))[0], 404);
    for (const role of ["manager", "worker"]) {
      if (role === "worker") t.mock.method(api.backend, "manager", () => undefined);
      await post("/containers/create?name=x", { HostConfig: { NetworkMode: "db" } });
      assert.match(JSON.stringify(lastBody()), /10\.0\.1\.9/, role);
    }
  });

  it("is refused with Docker's text when the network is not attachable", async () => {
    const [status, answer] = await post("/containers/create?name=x", {
      HostConfig: { NetworkMode: "shut" },
    });
    assert.equal(status, 403);
    assert.deepEqual(answer, {
      message:
        "Could not attach to network shut: rpc error: code = PermissionDenied desc = network shut not manually attachable",
    });
  });

  it("is reported to the cluster after a rename, for its DNS", async () => {
    api.engine.answers.set("POST /containers/c1/rename?name=b", [204, ""]);
    const { status } = await ask(api.host, "/containers/c1/rename?name=b", { method: "POST" });
    assert.equal(status, 204);
    await ask(api.host, "/networks");
    assert.deepEqual(api.backend.calls, ["markDirty"]);
  });

  it("is connected and disconnected by any name of the network", async () => {
    const container = { Name: "/mine", NetworkSettings: { Networks: { bridge: {} } } };
    api.engine.answers.set("GET /containers/c1/json", [200, JSON.stringify(container)]);
    api.engine.answers.set("POST /networks/lan/connect", [200, ""]);
    api.engine.answers.set("POST /networks/lan/disconnect", [200, ""]);
    const EndpointConfig = { Aliases: ["six"] };
    const [status] = await post("/networks/lan-id/connect", { Container: "c1", EndpointConfig });
    assert.equal(status, 200);
    assert.deepEqual(lastBody(), {
      Container: "c1",
      EndpointConfig: {
        Aliases: null,
        DriverOpts: { "weft.aliases": '["six"]' },
        NetworkID: "",
        IPAMConfig: { IPv4Address: "10.0.1.9" },
      },
    });
    assert.ok(api.backend.calls[0]?.includes('"aliases":["six"]'));
    assert.deepEqual(await post("/networks/lan-id/disconnect", { Container: "c1" }), [
      200,
      undefined,
    ]);
    const odd = makeOverlay({ id: "odd-id", name: "constructor", spec: { attachable: true } });
    await api.backend.store.update((tx) => tx.put("network", odd));
    await post("/networks/constructor/connect", { Container: "c1" });
    assert.ok(api.backend.calls.some((call) => call.includes('"network":"constructor"')));
    const connected = {
      Name: "/mine",
      State: { Running: true },
      NetworkSettings: { Networks: { lan: {} } },
    };
    api.engine.answers.set("GET /containers/c1/json", [200, JSON.stringify(connected)]);
    assert.deepEqual(await post("/networks/lan/connect", { Container: "c1" }), [
      403,
      { message: "c1 is already attached to network lan" },
    ]);
    assert.deepEqual(await post("/networks/lan/connect", { Container: "c9" }), [
      404,
      { message: "No such container: c9" },
    ]);
  });
});
