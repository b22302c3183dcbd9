import assert from "node:assert/strict";
import { test } from "node:test";
import { marksIn } from "./passing-addresses.ts";

test("addresses that a router has replaced, or that change for privacy, will go; those given by hand stay", () => {
  const line = (digits: string, flags: string) =>
    `${digits.padEnd(32, "0")} 02 40 00 ${flags} eth0\n`;
  const table = [
    line("20010db8000100000000000000000001", "20"),
    line("20010db8000100000000000000000002", "01"),
    line("20010db8000100000000000000000003", "00"),
    line("20010db8000100000000000000000004", "a0"),
    line("20010db8000100000000000000000005", "80"),
  ];
  const { passing, learned } = marksIn(table.join(""));
  assert.deepEqual([...passing], ["2001:db8:1::1", "2001:db8:1::2"]);
  assert.deepEqual([...learned], ["2001:db8:1::1", "2001:db8:1::2", "2001:db8:1::3"]);
  assert.deepEqual(marksIn(""), { passing: new Set(), learned: new Set() });
});
