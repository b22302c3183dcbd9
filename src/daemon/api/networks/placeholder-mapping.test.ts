/** The Engine's answers about placeholders, rewritten for users. */
import assert from "node:assert/strict";
import { beforeEach, describe, it } from "node:test";
import { recordOf } from "../../../base/data/decode.ts";
import type { NetworkID } from "../../../base/ids.ts";
import {
  makeNetwork,
  makeOverlay,
  makePort,
  makeTask,
} from "../../../shared/cluster/testing/factories.ts";
import { ask } from "../testing/fake-engine-api.ts";
import { testApi } from "../testing/test-api.ts";

type Json = Readonly<Record<string, unknown>>;

const LAN = "c1u5terc1u5terc1u5terc1u5";
const INGRESS = "ingress-id";
/** The ingress network's placeholder has no ID of a cluster's network. "own" exists only in the Engine. */
const LOCAL = [
  { Id: "10ca1-lan", Name: "lan", Labels: { "weft.network": "", "weft.network.id": LAN } },
  { Id: "10ca1-ingress", Name: "ingress", Labels: { "weft.network": "" } },
  { Id: "0w0", Name: "own", Labels: null },
];

const api = testApi();

beforeEach(async () => {
  api.engine.answers.set("GET /networks", [200, JSON.stringify(LOCAL)]);
  for (const network of LOCAL)
    api.engine.answers.set(`GET /networks/${network.Id}`, [200, JSON.stringify(network)]);
  await api.backend.store.update((tx) => {
    for (const { id } of tx.list("network")) tx.delete("network", id);
    tx.put("network", makeOverlay({ id: LAN, name: "lan", subnet: "10.0.1.0/24" }));
    tx.put("network", makeNetwork({ id: INGRESS as NetworkID }));
  });
});

const container = (networks: Json, more: Json = {}) => ({
  Id: "c1",
  ...more,
  NetworkSettings: { Bridge: "", Networks: networks },
});

const filtered = (path: string, filters: Json) =>
  `${path}filters=${encodeURIComponent(JSON.stringify(filters))}`;

describe("a container on the cluster's networks", () => {
  it("is inspected with their IDs and prefix lengths, and otherwise as the Engine describes it", async () => {
    const local = container({
      lan: { NetworkID: "10ca1-lan", IPAddress: "10.0.1.9", IPPrefixLen: 32, MacAddress: "02" },
      ingress: { NetworkID: "10ca1-ingress", IPAddress: "", IPPrefixLen: 0 },
      own: { NetworkID: "0w0", IPAddress: "172.18.0.2", IPPrefixLen: 16 },
    });
    api.engine.answers.set("GET /v1.41/containers/c1/json?size=1", [200, JSON.stringify(local)]);
    const { status, json } = await ask(api.host, "/v1.41/containers/c1/json?size=1");
    assert.equal(status, 200);
    assert.deepEqual(json, {
      Id: "c1",
      NetworkSettings: {
        Bridge: "",
        Networks: {
          lan: { NetworkID: LAN, IPAddress: "10.0.1.9", IPPrefixLen: 24, MacAddress: "02" },
          ingress: { NetworkID: INGRESS, IPAddress: "", IPPrefixLen: 0 },
          own: { NetworkID: "0w0", IPAddress: "172.18.0.2", IPPrefixLen: 16 },
        },
      },
    });
  });

  it("has their IDs after it has ended and its placeholder was removed", async () => {
    const local = container({ lan: { NetworkID: "g0ne" }, "": { NetworkID: "" }, other: null });
    api.engine.answers.set("GET /containers/c1/json", [200, JSON.stringify(local)]);
    const shown = async () => (await ask(api.host, "/containers/c1/json")).json;
    assert.deepEqual(
      await shown(),
      container({ lan: { NetworkID: LAN }, "": { NetworkID: "" }, other: null }),
    );
  });

  it("keeps the ID of the Engine's own network of the same name, also after a failed request", async () => {
    const local = container({ lan: { NetworkID: "f0reign" } });
    api.engine.answers.set("GET /containers/c1/json", [200, JSON.stringify(local)]);
    api.engine.answers.set("GET /networks/f0reign", [500, "{}"]);
    await api.get("/containers/c1/json");
    api.engine.answers.set("GET /networks/f0reign", [200, '{"Id":"f0reign","Name":"lan"}']);
    assert.deepEqual(await api.get("/containers/c1/json"), local);
  });

  it("costs the Engine one request for each inspection, and one for each new network", async () => {
    const path = "/containers/c1/json";
    const local = container({ lan: { NetworkID: "10ca1-lan" }, old: { NetworkID: "g0ne" } });
    api.engine.answers.set(`GET ${path}`, [200, JSON.stringify(local)]);
    assert.deepEqual(await api.get(path), await api.get(path));
    assert.deepEqual(
      api.engine.seen.map(({ url }) => url).filter((url) => /^\/(containers|networks)/.test(url)),
      [path, "/networks/10ca1-lan", "/networks/g0ne", path],
    );
  });

  it("is the Engine's unchanged answer without a network of the cluster", async () => {
    const exact = '{ "Id":"c1","Big":9007199254740993,"NetworkSettings":{"Networks":{}} }';
    for (const part of ["manager", "outside"] as const) {
      api.backend.part = part;
      for (const [path, text] of [
        ["/containers/c1/json", exact],
        ["/containers/json?all=1", `[${exact}]`],
      ] as const) {
        api.engine.answers.set(`GET ${path}`, [200, text]);
        assert.equal((await ask(api.host, path)).text, text);
      }
    }
    const missing = await ask(api.host, "/containers/none/json");
    assert.deepEqual([missing.status, missing.json], [404, { message: "page not found" }]);
  });

  it("is listed by their IDs, names and prefixes of IDs", async () => {
    const local = [container({ lan: { NetworkID: "10ca1-lan" } })];
    const asked: [string, readonly string[]][] = [
      [LAN, [LAN, "lan"]],
      ["c1u5", ["c1u5", "lan"]],
      ["0w0", ["0w0"]],
      ["c1", ["c1"]],
    ];
    await api.backend.store.update((tx) => tx.put("network", makeOverlay({ id: "x", name: "c1" })));
    for (const [value, network] of asked) {
      const there = filtered("/containers/json?all=1&", { label: ["a"], network });
      api.engine.answers.set(`GET ${there}`, [200, JSON.stringify(local)]);
      const wanted = filtered("/containers/json?all=1&", { label: ["a"], network: [value] });
      const { status, json } = await ask(api.host, wanted);
      assert.equal(status, 200, `${value}: ${api.engine.seen.map(({ url }) => url).join(" ")}`);
      assert.deepEqual(json, [container({ lan: { NetworkID: LAN } })]);
    }
    const bad = "/containers/json?filters=%7B";
    api.engine.answers.set(`GET ${bad}`, [400, '{"message":"invalid filter"}']);
    assert.equal((await ask(api.host, bad)).status, 400);
  });
});

const Labels = { "weft.task.id": "t1", "com.docker.swarm.task.name": "web.1.t1" };
const Name = "/web.1.t1";

describe("a task's container", () => {
  it("is distinguished from users' own containers by its label and its name", async () => {
    const task = { Id: "t1", Names: [Name], Labels, NetworkSettings: { Networks: {} } };
    const own = { Id: "c1", Names: ["/rescue"], Labels, NetworkSettings: { Networks: {} } };
    const path = (filters: Json) => filtered("/containers/json?", filters);
    const listed = async (filters: Json) => (await ask(api.host, path(filters))).json;
    const all = JSON.stringify([task, own]);
    api.engine.answers.set(`GET ${path({ label: ["a", "weft.task.id"] })}`, [200, all]);
    assert.deepEqual(await listed({ "is-task": ["true"], label: ["a"] }), [task]);
    api.engine.answers.set(`GET ${path({ "is-task": { false: true } })}`, [200, all]);
    assert.deepEqual(await listed({ "is-task": { false: true } }), [own]);
    const refused = '{"message":"invalid filter \'is-task=x\'"}';
    api.engine.answers.set(`GET ${path({ "is-task": ["x"] })}`, [400, refused]);
    assert.deepEqual(await listed({ "is-task": ["x"] }), JSON.parse(refused));
  });

  it("is shown with its host-mode ports, which the Engine does not know", async () => {
    const settings = { Networks: {}, Ports: {} };
    const row = { Id: "c1", Names: [Name], Labels, Ports: [], NetworkSettings: { Networks: {} } };
    const described = { Id: "c1", Name, Config: { Labels }, NetworkSettings: settings };
    api.engine.answers.set("GET /containers/json", [200, JSON.stringify([row])]);
    api.engine.answers.set("GET /containers/c1/json", [200, JSON.stringify(described)]);
    const shown = async () => [
      (await ask(api.host, "/containers/json")).json,
      (await ask(api.host, "/containers/c1/json")).json,
    ];
    assert.deepEqual(await shown(), [[row], described]);
    const port = makePort({ publishMode: "host", targetPort: 80, publishedPort: 8443 });
    api.backend.claims.set("t1", { ports: [port], granted: true });
    const Ports = ["0.0.0.0", "::"].map((IP) => ({
      IP,
      PrivatePort: 80,
      PublicPort: 8443,
      Type: "tcp",
    }));
    const bindings = ["0.0.0.0", "::"].map((HostIp) => ({ HostIp, HostPort: "8443" }));
    assert.deepEqual(await shown(), [
      [{ ...row, Ports }],
      { ...described, NetworkSettings: { ...settings, Ports: { "80/tcp": bindings } } },
    ]);
  });
});

describe("a task's container in the ingress network", () => {
  const ingress = { NetworkID: "10ca1-ingress" };
  const shown = async (Networks: Json) => {
    const row = {
      Id: "c1",
      Names: [Name],
      ImageID: "sha256:1",
      Labels,
      State: "running",
      Ports: [],
    };
    const ExposedPorts = { "80/tcp": {}, "443/tcp": {} };
    const described = {
      Id: "c1",
      Name,
      Config: { Labels, ExposedPorts },
      State: { Running: true },
    };
    const listed = JSON.stringify([{ ...row, NetworkSettings: { Networks } }]);
    api.engine.answers.set("GET /containers/json", [200, listed]);
    const inspected = JSON.stringify({ ...described, NetworkSettings: { Networks, Ports: {} } });
    api.engine.answers.set("GET /containers/c1/json", [200, inspected]);
    const image = JSON.stringify({ Config: { ExposedPorts } });
    api.engine.answers.set("GET /images/sha256:1/json", [200, image]);
    const [first] = (await ask(api.host, "/containers/json")).json as Json[];
    const second = (await ask(api.host, "/containers/c1/json")).json as Json;
    return [first, second] as const;
  };
  const networksOf = (container: Json | undefined) =>
    Object.keys((recordOf(container)["NetworkSettings"] as { Networks: Json }).Networks);

  it("is shown with the ports that its image exposes", async () => {
    api.backend.claims.set("t1", {
      granted: true,
      ports: [makePort({ publishMode: "host", targetPort: 443, publishedPort: 8443 })],
    });
    const [row, described] = await shown({ ingress });
    const published = ["0.0.0.0", "::"].map((IP) => ({
      IP,
      PrivatePort: 443,
      PublicPort: 8443,
      Type: "tcp",
    }));
    assert.deepEqual(row?.["Ports"], [...published, { PrivatePort: 80, Type: "tcp" }]);
    const { Ports } = described["NetworkSettings"] as { Ports: Json };
    assert.deepEqual(Object.keys(Ports), ["80/tcp", "443/tcp"]);
    assert.equal(Ports["80/tcp"], null);
  });

  it("is shown without that network if it publishes in host mode only and has another one", async () => {
    const lan = { NetworkID: "10ca1-lan" };
    for (const container of await shown({ ingress, lan })) {
      assert.deepEqual(networksOf(container), ["ingress", "lan"]);
    }
    const ports = [makePort({ publishMode: "host" })];
    const endpoint = { spec: { mode: "vip" as const, ports }, ports, virtualIPs: [] };
    const task = makeTask({ endpoint });
    api.backend.tasks.set("t1", { task, status: task.status });
    for (const container of await shown({ ingress, lan })) {
      assert.deepEqual(networksOf(container), ["lan"]);
    }
    for (const container of await shown({ ingress })) {
      assert.deepEqual(networksOf(container), ["ingress"]);
    }
  });
});

describe("an event of a placeholder", () => {
  const event = (id: string, name: string, type: string, Action = "connect") =>
    `${JSON.stringify({ Type: "network", Action, Actor: { ID: id, Attributes: { container: "ü", name, type } }, scope: "local" }).replace(/}$/, ',"timeNano":1795483832807821131}')}\n`;

  const streamed = async (filters: Json, lines: readonly string[], asked = filters) => {
    // Beyond what the cluster has to tell.
    const then = Math.ceil(Date.now() / 1_000) + 60;
    const path = `/events?since=${then}&until=${then}&`;
    api.engine.answers.set(`GET ${filtered(path, asked)}`, [200, lines.join("")]);
    const { text } = await ask(api.host, filtered(path, filters));
    assert.doesNotMatch(
      text.replaceAll(":1795483832807821131}", ""),
      /timeNano":\d/,
      "to the last digit",
    );
    return text
      .split("\n")
      .filter((line) => line !== "")
      .map((line) => JSON.parse(line) as { Actor: { ID: string; Attributes: Json } });
  };

  it("names the cluster's network, whether old, new or removed", async () => {
    const filters = { type: ["network"] };
    const lines = [
      event("10ca1-lan", "lan", "weft"),
      event("n3w", "ingress", "weft", "create"),
      event("0w0", "own", "bridge"),
    ];
    const events = await streamed(filters, lines);
    assert.deepEqual(
      events.map(({ Actor }) => Actor),
      [
        { ID: LAN, Attributes: { container: "ü", name: "lan", type: "overlay" } },
        { ID: INGRESS, Attributes: { container: "ü", name: "ingress", type: "overlay" } },
        { ID: "0w0", Attributes: { container: "ü", name: "own", type: "bridge" } },
      ],
    );
    await api.backend.store.update((tx) => tx.delete("network", LAN));
    const [destroyed] = await streamed(filters, [event("10ca1-lan", "lan", "weft", "destroy")]);
    assert.equal(destroyed?.Actor.ID, LAN);
  });

  it("is found by the cluster network's ID, and not by a similar name", async () => {
    const lines = [event("10ca1-lan", "lan", "weft"), event("0w0", "lantern", "bridge")];
    const events = await streamed({ network: [LAN] }, lines, { network: [LAN, "lan"] });
    assert.deepEqual(
      events.map(({ Actor }) => Actor.ID),
      [LAN],
    );
    assert.equal((await streamed({ network: ["lan"] }, lines)).length, 2);
  });
});
