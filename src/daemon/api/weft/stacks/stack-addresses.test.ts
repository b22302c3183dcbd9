import assert from "node:assert/strict";
import { it } from "node:test";
import type { Labels, PortConfig, Service } from "../../../../shared/cluster/objects.ts";
import { makePort, makeService } from "../../../../shared/cluster/testing/factories.ts";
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
      "83/tcp every node, only at 127.0.0.1",
    ],
  );
});
