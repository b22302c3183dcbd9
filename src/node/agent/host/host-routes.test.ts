import assert from "node:assert/strict";
import { test } from "node:test";
import { makeRoute } from "../../../kernel/routes/testing/host-objects.ts";
import { hasDefaultRoute, networksOf, parseResolvers } from "./host-routes.ts";

test("the host's networks are those of its routes, without the default route and Weft's own", () => {
  const routes = [
    makeRoute("0.0.0.0/0", "eth0"),
    makeRoute("172.17.0.0/16", "docker0"),
    makeRoute("192.168.99.0/24", "eth0"),
    makeRoute("10.9.0.0/16"),
    makeRoute("10.255.0.5/32", "wv0123456789ab"),
  ];
  assert.deepEqual(networksOf(routes), ["172.17.0.0/16", "192.168.99.0/24", "10.9.0.0/16"]);
});

test("the two halves of all addresses are a VPN's default route and take nothing", () => {
  const halves = [makeRoute("0.0.0.0/1", "tun0"), makeRoute("128.0.0.0/1", "tun0")];
  assert.deepEqual(networksOf(halves), []);
});

test("IPv6 networks leave out link-local, multicast, rejected and very wide prefixes", () => {
  const routes = [
    makeRoute("2001:db8:99::/64", "eth0"),
    makeRoute("fd77::/16", "br-1f"),
    makeRoute("fe80::/64", "eth0"),
    makeRoute("ff02::/16", "eth0"),
    makeRoute("fd00::/8", "wg0"),
    makeRoute("2000::/3", "wg0"),
    makeRoute("::/0", "eth0"),
    makeRoute("fd5a:9c3e:71b2::/64", "weft0"),
    makeRoute("2001:db8:ff::/48"),
  ];
  assert.deepEqual(networksOf(routes), ["2001:db8:99::/64", "fd77::/16"]);
});

test("a default route of either family leads out, one that refuses or is the tunnel's does not", () => {
  const none = [makeRoute("10.0.0.0/8", "eth0"), makeRoute("::/0"), makeRoute("::/0", "weft0")];
  assert.equal(hasDefaultRoute(none), false);
  assert.equal(hasDefaultRoute([...none, makeRoute("0.0.0.0/0", "eth0")]), true);
  assert.equal(hasDefaultRoute([...none, makeRoute("::/0", "eth0")]), true);
});

test("resolvers of IPv4 are read off resolv.conf", () => {
  const text =
    "# nameserver 10.0.0.1\nsearch lan\nnameserver 10.255.255.53\nnameserver fe80::1%eth0\n";
  assert.deepEqual(parseResolvers(text), ["10.255.255.53/32"]);
  assert.deepEqual(parseResolvers(""), []);
});
