import assert from "node:assert/strict";
import { test } from "node:test";
import { smallestMTU, uplinks } from "./uplink.ts";

const HEAD =
  "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n";
const route = (link: string, destination: string, mask: string) =>
  `${link}\t${destination}\t00000000\t0001\t0\t0\t0\t${mask}\t0\t0\t0\n`;

test("the uplink is the link of the default route", () => {
  const table =
    HEAD + route("eth1", "0063A8C0", "00FFFFFF") + route("eth0", "00000000", "00000000");
  assert.deepEqual(uplinks(table), ["eth0"]);
});

test("without a default route all links to other hosts count, but none to containers", () => {
  const table =
    HEAD +
    route("eth1", "0063A8C0", "00FFFFFF") +
    route("docker0", "000011AC", "0000FFFF") +
    route("wv0123456789ab", "0500FF0A", "FFFFFFFF");
  assert.deepEqual(uplinks(table), ["eth1"]);
  assert.deepEqual(uplinks(HEAD), []);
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
