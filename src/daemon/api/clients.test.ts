/** Requests of Docker's newer CLIs and of the SDKs, which the recorded commands do not send. */
import assert from "node:assert/strict";
import { beforeEach, describe, it } from "node:test";
import type { NetworkID } from "../../base/ids.ts";
import {
  makeAttachment,
  makeNode,
  makeService,
  makeTask,
} from "../../shared/cluster/testing/factories.ts";
import { ask } from "./testing/fake-engine-api.ts";
import { type Json, testApi, textOf } from "./testing/test-api.ts";

const api = testApi();
const { get, list, post, put, refusal } = api;

const posting = (body: unknown) => ({ method: "POST", body: JSON.stringify(body) });
const overlay = (Name: string, more: object = {}) => ({ Name, Driver: "overlay", ...more });
const subnets = (...Config: readonly object[]) => ({ IPAM: { Config } });

describe("filters", () => {
  beforeEach(() => put(makeService({ id: "s1", name: "web" })));

  async function networks(filters: object): Promise<string> {
    const path = `/networks?filters=${encodeURIComponent(JSON.stringify(filters))}`;
    api.engine.answers.set(`GET ${path}`, [200, "[]"]);
    const { status, json } = await ask(api.host, path);
    if (status !== 200) return textOf((json as Json)["message"]);
    const names = (json as readonly Json[]).map(({ Name }) => textOf(Name));
    return names.sort().join(" ");
  }

  it("may be null, as an empty map of Go's is", async () => {
    for (const filters of ["null", "{}", '{"name":null}']) {
      assert.equal((await list(`/services?filters=${filters}`)).length, 1, filters);
    }
  });

  it("ignore an empty role or state", async () => {
    await api.backend.store.update((tx) => tx.put("task", makeTask({ serviceID: "s1" })));
    assert.equal((await list('/nodes?filters={"role":[""],"membership":[""]}')).length, 1);
    assert.equal((await list('/tasks?filters={"desired-state":[""]}')).length, 1);
  });

  it("match the names and IDs of networks with regular expressions", async () => {
    const { Id } = await post("/networks/create", overlay("proxy"));
    await post("/networks/create", overlay("my-proxy"));
    assert.equal(await networks({ name: ["proxy"] }), "my-proxy proxy");
    assert.equal(await networks({ name: ["^proxy$"] }), "proxy");
    assert.equal(await networks({ name: ["(?i)^MY-", "["] }), "my-proxy");
    assert.equal(await networks({ id: [`^${textOf(Id)}$`] }), "proxy");
  });

  it("refuse a regular expression that would block the manager", async () => {
    await post("/networks/create", overlay(`${"a".repeat(60)}b`));
    assert.match(await networks({ name: ["(a+)+$"] }), /^the filter name takes too long/);
  });
});

describe("events of the cluster", () => {
  async function actions(query: string): Promise<readonly string[]> {
    const path = encodeURI(`/events?${query}`);
    api.engine.answers.set(`GET ${path}`, [200, ""]);
    const lines = (await ask(api.host, path)).text.split("\n").filter(Boolean);
    return lines.map((line) => textOf((JSON.parse(line) as Json)["Actor"]?.["ID"]));
  }

  beforeEach(() => put(makeService({ id: "s1", name: "web" }), makeService({ id: "s2" })));

  it("are not limited by an empty time, which dockerode sends for an undefined one", async () => {
    assert.deepEqual(await actions("since=1&until="), ["s1", "s2"]);
    assert.deepEqual(await actions("since=&until="), []);
  });

  it("match the filter label with their attributes", async () => {
    assert.deepEqual(await actions('since=1&filters={"label":["name=web"]}'), ["s1"]);
  });
});

describe("a network of the cluster", () => {
  const subnetsOf = async (name: string) => (await get(`/networks/${name}`))["IPAM"]?.["Config"];

  it("is listed below the path with a final slash too", async () => {
    api.engine.answers.set("GET /networks/", [200, "[]"]);
    assert.deepEqual(
      (await list("/networks/")).map(({ Name }) => Name),
      ["ingress"],
    );
  });

  it("is refused without IPv4", async () => {
    const options = { Options: { "com.docker.network.enable_ipv4": "false" } };
    for (const more of [{ EnableIPv4: false }, options]) {
      assert.deepEqual(
        await refusal("/networks/create", posting(overlay("six", { EnableIPv6: true, ...more }))),
        [400, "IPv4 cannot be disabled in a Swarm scoped network"],
      );
    }
    await post("/networks/create", overlay("both", { EnableIPv4: true, ...options }));
  });

  it("is refused with Docker's text if only its scope is given", async () => {
    assert.deepEqual(await refusal("/networks/create", posting({ Name: "lan", Scope: "swarm" })), [
      400,
      "rpc error: code = InvalidArgument desc = driver name: if driver is specified name is required",
    ]);
  });

  it("keeps its IPAM options", async () => {
    await post("/networks/create", overlay("lan", { IPAM: { Options: { a: "b" } } }));
    assert.deepEqual((await get("/networks/lan"))["IPAM"]?.["Options"], { a: "b" });
  });

  it("gets subnets of the requested size from the pools for the unspecified address", async () => {
    await post("/networks/create", overlay("first"));
    const sized = subnets({ Subnet: "0.0.0.0/22" }, { Subnet: "::/96" });
    await post("/networks/create", overlay("large", { EnableIPv6: true, ...sized }));
    assert.deepEqual(await subnetsOf("large"), [
      { Subnet: "10.0.4.0/22", Gateway: "10.0.4.1" },
      { Subnet: "fd77:6566:7400:1::/96", Gateway: "fd77:6566:7400:1::1" },
    ]);
    const several = ["0.0.0.0/24", "10.0.2.0/24", "0.0.0.0/24"].map((Subnet) => ({ Subnet }));
    await post("/networks/create", overlay("several", subnets(...several)));
    assert.deepEqual(await subnetsOf("several"), [
      { Subnet: "10.0.3.0/24", Gateway: "10.0.3.1" },
      { Subnet: "10.0.2.0/24", Gateway: "10.0.2.1" },
      { Subnet: "10.0.8.0/24", Gateway: "10.0.8.1" },
    ]);
    const refused = async (config: object) => {
      const body = overlay("bad", { EnableIPv6: true, ...subnets(config) });
      return (await refusal("/networks/create", posting(body))).join(" ");
    };
    assert.match(await refused({ Subnet: "0.0.0.0/7" }), /^400 could not find an available/);
    assert.match(await refused({ Subnet: "::/40" }), /^400 could not find an available/);
    assert.match(await refused({ Subnet: "0.0.0.0/30" }), /^400 .* too small/);
    assert.match(
      await refused({ Subnet: "0.0.0.0/24", Gateway: "0.0.0.9" }),
      /^400 .*name a subnet/,
    );
  });

  it("shows its used and free addresses from API 1.52 on", async () => {
    const config = {
      Subnet: "10.9.0.0/24",
      IPRange: "10.9.0.0/28",
      AuxiliaryAddresses: { nas: "10.9.0.200" },
    };
    const more = { EnableIPv6: true, ...subnets(config, { Subnet: "fd00:9::/64" }) };
    const { Id } = await post("/networks/create", overlay("lan", more));
    const networkID = textOf(Id) as NetworkID;
    await api.backend.store.update((tx) => {
      tx.put("attachment", makeAttachment({ networkID, addresses: ["10.9.0.2/24"] }));
      tx.put("attachment", makeAttachment({ networkID, addresses: ["10.9.0.99/24"] }));
      tx.put(
        "attachment",
        makeAttachment({ networkID: "other" as NetworkID, addresses: ["10.9.0.3/24"] }),
      );
    });
    assert.deepEqual((await get("/networks/lan"))["Status"], {
      IPAM: {
        Subnets: {
          "10.9.0.0/24": { IPsInUse: 6, DynamicIPsAvailable: 13 },
          "fd00:9::/64": { IPsInUse: 6, DynamicIPsAvailable: 13 },
        },
      },
    });
    assert.equal((await get("/v1.41/networks/lan"))["Status"], undefined);
  });
});

describe("numbers beyond JavaScript's integers", () => {
  const INT64_MAX = "9223372036854775807";

  /** Returns the text of the stored service. */
  async function written(path: string, container: string, task = ""): Promise<string> {
    const body = `{"Name":"web","TaskTemplate":{"ContainerSpec":{"Image":"a"${container}}${task}}}`;
    await get(path, { method: "POST", body });
    return (await ask(api.host, "/services/web")).text;
  }

  it("are accepted as limits and durations, and stay in the range that Go's clients read", async () => {
    const ulimits = `"Ulimits":[{"Name":"memlock","Soft":${INT64_MAX},"Hard":${INT64_MAX}}]`;
    const text = await written("/services/create", `,${ulimits},"StopGracePeriod":${INT64_MAX}`);
    const numbers = (text.match(/\d{19}/g) ?? []).map((digits) => BigInt(digits));
    assert.equal(numbers.length, 3);
    for (const number of numbers) assert.ok(number <= BigInt(INT64_MAX) && number > 2n ** 62n);
  });

  it("force an update, and so does the CLI's increment after them", async () => {
    const forced = async (value: bigint) => {
      const version = textOf((await get("/services/web"))["Version"]?.["Index"]);
      const path = `/services/web/update?version=${version}`;
      const text = await written(path, "", `,"ForceUpdate":${value}`);
      return BigInt(/"ForceUpdate":(\d+)/.exec(text)?.[1] ?? "");
    };
    await written("/services/create", "");
    const first = await forced(1_798_000_000_123_456_789n);
    const second = await forced(1_798_000_001_123_456_789n);
    assert.equal(new Set([0n, first, second]).size, 3);
    assert.equal(await forced(second + 1n), second + 1n);
  });
});

describe("a setting that an old Engine ignores", () => {
  const service = (more: object) => ({ TaskTemplate: { ContainerSpec: { Image: "a", ...more } } });
  const subpath = service({
    Mounts: [{ Type: "volume", Source: "v", Target: "/v", VolumeOptions: { Subpath: "own" } }],
  });

  it("causes a warning", async () => {
    const { Warnings } = await post(
      "/services/create",
      service({
        Healthcheck: { StartInterval: 1e9 },
        Mounts: [
          { Type: "tmpfs", Target: "/t", TmpfsOptions: { Options: [["exec"]] } },
          { Source: "/b", Target: "/b", BindOptions: { CreateMountpoint: true } },
        ],
      }),
    );
    const fix = "remove it, or update the Engine on n1";
    assert.deepEqual(Warnings, [
      `Docker Engines before 27 ignore the options of a tmpfs mount: ${fix}`,
      `Docker Engines before 25 ignore the start interval of a health check: ${fix}`,
    ]);
  });

  it("is refused if it restricts a mount and no node applies it", async () => {
    const message =
      "Docker Engines before 26 ignore the subpath of a volume: remove it, or update the Engine on n1";
    assert.deepEqual(await refusal("/services/create", posting(subpath)), [400, message]);
    const BindOptions = { ReadOnlyForceRecursive: true };
    const readOnly = service({ Mounts: [{ Source: "/b", Target: "/b", BindOptions }] });
    assert.match((await refusal("/services/create", posting(readOnly)))[1], /bind-recursive/);
    const engine = { engineVersion: "26.1.5+dfsg1", labels: {}, plugins: [] };
    await api.backend.store.update((tx) => tx.put("node", makeNode({ description: { engine } })));
    assert.deepEqual((await post("/services/create", subpath))["Warnings"], [message]);
  });
});

it("a swap limit without a memory limit is refused, or causes a warning in an update", async () => {
  const message = "memory swap provided, but no memory-limit was set";
  const service = (Resources: object) => ({
    Name: "web",
    TaskTemplate: { ContainerSpec: { Image: "a" }, Resources },
  });
  const alone = service({ SwapBytes: 0 });
  assert.deepEqual(await refusal("/services/create", posting(alone)), [400, message]);
  await post("/services/create", service({ SwapBytes: 0, Limits: { MemoryBytes: 2 ** 26 } }));
  const version = textOf((await get("/services/web"))["Version"]?.["Index"]);
  const { Warnings } = await post(`/services/web/update?version=${version}`, alone);
  assert.deepEqual(Warnings, [message]);
});

it("the swarm's spec may have an empty name", async () => {
  const { Version, Spec } = await get("/swarm");
  await post(`/swarm/update?version=${textOf(Version?.["Index"])}`, { ...Spec, Name: "" });
  assert.equal((await get("/swarm"))["Spec"]?.["Name"], "default");
});
