import assert from "node:assert/strict";
import { it } from "node:test";
import { openPortWarnings } from "../../../../commands/deploy/address-text.ts";
import type { Labels, PortConfig, Service } from "../../../../shared/cluster/objects.ts";
import {
  makePort,
  makeService,
  makeTaskSpec,
} from "../../../../shared/cluster/testing/factories.ts";
import { testApi } from "../../testing/test-api.ts";
import type { StackAddress } from "./stack-answers.ts";

const api = testApi();

function service(ports: readonly PortConfig[], labels: Labels = {}): Service {
  const spec = { labels: { "com.docker.stack.namespace": "shop", ...labels } };
  const endpoint = { spec: { mode: "vip", ports }, ports, virtualIPs: [] } as const;
  return makeService({ id: "db", name: "shop_db", endpoint, spec });
}

async function addressesOf(one: Service): Promise<readonly StackAddress[]> {
  await api.put(one);
  return (await api.get("/weft/stacks/shop/addresses")) as unknown as readonly StackAddress[];
}

function range(first: number, count: number, more: Partial<PortConfig> = {}): PortConfig[] {
  return Array.from({ length: count }, (_, at) =>
    makePort({ publishedPort: first + at, targetPort: 5_000 + at, ...more }),
  );
}

it("consecutive ports with the same protocol and addresses are one range", async () => {
  const ports = [...range(10_000, 2_001, { protocol: "udp" }), ...range(80, 4), ...range(443, 1)];
  const all = await addressesOf(service(ports, { "weft.publish.address.83": "127.0.0.1" }));
  assert.deepEqual(
    all.map(({ Address, Scope }) => `${Address.split(":").at(-1)} ${Scope}`),
    [
      "80-82/tcp every node",
      "443/tcp every node",
      "10000-12000/udp every node",
      "83/tcp every node, if it has this address",
    ],
  );
});

it("a restricted port is shown at each of its addresses", async () => {
  const labels = { "weft.publish.address": "127.0.0.1,::1,eth1" };
  assert.deepEqual(
    (await addressesOf(service(range(80, 1), labels))).map(({ Address }) => Address),
    ["127.0.0.1:80/tcp", "[::1]:80/tcp", "eth1:80/tcp"],
  );
});

it("a Compose file's 0.0.0.0 is shown as the node's address", async () => {
  const labels = { "weft.publish.address.80": "0.0.0.0/1,128.0.0.0/1" };
  assert.deepEqual(
    await addressesOf(service(range(80, 1), labels)),
    await addressesOf(service(range(80, 1), {})),
  );
});

function withFiles(one: Service, target = "/data"): Service {
  const mounts = [{ type: "volume", source: "data", target, readOnly: false }] as const;
  const taskTemplate = makeTaskSpec({ containerSpec: { image: "db", mounts } });
  return { ...one, spec: { ...one.spec, taskTemplate }, declaredMounts: ["/data", "/tmp"] };
}

it("a service with stored files gets one warning for the ports that admit all clients", async () => {
  const ports = [...range(53, 2, { protocol: "udp" }), ...range(5432, 1)];
  const labels = { "weft.publish.floating": "192.168.99.50" };
  assert.equal(
    openPortWarnings(await addressesOf(withFiles(service(ports, labels)))),
    `Warning: shop_db has stored files, and every client that reaches a node can connect to 5432/tcp, 53-54/udp.
  Other services need no published port. To admit only the nodes themselves, give each port an address, as in "127.0.0.1:5432:5000".
`,
  );
});

it("restricted ports, host names and services without stored files get no warning", async () => {
  const ports = range(5432, 1);
  const isWarned = async (one: Service) => openPortWarnings(await addressesOf(one)) !== "";
  for (const [labels, expected] of [
    [{ "weft.publish.address.5432": "127.0.0.1" }, false],
    [{ "weft.publish.address": "eth1" }, false],
    [{ "weft.publish.allow": "10.0.0.0/8" }, false],
    [{ "weft.publish.allow.80": "10.0.0.0/8" }, true],
    [{ "weft.publish.allow": "0.0.0.0/0" }, true],
    [{ "weft.publish.address": "0.0.0.0/1,128.0.0.0/1" }, true],
    [{ "weft.publish.address": "::" }, true],
  ] as const)
    assert.equal(
      await isWarned(withFiles(service(ports, labels))),
      expected,
      JSON.stringify(labels),
    );
  const route = { "weft.http.host": "a.test", "weft.http.port": "80" };
  assert.equal(await isWarned(withFiles(service([], route))), false);
  assert.equal(await isWarned(service(ports)), false);
  for (const target of ["/tmp", "/undeclared"])
    assert.equal(await isWarned(withFiles(service(ports), target)), false, target);
});
