/** Networks of the cluster over its store, beside an Engine's own: made, used, refused in Docker's words, and taken away. */
import assert from "node:assert/strict";
import { beforeEach, describe, it } from "node:test";
import type { NetworkID, NodeID } from "../../../base/ids.ts";
import { processorTime } from "../../../base/testing/processor-time.ts";
import { networkUsers } from "../../../manager/control/networks/network-users.ts";
import { hasEncryption } from "../../../manager/store/queries/encryption.ts";
import { findIngressNetwork } from "../../../manager/store/queries/finders.ts";
import {
  makeAttachment,
  makeNode,
  makeOverlay,
  makePort,
  makeService,
  makeTask,
} from "../../../shared/cluster/testing/factories.ts";
import { ask } from "../testing/fake-engine-api.ts";
import { NODE_ID } from "../testing/fake-manager.ts";
import { testApi } from "../testing/test-api.ts";

type Json = Readonly<Record<string, unknown>>;

const api = testApi();

beforeEach(async () => {
  api.engine.answers.set("GET /networks", [200, "[]"]);
});

async function send(method: string, path: string, body?: unknown): Promise<[number, Json]> {
  const init = body === undefined ? { method } : { method, body: JSON.stringify(body) };
  const { status, json } = await ask(api.host, path, init);
  return [status, (json ?? {}) as Json];
}

const overlay = (Name: string, more: Json = {}) => ({ Name, Driver: "overlay", ...more });

async function make(name: string, more: Json = {}): Promise<string> {
  const [status, answer] = await send("POST", "/networks/create", overlay(name, more));
  assert.equal(status, 201, JSON.stringify(answer));
  return answer["Id"] as string;
}

async function refusal(body: Json): Promise<string> {
  const [status, { message }] = await send("POST", "/networks/create", body);
  return `${status} ${message as string}`;
}

const inspect = async (name: string) => (await send("GET", `/networks/${name}`))[1];

describe("networks of the cluster", () => {
  it("a long wrong name is refused at once", async () => {
    const usedMs = processorTime();
    const [status, answer] = await send("POST", "/networks/create", {
      Name: `${"a".repeat(100_000)}.x`,
      Driver: "overlay",
    });
    assert.equal(status, 400);
    assert.match(JSON.stringify(answer), /name must be valid as a DNS name component/);
    assert.ok(usedMs() < 5_000);
  });

  it("are created with their own number and subnet", async () => {
    const id = await make("lan", { CheckDuplicate: true });
    const { Created, Status: _, ...lan } = await inspect("lan");
    assert.ok(typeof Created === "string");
    assert.deepEqual(lan, {
      Name: "lan",
      Id: id,
      Scope: "swarm",
      Driver: "overlay",
      EnableIPv4: true,
      EnableIPv6: false,
      IPAM: {
        Driver: "default",
        Options: null,
        Config: [{ Subnet: "10.0.1.0/24", Gateway: "10.0.1.1" }],
      },
      Internal: false,
      Attachable: false,
      Ingress: false,
      ConfigFrom: { Network: "" },
      ConfigOnly: false,
      Containers: null,
      Options: { "com.docker.network.driver.overlay.vxlanid_list": "4097" },
      Labels: null,
    });
  });

  it("have the user's subnets, options and labels", async () => {
    const Config = [{ Subnet: "10.9.0.0/24", IPRange: "10.9.0.128/25", Gateway: "10.9.0.254" }];
    await make("own", {
      Internal: true,
      Attachable: true,
      Labels: { a: "b" },
      IPAM: { Config },
      Options: { "com.docker.network.driver.mtu": "1400" },
    });
    const own = await inspect("own");
    assert.deepEqual(own["IPAM"], { Driver: "default", Options: null, Config });
    assert.deepEqual([own["Internal"], own["Attachable"], own["Labels"]], [true, true, { a: "b" }]);
    assert.deepEqual(own["Options"], {
      "com.docker.network.driver.mtu": "1400",
      "com.docker.network.driver.overlay.vxlanid_list": "4097",
    });
  });

  it("can be encrypted", async () => {
    await make("secret", { Options: { encrypted: "" } });
    await make("plain", { Options: { encrypted: "false" } });
    const areEncrypted = api.backend.store
      .view()
      .list("network")
      .filter(hasEncryption)
      .map(({ spec }) => spec.name);
    assert.deepEqual(areEncrypted, ["secret"]);
  });

  it("carry published ports encrypted only if every node can do it", async () => {
    const { store } = api.backend;
    const { ingress } = await store.update((tx) => {
      const old = findIngressNetwork(tx) ?? assert.fail();
      tx.delete("network", old.id);
      tx.put("node", makeNode({ id: "old", hostname: "old" }));
      return { ingress: overlay("ing", { Ingress: true, Options: { encrypted: "" } }) };
    });
    assert.match(
      await refusal(ingress),
      /needs encryption on every node: .*old has not reported whether it can encrypt/,
    );
    const encryption = { keys: [], sendsWith: 0 };
    await store.update((tx) => {
      for (const { id } of tx.list("node"))
        tx.put("node", makeNode({ id, description: { encryption } }));
    });
    await make("ing", { Ingress: true, Options: { encrypted: "" } });
    assert.equal(findIngressNetwork(store.view())?.spec.name, "ing");
  });

  it("are refused with Docker's texts", async () => {
    await make("lan");
    api.engine.answers.set("GET /networks/mine", [200, '{"Name":"mine","Driver":"bridge"}']);
    const rows: readonly (readonly [Json, RegExp])[] = [
      [overlay("lan"), /^409 network with name lan already exists$/],
      [{ Name: "lan", Driver: "bridge" }, /^409 network with name lan already exists$/],
      [overlay("mine"), /^409 network with name mine already exists$/],
      [overlay("a/b"), /^400 .*InvalidArgument desc = name must be valid as a DNS name component$/],
      [overlay("ing", { Ingress: true }), /^409 .*ingress network \(\w+\) is already present$/],
      [
        overlay("ing", { Ingress: true, Attachable: true }),
        /ingress network cannot be attachable$/,
      ],
      [{ Name: "x", Ingress: true }, /^400 Ingress network can only be global scope network$/],
      [{ Name: "x", Driver: "nope", Scope: "swarm" }, /^404 plugin "nope" not found$/],
      [
        overlay("x", { Scope: "local" }),
        /^403 cannot downgrade network scope for overlay networks$/,
      ],
      [
        {
          Name: "x",
          Driver: "macvlan",
          Scope: "swarm",
          ConfigFrom: { Network: "conf" },
          Options: { parent: "eth0" },
        },
        /^400 user specified configurations are not supported if the network depends on a conf/,
      ],
      [{ Name: "x", Driver: "null", Scope: "swarm" }, /error during lookup of plugin null$/],
      [{ Name: "x", Driver: "bridge", Scope: "swarm", Ingress: true }, /^403 Ingress network can/],
      [overlay("x", { IPAM: { Driver: "nope" } }), /error during lookup of plugin nope$/],
      [
        overlay("x", { IPAM: { Config: [{ Subnet: "10.0.0.0/33" }] } }),
        /^400 Invalid subnet 10.0.0.0\/33 : invalid CIDR address/,
      ],
      [overlay("x", { Options: { "com.docker.network.driver.mtu": "abc" } }), /^400 /],
    ];
    for (const [body, expected] of rows) assert.match(await refusal(body), expected);
    assert.equal(api.backend.store.view().list("network").length, 2);
    api.backend.part = "worker";
    assert.match(await refusal(overlay("x")), /^503 This node is not a swarm manager\./);
  });

  it("are the only networks for services, and a local network has its own refusal", async () => {
    api.engine.answers.set("GET /networks/mine", [200, '{"Name":"mine","Driver":"bridge"}']);
    const create = async (Target: string) => {
      const TaskTemplate = { ContainerSpec: { Image: "bb:1" }, Networks: [{ Target }] };
      return await send("POST", "/services/create", { Name: "web", TaskTemplate });
    };
    const [status, { message }] = await create("mine");
    assert.equal(status, 403);
    assert.match(
      message as string,
      /^The network mine cannot be used with services\. Only networks/,
    );
    assert.deepEqual(await create("none-such"), [500, { message: "network none-such not found" }]);
    await make("lan");
    assert.equal((await create("lan"))[0], 201);
  });

  it("have settings of each node when their driver is local, and services use them", async () => {
    const macvlan = { Driver: "macvlan", ConfigFrom: { Network: "settings" } };
    const id = await make("vlan", { Scope: "swarm", ...macvlan });
    const { IPAM, Options, ConfigFrom } = await inspect("vlan");
    assert.deepEqual(IPAM, { Driver: "", Options: null, Config: [] });
    assert.deepEqual([Options, ConfigFrom], [null, { Network: "settings" }]);
    await make("outside", { Scope: "swarm", Driver: "host" });
    const create = async (Name: string, Target: string) => {
      const TaskTemplate = { ContainerSpec: { Image: "bb:1" }, Networks: [{ Target }] };
      assert.equal((await send("POST", "/services/create", { Name, TaskTemplate }))[0], 201);
      const service = api.backend.store
        .view()
        .list("service")
        .find(({ spec }) => spec.name === Name);
      return service?.spec.taskTemplate.networks?.[0]?.target;
    };
    assert.equal(await create("a", "vlan"), id);
    assert.equal(await create("b", "outside"), "host", "each host has one network of this driver");
    const [status, { message }] = await send("DELETE", "/networks/vlan");
    assert.equal(status, 400);
    assert.match(message as string, /is in use by service/);
    // The Engine's own network has the subnet.
    const Config = [{ Subnet: "172.30.5.0/24" }];
    const local = { Name: "vlan", Driver: "macvlan", Labels: { "weft.network": "vlan" } };
    const described = {
      ...local,
      IPAM: { Driver: "default", Config },
      Options: { parent: "eth0" },
    };
    api.engine.answers.set("GET /networks/vlan", [200, JSON.stringify(described)]);
    assert.deepEqual((await inspect("vlan"))["IPAM"], { Driver: "default", Config });
  });

  it("cause events when they are created, allocated and removed", async () => {
    await make("lan");
    await send("DELETE", "/networks/lan");
    const until = Math.ceil(Date.now() / 1_000) + 60;
    const url = `/events?since=1&until=${until}`;
    api.engine.answers.set(`GET ${url}`, [200, ""]);
    const lines = (await ask(api.host, url)).text.trim().split("\n");
    const events = lines.map((line) => JSON.parse(line) as { Action: string; Actor: Json });
    assert.deepEqual(
      events.map(({ Action, Actor }) => [Action, Actor["Attributes"]]),
      ["create", "update", "remove"].map((action) => [action, { name: "lan" }]),
    );
  });

  it("are not found, by events or a removal, through a name that begins their ID", async () => {
    const name = (await make("lan")).slice(0, 4);
    const url = encodeURI(`/events?since=1&filters={"network":["${name}"]}`);
    api.engine.server.prependListener("request", (request) => {
      if (request.url?.startsWith("/events"))
        api.engine.answers.set(`GET ${request.url}`, [200, ""]);
    });
    assert.match((await ask(api.host, url)).text, /"lan"/);
    await api.put(makeService({ name }));
    assert.equal((await ask(api.host, url)).text, "");
    assert.equal((await send("DELETE", `/networks/${name}`))[0], 404);
  });

  it("are listed on a worker if it uses them, with the cluster's IDs", async () => {
    const id = await make("lan");
    const behind = { Name: "lan", Id: "e1", Driver: "weft", Scope: "local" };
    const bridge = { Name: "bridge", Id: "e2", Driver: "bridge", Scope: "local" };
    api.engine.answers.set("GET /networks", [200, JSON.stringify([behind, bridge])]);
    const Containers = { c1: { Name: "mine", IPv4Address: "10.0.1.9/32" } };
    api.engine.answers.set("GET /networks/lan", [200, JSON.stringify({ ...behind, Containers })]);
    const { Status: _, ...onManager } = await inspect("lan");
    api.backend.part = "worker";
    const [, listed] = await send("GET", "/networks");
    const ingress = api.backend.store.view().list("network")[0]?.id;
    assert.deepEqual(
      (listed as unknown as readonly Json[]).map(({ Name, Id, Scope }) => [Name, Id, Scope]),
      [
        ["ingress", ingress, "swarm"],
        ["lan", id, "swarm"],
        ["bridge", "e2", "local"],
      ],
    );
    for (const reference of ["lan", id]) assert.deepEqual(await inspect(reference), onManager);
    const [status, { message }] = await send("DELETE", "/networks/lan");
    assert.equal(status, 503);
    assert.match(message as string, /^This node is not a swarm manager\. Worker nodes/);
    const [taken] = await send("POST", "/networks/create", { Name: "lan", Driver: "bridge" });
    assert.equal(taken, 409);
  });

  it("are shown from the placeholders on a worker without a session", async () => {
    const behind = { Name: "lan", Id: "e1", Driver: "weft", Scope: "local" };
    api.engine.answers.set("GET /networks", [200, JSON.stringify([behind])]);
    api.backend.part = "worker";
    api.backend.networks = () => [];
    const [, listed] = await send("GET", "/networks");
    const shown = { ...behind, Driver: "overlay", Scope: "swarm", Ingress: false };
    assert.deepEqual(listed, [shown]);
  });

  it("are stored by ID in a service", async () => {
    const id = await make("lan");
    const Networks = [{ Target: "lan", Aliases: ["www"] }];
    const TaskTemplate = { ContainerSpec: { Image: "bb:1" }, Networks };
    const [status, created] = await send("POST", "/services/create", { Name: "web", TaskTemplate });
    assert.equal(status, 201);
    const service = api.backend.store.view().get("service", created["ID"] as string);
    assert.deepEqual(service?.spec.taskTemplate.networks, [{ target: id, aliases: ["www"] }]);
    const [refused, { message }] = await send("DELETE", "/networks/lan");
    assert.equal(refused, 400);
    assert.equal(
      message,
      `rpc error: code = FailedPrecondition desc = network ${id} is in use by service ${service?.id}`,
    );
    await send("DELETE", "/services/web");
    assert.equal((await send("DELETE", "/networks/lan"))[0], 204);
    assert.equal((await send("GET", "/networks/lan"))[0], 404);
  });

  it("stay while an attached container exists, and the refusal names it", async () => {
    const id = await make("lan");
    await api.backend.store.update((tx) => {
      const node = makeNode({ id: "n2", hostname: "n2" });
      tx.put("node", node);
      const place = { networkID: id as NetworkID, nodeID: node.id, addresses: ["10.0.1.2/24"] };
      tx.put("attachment", makeAttachment({ id: "a1", ...place, containerName: "nightly" }));
    });
    const view = api.backend.store.view();
    const network = view.get("network", id);
    assert.ok(network);
    assert.match(networkUsers(view)(network) ?? "", / by task a1: container nightly on node n2, /);
  });

  it("can be removed directly after their last service", async () => {
    const id = await make("lan");
    const networksAttachments = [{ network: { id, name: "lan", overlay: true }, addresses: [] }];
    await api.backend.store.update((tx) => {
      tx.put("service", makeService({ id: "s", name: "web" }));
      tx.put("task", { ...makeTask({ id: "t", serviceID: "s" }), networksAttachments } as never);
    });
    assert.equal((await send("DELETE", "/networks/lan"))[0], 400, "a task of before an update");
    await send("DELETE", "/services/web");
    assert.equal((await send("DELETE", "/networks/lan"))[0], 204);
  });

  it("are listed by filters, also by whether they are used", async () => {
    const id = await make("lan", { Labels: { a: "b" } });
    await make("idle");
    await api.backend.store.update((tx) => {
      tx.put("service", makeService({ id: "s", task: { networks: [{ target: id }] } }));
    });
    const names = async (filters: Json) => {
      const query = `filters=${encodeURIComponent(JSON.stringify(filters))}`;
      api.engine.answers.set(`GET /networks?${query}`, [200, "[]"]);
      const { json } = await ask(api.host, `/networks?${query}`);
      return (json as readonly Json[]).map(({ Name }) => Name);
    };
    assert.deepEqual(await names({ dangling: ["true"] }), ["idle"]);
    assert.deepEqual(await names({ dangling: ["false"] }), ["ingress", "lan"]);
    assert.deepEqual(await names({ label: ["a=b"] }), ["lan"]);
    assert.deepEqual(await names({ scope: ["local"] }), []);
  });

  it("show this host's containers and, on request, all services", async () => {
    const id = await make("lan");
    const Containers = { c1: { Name: "web.1.x", IPv4Address: "10.0.1.5/32" } };
    const local = { Name: "lan", Driver: "weft", Containers };
    api.engine.answers.set("GET /networks/lan", [200, JSON.stringify(local)]);
    await api.backend.store.update((tx) => {
      tx.put(
        "service",
        makeService({
          id: "s",
          name: "web",
          task: { networks: [{ target: id }] },
          endpoint: {
            spec: { mode: "vip", ports: [] },
            ports: [],
            virtualIPs: [{ networkID: id as never, addr: "10.0.1.2/24" }],
          },
        }),
      );
      const network = { id: id as never, name: "lan" };
      const networksAttachments = [{ network, addresses: ["10.0.1.5/24"] }];
      tx.put("task", makeTask({ id: "t", serviceID: "s", nodeID: NODE_ID, networksAttachments }));
    });
    const [, plain] = await send("GET", "/networks/lan");
    assert.deepEqual(plain["Containers"], { c1: { Name: "web.1.x", IPv4Address: "10.0.1.5/24" } });
    assert.equal(plain["Services"], undefined);
    assert.deepEqual(plain["Peers"], [{ Name: "n1", IP: "192.168.99.100" }]);
    const [, verbose] = await send("GET", "/networks/lan?verbose=true");
    assert.deepEqual(verbose["Services"], {
      web: {
        VIP: "10.0.1.2",
        Ports: [],
        LocalLBIndex: 0,
        Tasks: [
          {
            Name: "web.1.t",
            EndpointID: "",
            EndpointIP: "10.0.1.5",
            Info: { "Host IP": "192.168.99.100" },
          },
        ],
      },
    });
    assert.deepEqual(verbose["Peers"], [{ Name: "n1", IP: "192.168.99.100" }]);
  });

  it("name the hosts of their containers on a worker too", async () => {
    await make("lan");
    const here = { Name: "lan", Driver: "weft", Containers: { c1: { Name: "web.1.x" } } };
    api.engine.answers.set("GET /networks/lan", [200, JSON.stringify(here)]);
    api.backend.part = "worker";
    const networkID = api.backend.networks().find(({ spec }) => spec.name === "lan")?.id;
    api.backend.mesh = {
      revision: 1,
      nodes: [
        { index: 1, nodeID: "n1n1n1n1n1n1n1n1n1n1n1n1n", underlayAddress: "192.168.99.100" },
        { index: 2, nodeID: "n2n2n2n2n2n2n2n2n2n2n2n2n", underlayAddress: "192.168.99.101" },
      ],
      networks: [{ networkID, services: [{ endpoints: [{ nodeIndex: 2 }] }], containers: [] }],
    } as unknown as typeof api.backend.mesh;
    const [, answer] = await send("GET", "/networks/lan");
    assert.deepEqual(answer["Peers"], [{ Name: "n2", IP: "192.168.99.101" }]);
  });

  it("have EnableIPv4 in the API versions in which Docker has it", async () => {
    const versions = ["", "/v1.41"];
    const shown = versions.map(
      async (version) => (await send("GET", `${version}/networks/ingress`))[1],
    );
    const flags = (await Promise.all(shown)).map((network) => network["EnableIPv4"]);
    assert.deepEqual(flags, [true, undefined]);
  });

  it("are pruned together with the Engine's unused networks, without a mention of placeholders", async () => {
    const local = [
      { Name: "lan", Driver: "weft" },
      { Name: "mine", Driver: "bridge" },
    ];
    api.engine.answers.set("GET /networks", [200, JSON.stringify(local)]);
    api.engine.answers.set("POST /networks/prune", [200, '{"NetworksDeleted":["lan","mine"]}']);
    const id = await make("lan");
    await make("idle");
    await api.backend.store.update((tx) => {
      tx.put("service", makeService({ id: "s", task: { networks: [{ target: id }] } }));
    });
    const [, pruned] = await send("POST", "/networks/prune?stream=1");
    assert.deepEqual(pruned, { NetworksDeleted: ["mine", "idle"] });
    const left = api.backend.store.view().list("network");
    assert.deepEqual(left.map(({ spec }) => spec.name).toSorted(), ["ingress", "lan"]);
  });

  it("are pruned right after the removal of their last container on this host", async () => {
    api.engine.answers.set("POST /networks/prune", [200, "{}"]);
    const containers = [{ Id: "c2", Names: ["/kept"] }];
    api.engine.answers.set("GET /containers/json?all=1", [200, JSON.stringify(containers)]);
    const attachments = await Promise.all(
      ["removed", "kept"].map(async (containerName) => {
        const networkID = (await make(containerName)) as NetworkID;
        const place = { networkID, nodeID: NODE_ID as NodeID };
        return makeAttachment({ id: containerName, ...place, containerName });
      }),
    );
    await api.backend.store.update((tx) => {
      for (const attachment of attachments) tx.put("attachment", attachment);
    });
    // The node reports the removal when it looks at its containers.
    api.backend.attachments.markDirty = () => {
      void api.backend.store.update((tx) => tx.delete("attachment", "removed"));
    };
    const [, pruned] = await send("POST", "/networks/prune");
    assert.deepEqual(pruned, { NetworksDeleted: ["removed"] });
  });

  it("keep the Engine's way out, with the subnet that its user gave it", async () => {
    const gateway = {
      Name: "docker_gwbridge",
      Driver: "bridge",
      Labels: {},
      IPAM: { Driver: "default", Config: [{ Subnet: "10.11.0.0/16" }] },
      Options: { "com.docker.network.bridge.name": "docker_gwbridge" },
    };
    api.engine.answers.set("GET /networks", [200, JSON.stringify([gateway])]);
    api.engine.answers.set("POST /networks/prune", [
      200,
      '{"NetworksDeleted":["docker_gwbridge"]}',
    ]);
    api.engine.answers.set("POST /networks/create", [201, '{"Id":"new"}']);
    const [, pruned] = await send("POST", "/networks/prune");
    assert.deepEqual(pruned, { NetworksDeleted: null });
    const made = JSON.parse(api.engine.seen.at(-1)?.body ?? "{}") as Json;
    assert.partialDeepStrictEqual(made, gateway);
  });

  it("keep the ingress network while a port of either mode needs it", async () => {
    await api.backend.store.update((tx) => {
      const ports = [makePort({ publishMode: "host" })];
      tx.put("service", makeService({ id: "h", ports }));
    });
    const [status, { message }] = await send("DELETE", "/networks/ingress");
    assert.equal(status, 400);
    assert.match(message as string, /ingress network cannot be removed because service h depends/);
  });

  it("are pruned by age", async () => {
    await api.backend.store.update((tx) =>
      tx.put("network", makeOverlay({ id: "old", name: "old" })),
    );
    const prune = async (until: string) => {
      const filters = encodeURIComponent(JSON.stringify({ until: { [until]: true } }));
      api.engine.answers.set(`POST /networks/prune?filters=${filters}`, [200, "{}"]);
      return (await send("POST", `/networks/prune?filters=${filters}`))[1]["NetworksDeleted"];
    };
    assert.equal(await prune("1h"), null);
    const now = Date.now();
    while (Date.now() < now + 2) await new Promise((resolve) => setImmediate(resolve));
    assert.deepEqual(await prune("1ms"), ["old"]);
  });

  it("include the user's own ingress network, after the default one was removed", async () => {
    await api.backend.store.update((tx) => {
      tx.put(
        "service",
        makeService({
          id: "s",
          ports: [{ protocol: "tcp", targetPort: 80, publishMode: "ingress" }],
        }),
      );
    });
    const [status, { message }] = await send("DELETE", "/networks/ingress");
    assert.equal(status, 400);
    assert.match(message as string, /ingress network cannot be removed because service s depends/);
    await send("DELETE", "/services/s");
    assert.equal((await send("DELETE", "/networks/ingress"))[0], 204);
    const Ports = [{ TargetPort: 80, PublishedPort: 8080 }];
    const spec = {
      Name: "p",
      TaskTemplate: { ContainerSpec: { Image: "bb:1" } },
      EndpointSpec: { Ports },
    };
    const [, refused] = await send("POST", "/services/create", spec);
    assert.match(refused["message"] as string, /service needs ingress network, but no ingress/);
    const Config = [{ Subnet: "10.11.0.0/16", Gateway: "10.11.0.2" }];
    await make("my-ingress", { Ingress: true, IPAM: { Config } });
    assert.equal((await inspect("my-ingress"))["Ingress"], true);
    assert.equal((await send("POST", "/services/create", spec))[0], 201);
  });
});
