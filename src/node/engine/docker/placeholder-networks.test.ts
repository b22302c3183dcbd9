import assert from "node:assert/strict";
import { it } from "node:test";
import { ForbiddenError } from "../../../base/errors.ts";
import { FakeEngineSocket } from "../testing/fake-engine-socket.ts";
import { PlaceholderNetworks } from "./placeholder-networks.ts";

it("takes users' containers out of a network of Weft's before it removes it", async () => {
  const network = {
    Id: "4bz2",
    Name: "lan",
    Driver: "weft",
    Labels: { "weft.network": "lan" },
    Containers: { "87e7": { Name: "mine" }, "ep-6da5": { Name: "lost" } },
  };
  const bodies: unknown[] = [];
  await using engine = await FakeEngineSocket.serve((request, response) => {
    let text = "";
    request.on("data", (chunk) => (text += String(chunk)));
    request.on("end", () => {
      if (text !== "") bodies.push(JSON.parse(text));
      response.end(request.method === "GET" ? JSON.stringify(network) : undefined);
    });
  });
  await new PlaceholderNetworks(engine.client).remove("lan");
  assert.deepEqual(
    engine.asked.map(({ call }) => call),
    [
      "GET /networks/lan",
      "POST /networks/4bz2/disconnect",
      "POST /networks/4bz2/disconnect",
      "DELETE /networks/4bz2",
    ],
  );
  assert.deepEqual(bodies, [
    { Container: "mine", Force: true },
    { Container: "lost", Force: true },
  ]);
});

it("gives new containers the addresses that a used network has, after the host gains or loses IPv6", async () => {
  const [subnets, addresses] = [
    ["10.255.0.0/16", "fd00::/64"],
    ["10.255.0.9", "fd00::9"],
  ];
  for (const [before, now] of [
    [1, 1],
    [1, 2],
    [2, 1],
  ]) {
    const network = {
      Id: "4bz2",
      Name: "ingress",
      Driver: "weft",
      Labels: { "weft.network": "ingress" },
      IPAM: { Driver: "weft", Config: subnets.slice(0, before).map((Subnet) => ({ Subnet })) },
    };
    await using engine = await FakeEngineSocket.serve((request, response) => {
      if (request.method === "DELETE") response.statusCode = 403;
      response.end(JSON.stringify(network));
    });
    const networks = new PlaceholderNetworks(engine.client);
    await networks.ensure({ name: "ingress", subnets: subnets.slice(0, now) });
    assert.deepEqual(
      networks.addressesIn({ name: "ingress", addresses }),
      addresses.slice(0, before),
    );
  }
});

it("sweeps what it can where a container is still on one of the networks", async () => {
  const networks = ["busy", "idle"].map((name) => ({
    Id: `id-${name}`,
    Name: name,
    Driver: "weft",
    Labels: { "weft.network": name },
  }));
  await using engine = await FakeEngineSocket.serve((request, response) => {
    if (request.method === "DELETE" && request.url?.includes("busy")) response.statusCode = 403;
    const one = networks.find(({ Name }) => request.url?.endsWith(`/networks/${Name}`));
    response.end(JSON.stringify(one ?? networks));
  });
  await assert.rejects(
    new PlaceholderNetworks(engine.client).sweep(() => false),
    ForbiddenError,
  );
  const calls = engine.asked.map(({ call }) => call);
  assert.ok(calls.includes("DELETE /networks/id-idle"), calls.join("\n"));
});

it("takes users' containers out of an overlay network only when the node leaves its cluster", async () => {
  for (const [Driver, forGood, isDisconnected] of [
    ["weft", true, true],
    ["weft", false, false],
    ["macvlan", true, false],
  ] as const) {
    await using engine = await engineWithUsedNetwork(Driver);
    await assert.rejects(new PlaceholderNetworks(engine.client).sweep(() => false, forGood));
    assert.equal(
      engine.asked.some(({ call }) => call.endsWith("/disconnect")),
      isDisconnected,
    );
  }
});

it("names the container that keeps an earlier network of the same name", async () => {
  await using engine = await engineWithUsedNetwork("weft");
  await assert.rejects(
    new PlaceholderNetworks(engine.client).ensure({ name: "lan", subnets: ["10.0.1.0/24"] }),
    /container mine still uses an earlier network lan.*docker network disconnect 4bz2 mine$/,
  );
});

function engineWithUsedNetwork(Driver: string): Promise<FakeEngineSocket> {
  const Containers = { "87e7": { Name: "mine" } };
  const network = {
    Id: "4bz2",
    Name: "lan",
    Driver,
    Labels: { "weft.network": "lan" },
    Containers,
  };
  return FakeEngineSocket.serve((request, response) => {
    if (request.method === "DELETE") response.statusCode = 403;
    response.end(JSON.stringify(request.url?.includes("?") ? [network] : network));
  });
}

it("forgets a network that is gone and unwanted", async () => {
  await using engine = await FakeEngineSocket.serve((request, response) => {
    if (/networks\/(old|wanted)/.test(request.url ?? "")) response.statusCode = 404;
    response.end(request.url?.includes("filters") ? "[]" : "{}");
  });
  const networks = new PlaceholderNetworks(engine.client);
  const overlay = { networkID: "4bz2", vni: 4097, internal: true };
  for (const name of ["old", "wanted"])
    await networks.ensure({ name, subnets: ["10.0.1.0/24"], overlay });
  await networks.sweep((name) => name === "wanted");
  const known = (name: string) => [
    networks.isInternal(name),
    networks.addressesIn({ name, addresses: ["fd00::9"] }),
  ];
  assert.deepEqual(known("old"), [false, ["fd00::9"]]);
  assert.deepEqual(known("wanted"), [true, []]);
});

it("makes a network whose name begins the IDs of several others", async () => {
  await using engine = await FakeEngineSocket.serve((request, response) => {
    response.statusCode = request.method === "GET" ? 400 : 201;
    response.end('{"message":"network db is ambiguous (2 matches found based on ID prefix)"}');
  });
  await new PlaceholderNetworks(engine.client).ensure({ name: "db", subnets: ["10.0.1.0/24"] });
  assert.equal(engine.asked.at(-1)?.call, "POST /networks/create");
});

it("sweeps a network whose name begins the ID of another one with a container", async () => {
  const network = { Id: "4bz2", Name: "db", Driver: "macvlan", Labels: { "weft.network": "db" } };
  const container = { Id: "87e7", NetworkSettings: { Networks: { own: { NetworkID: "db47" } } } };
  await using engine = await FakeEngineSocket.serve(({ url = "" }, response) => {
    const list = url.includes("/containers/") ? [container] : [network];
    response.end(JSON.stringify(url.includes("?") ? list : network));
  });
  await new PlaceholderNetworks(engine.client).sweep(() => false);
  assert.equal(engine.asked.at(-1)?.call, "DELETE /networks/4bz2");
});
