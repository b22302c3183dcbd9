import assert from "node:assert/strict";
import { test } from "node:test";
import { addressesIn, parseAddresses } from "./host-addresses.ts";

const LOOPBACK = "00000000000000000000000000000001 01 80 10 80       lo\n";
const GLOBAL = "fd770000000000000000000000000002 03 40 00 82     eth0\n";
const TENTATIVE = "fd770000000000000000000000000003 03 40 00 40     eth0\n";
const DUPLICATE = "fd770000000000000000000000000004 03 40 00 88     eth0\n";
const LINK_LOCAL = "fe8000000000000090fc84fffe32a096 03 40 20 80     eth0\n";
const TASK_LINK = "fe80000000000000d8069ffffe696f5d 1c 40 20 80 wv11f19695f7b7\n";

test("lists the addresses that clients can use", () => {
  const table = LOOPBACK + GLOBAL + TENTATIVE + DUPLICATE + LINK_LOCAL + TASK_LINK;
  const expected = ["::1", "fd77::2", "fe80::90fc:84ff:fe32:a096%eth0"];
  assert.deepEqual(
    parseAddresses(table).map(({ address }) => address),
    expected,
  );
  assert.deepEqual(parseAddresses(""), []);
});

test("interfaces and networks select addresses, but no link-local ones", () => {
  const host = [
    { address: "127.0.0.1", link: "lo" },
    { address: "192.168.99.100", link: "eth0" },
    ...parseAddresses(LOOPBACK + GLOBAL + LINK_LOCAL),
  ];
  assert.deepEqual(addressesIn(["192.168.0.0/16", "eth0"], host), ["192.168.99.100", "fd77::2"]);
  assert.deepEqual(addressesIn(["::/0"], host), ["::1", "fd77::2"]);
  assert.deepEqual(addressesIn(["127.0.0.2", "10.0.0.1", "eth1"], host), ["127.0.0.2"]);
});
