import assert from "node:assert/strict";
import { test } from "node:test";
import { makeAddress } from "../../../kernel/routes/testing/host-objects.ts";
import { addressesIn, usableAddresses } from "./host-addresses.ts";

const LOOPBACK = makeAddress("lo", "::1/128", { scope: "host" });
const GLOBAL = makeAddress("eth0", "fd77::2/64");
const TENTATIVE = makeAddress("eth0", "fd77::3/64", { isTentative: true });
const LINK_LOCAL = makeAddress("eth0", "fe80::90fc:84ff:fe32:a096/64", { scope: "link" });
const TASK_LINK = makeAddress("wv11f19695f7b7", "fe80::1/64", { scope: "link" });

test("lists the addresses that clients can use", () => {
  const table = [LOOPBACK, GLOBAL, TENTATIVE, LINK_LOCAL, TASK_LINK];
  const expected = ["::1", "fd77::2", "fe80::90fc:84ff:fe32:a096%eth0"];
  assert.deepEqual(
    usableAddresses(table).map(({ address }) => address),
    expected,
  );
});

test("interfaces and networks select addresses, but no link-local ones", () => {
  const host = [
    { address: "127.0.0.1", link: "lo" },
    { address: "192.168.99.100", link: "eth0" },
    ...usableAddresses([LOOPBACK, GLOBAL, LINK_LOCAL]),
  ];
  assert.deepEqual(addressesIn(["192.168.0.0/16", "eth0"], host), ["192.168.99.100", "fd77::2"]);
  assert.deepEqual(addressesIn(["::/0"], host), ["::1", "fd77::2"]);
  assert.deepEqual(addressesIn(["127.0.0.2", "10.0.0.1", "eth1"], host), ["127.0.0.2"]);
});
