import assert from "node:assert/strict";
import { test } from "node:test";
import { defined } from "../../../base/data/defined.ts";
import type { MeshService } from "../../../shared/mesh/mesh.ts";
import { withSharers } from "./port-sharers.ts";

function service(name: string, sharer?: number, boundTo?: readonly string[]): MeshService {
  const port = { protocol: "udp", publishedPort: 53, targetPort: 53 } as const;
  const ports = [{ ...port, ...defined({ sharer, boundTo }) }];
  return { serviceID: name, serviceName: name, ports, endpoints: [] };
}

const numbersOf = (...services: MeshService[]) =>
  withSharers(services).map(({ ports }) => ports[0]?.sharer);

test("a port of one service gets no number", () => {
  const services = [service("a", undefined, ["10.0.0.1"])];
  assert.equal(withSharers(services), services);
});

test("each service of a shared port has a number, unless its addresses are not its own", () => {
  const [a, b] = [service("a", undefined, ["10.0.0.1"]), service("b", 1, ["10.0.0.2"])];
  assert.deepEqual(numbersOf(a, b), [0, 1]);
  assert.deepEqual(numbersOf(service("a"), b), [undefined, 1]);
  assert.deepEqual(numbersOf(service("a", undefined, ["eth0"]), b), [undefined, 1]);
  assert.deepEqual(numbersOf(a, b, service("c", 2, ["10.0.0.2/31"])), [0, undefined, undefined]);
  assert.deepEqual(numbersOf(a, b, service("c", 1, ["10.0.0.3"])), [0, undefined, undefined]);
});
