import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { FoundRoute } from "../../../kernel/routes/find-routes.ts";
import type { NetworkEvent } from "../../../kernel/routes/network-events.ts";
import type { AddressedLink } from "../../../kernel/routes/network-objects.ts";
import { decodeNetwork } from "./read-network.ts";
import { UplinkMTU } from "./uplink-mtu.ts";

function link(name: string, mtu: number, address: string, kind?: string): AddressedLink {
  const absent = { master: undefined, vxlan: undefined, port: undefined };
  const flags = { isEthernet: name !== "lo", up: true, crossesNamespaces: false };
  return { index: 1, name, kind, mtu, mac: "", addresses: [`${address}/32`], ...absent, ...flags };
}

const ON = { lo: "198.18.0.1", dummy: "198.18.1.1", bridge: "198.18.2.1", vpn: "100.64.0.1" };
const [ETH0, ETH1] = [link("eth0", 9000, "10.0.0.1"), link("eth1", 8000, "10.1.0.1")];
const DUMMY = link("dummy0", 1500, ON.dummy, "dummy");
const TUNNEL = link("weft0", 1450, "10.255.0.2", "vxlan");
const LINKS = [
  ...[ETH0, ETH1, DUMMY, TUNNEL],
  link("lo", 65_536, ON.lo),
  link("anchor", 1500, ON.bridge, "bridge"),
  link("docker0", 1500, "172.17.0.1", "bridge"),
  { ...link("wg0", 1280, ON.vpn, "wireguard"), isEthernet: false },
];
const HOST = decodeNetwork({ links: LINKS, routes: [], rules: [], neighbours: [], fdb: [] });
const [A, B] = ["198.18.0.2", "198.18.0.130"];

function withRoutes(given: Readonly<Record<string, FoundRoute>>) {
  const routes = new Map(Object.entries(given));
  const uplink = new UplinkMTU({ findRoutes: () => routes, readSysctl: () => undefined });
  const measure = (source: string, ...destinations: string[]) =>
    uplink.measure({ source, destinations, port: 4789 }, HOST);
  return { routes, uplink, measure };
}

const via = (...links: AddressedLink[]): FoundRoute => ({ mtu: undefined, links });

describe("the uplink's MTU", () => {
  it("is that of the route if the address is on lo, a dummy link or a bridge without ports", () => {
    const { measure } = withRoutes({ [A]: via(ETH0) });
    for (const source of [ON.lo, ON.dummy, ON.bridge]) assert.equal(measure(source, A), 9000);
  });

  it("stays that of a VPN while the peers still have the default route", () => {
    assert.equal(withRoutes({ [A]: via(ETH0) }).measure(ON.vpn, A), 1280);
  });

  it("is that of the address' link on a first node, or else the smallest of the outer links", () => {
    const { measure } = withRoutes({});
    assert.equal(measure("10.0.0.1"), 9000);
    for (const source of [ON.lo, ON.dummy]) assert.equal(measure(source), 8000);
  });

  it("ignores routes that reach no other host", () => {
    const { measure } = withRoutes({ [A]: via(ETH0), [B]: via(DUMMY, TUNNEL) });
    assert.equal(measure(ON.lo, A, B), 9000);
  });

  it("is limited by a route's own MTU, but leaves room for the tunnel", () => {
    const mtuWith = (mtu: number) => withRoutes({ [A]: { mtu, links: [ETH0] } }).measure(ON.lo, A);
    assert.deepEqual([1400, 20_000, 68].map(mtuWith), [1400, 9000, 552]);
  });

  it("stays while the narrowest peer has no route, and grows when it leaves the cluster", () => {
    const { routes, measure } = withRoutes({ [A]: via(ETH0), [B]: via(ETH0, ETH1) });
    assert.equal(measure(ON.lo, A, B), 8000);
    routes.delete(B);
    assert.equal(measure(ON.lo, A, B), 8000);
    assert.equal(measure(ON.lo, A), 9000);
  });

  it("is measured again only after events about the routes to the peers", () => {
    const { uplink, measure } = withRoutes({ [A]: via(ETH0) });
    measure(ON.lo, A);
    const added = { isOwn: false, isDeleted: false };
    const matters = (event: NetworkEvent) => uplink.measureAfter([event], HOST) !== undefined;
    const ofRoute = (destination: string) => {
      const route = { table: "main", destination, device: "" };
      return matters({ kind: "route", route, protocol: 186, ...added });
    };
    const near = ["default", A, "198.18.0.0/25", "198.0.0.0/9"];
    assert.deepEqual([...near, B, "198.18.0.128/25", "2001:db8::/32"].filter(ofRoute), near);
    const ofLink = (one: AddressedLink) =>
      matters({ kind: "link", link: one, wentDown: false, ...added });
    assert.deepEqual([ETH0, ETH1].filter(ofLink), [ETH0]);
  });
});
