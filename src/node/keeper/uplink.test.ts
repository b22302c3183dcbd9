import assert from "node:assert/strict";
import { test } from "node:test";
import { makeRoute } from "../../kernel/routes/testing/host-objects.ts";
import { smallestMTU, uplinks } from "./uplink.ts";

test("the uplinks are the links of the IPv4 default route", () => {
  const routes = [
    makeRoute("192.168.99.0/24", "eth1"),
    makeRoute("0.0.0.0/0", "eth0", "eth2"),
    makeRoute("::/0", "eth3"),
  ];
  assert.deepEqual(uplinks(routes), ["eth0", "eth2"]);
});

test("without a default route all links to other hosts count, but none to containers", () => {
  const routes = [
    makeRoute("192.168.99.0/24", "eth1"),
    makeRoute("172.17.0.0/16", "docker0"),
    makeRoute("10.255.0.5/32", "wv0123456789ab"),
  ];
  assert.deepEqual(uplinks(routes), ["eth1"]);
  assert.deepEqual(uplinks([]), []);
});

test("the smallest MTU of several uplinks is used, and Ethernet's if it is unknown", () => {
  const links = [
    { name: "eth0", mtu: 9000 },
    { name: "eth1", mtu: 1400 },
    { name: "lo", mtu: 65_536 },
  ];
  assert.equal(smallestMTU(links, ["eth0", "eth1"]), 1400);
  assert.equal(smallestMTU(links, ["eth9"]), 1500);
});
