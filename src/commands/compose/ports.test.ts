import assert from "node:assert/strict";
import { it } from "node:test";
import * as fc from "fast-check";
import type { Json } from "../../base/data/decode.ts";
import { isWithin } from "../../base/net/ip-address.ts";
import { EVERY_ADDRESS } from "../../shared/cluster/labels/address-values.ts";
import type { Labels } from "../../shared/cluster/objects.ts";
import { publishAccess } from "../../shared/cluster/ports/publish-labels.ts";
import { checkLabels } from "../../shared/cluster/testing/label-checks.ts";
import { converted } from "./testing/conversion.ts";

const HTTP = { target: 80, published: "8080", protocol: "tcp", mode: "ingress" };
const LABEL = "weft.publish.address.8080";

function published(ports: readonly Json[], web: Json = {}, more: Json = {}) {
  const { at, lost } = converted({ web: { ports, ...web } }, more);
  const { "com.docker.compose.service": _, ...labels } = at("services/web/deploy/labels") as Labels;
  return {
    ports: (at("services/web/ports") ?? []) as readonly {
      target: number;
      published?: number;
      protocol: string;
    }[],
    labels,
    lost,
  };
}

it("entries that differ in their address become one port", () => {
  assert.deepEqual(
    published([
      { ...HTTP, host_ip: "127.0.0.1" },
      { ...HTTP, host_ip: "::1" },
    ]),
    {
      ports: [{ ...HTTP, published: 8080 }],
      labels: { [LABEL]: "127.0.0.1,::1" },
      lost: [],
    },
  );
});

it("a network's default address applies, and a label of the file widens nothing", () => {
  const driver_opts = { "com.docker.network.bridge.host_binding_ipv4": "127.0.0.1" };
  const web = { deploy: { labels: { [LABEL]: "0.0.0.0" } } };
  const { labels, lost } = published([HTTP], web, { networks: { default: { driver_opts } } });
  assert.deepEqual([labels, lost], [{ [LABEL]: "127.0.0.1" }, [`web.deploy.labels.${LABEL}`]]);
});

it("ports that Compose does not publish stay closed", () => {
  for (const network of [{ internal: true }, { driver: "macvlan" }]) {
    assert.deepEqual(published([HTTP], {}, { networks: { default: network } }).ports, []);
  }
  for (const network_mode of ["none", "host"])
    assert.deepEqual(published([HTTP], { network_mode }).ports, []);
  assert.equal(published([HTTP], { network_mode: "bridge" }).ports.length, 1);
});

it("two services cannot share a number at different addresses", () => {
  const at = (host_ip: string) => ({ ports: [{ ...HTTP, host_ip }] });
  assert.deepEqual(converted({ a: at("192.0.2.1"), b: at("192.0.2.2") }).lost, [
    "b.ports[8080:80]",
  ]);
});

it("no port is open wider than in the file, and a narrower one is listed", async () => {
  const HOST = ["127.0.0.1", "192.0.2.1", "::1", "fd00::1"];
  const entry = fc.record({
    target: fc.constantFrom(80, 81),
    published: fc.constantFrom(undefined, "1", "2", "2-5"),
    protocol: fc.constantFrom("tcp", "udp"),
    mode: fc.constantFrom("ingress", "host"),
    host_ip: fc.constantFrom(undefined, "0.0.0.0", "::", "fe80::1%eth0", "eth0", ...HOST),
  });
  const admits = (given: string | undefined, address: string) =>
    [undefined, address, address.includes(":") ? "::" : "0.0.0.0"].includes(given);
  const nameOf = (port: { target: number; protocol: string }, number: unknown, address: string) =>
    `${address} ${Number.parseInt(String(number), 10)}:${port.target}/${port.protocol}`;
  const property = fc.property(fc.array(entry, { maxLength: 5 }), (entries) => {
    const { ports, labels, lost } = published(entries);
    checkLabels(labels);
    const asked = entries.flatMap((port) =>
      HOST.filter((address) => admits(port.host_ip, address)).map((address) =>
        nameOf(port, port.published, address),
      ),
    );
    const open = ports.flatMap((port) => {
      const { boundTo = [EVERY_ADDRESS] } = publishAccess(labels, port.published ?? 30_000);
      const isOpen = (address: string) =>
        boundTo.some(
          (one) =>
            [EVERY_ADDRESS, address].includes(one) || (one.includes("/") && isWithin(address, one)),
        );
      return HOST.filter(isOpen).map((address) => nameOf(port, port.published, address));
    });
    assert.deepEqual(new Set(open).difference(new Set(asked)), new Set());
    if (lost.length === 0) assert.deepEqual(new Set(open), new Set(asked));
  });
  await fc.assert(property, { numRuns: 500 });
});
