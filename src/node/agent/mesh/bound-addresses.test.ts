import assert from "node:assert/strict";
import { test } from "node:test";
import { makeMeshService } from "../../../shared/mesh/testing/mesh-parts.ts";
import { atFloatingAddresses } from "./bound-addresses.ts";

test("a limited port is answered at its service's floating address too", () => {
  const port = { protocol: "tcp", publishedPort: 80, targetPort: 80 } as const;
  const limits = [["eth1"], ["192.168.99.0/24"], ["0.0.0.0/0"]];
  const ports = [port, ...limits.map((boundTo) => ({ ...port, boundTo }))];
  const service = makeMeshService({ ports, floating: ["192.168.99.50"] });
  const boundTo = (publishDefault: readonly string[]) =>
    atFloatingAddresses(publishDefault)(service).ports.map((one) => one.boundTo?.join());
  assert.deepEqual(boundTo([]), [undefined, "192.168.99.50,eth1", "192.168.99.0/24", "0.0.0.0/0"]);
  assert.equal(boundTo(["10.0.0.0/8"])[0], "192.168.99.50,10.0.0.0/8");
  const plain = makeMeshService({ ports });
  assert.equal(atFloatingAddresses(["eth1"])(plain), plain);
});
