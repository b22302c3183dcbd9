import assert from "node:assert/strict";
import { test } from "node:test";
import { hostOf, withPort } from "../../base/net/host-port.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { type InterfaceAddress } from "../../node/keeper/own-interfaces.ts";
import type { SavedState } from "../life/saved-state.ts";
import { OwnAddress } from "./own-address.ts";

const [OLD, NEW, FLOATING] = ["192.0.2.1/24", "192.0.2.9/24", "192.0.2.50/24"];
const MINUTE_MS = 60_000;

const plain = (cidr: string) => cidr.split("/")[0] ?? "";

/** A manager that was made with the first of these addresses. */
function hostWith(first: readonly string[], learned: readonly string[] = []) {
  const clock = new FakeClock();
  let eth0: InterfaceAddress[] = [];
  const marks = { passing: new Set<string>(), learned: new Set(learned.map(plain)) };
  const read = () => ({ interfaces: { eth0 }, ...marks });
  let own = new OwnAddress(clock, read);
  const addr = withPort(plain(first[0] ?? ""), 2377);
  const state: SavedState = {
    nodeID: "n",
    role: "manager",
    managers: [addr],
    listenAddr: addr,
    advertiseAddr: addr,
    advertiseInterface: "eth0",
  };
  const host = {
    state,
    clock,
    reboot: () => (own = new OwnAddress(clock, read)),
    /** Returns the node's address. */
    has(...cidrs: readonly string[]): string {
      eth0 = cidrs.map((cidr) => {
        const family = cidr.includes(":") ? "IPv6" : "IPv4";
        return { address: plain(cidr), cidr, family, isLoopback: false };
      });
      host.state = own.follow(host.state);
      return hostOf(host.state.advertiseAddr);
    },
  };
  host.has(...first);
  return host;
}

test("a node waits for its new address beside a floating one, also across a reboot", () => {
  for (const reboots of [false, true]) {
    const host = hostWith([OLD, FLOATING]);
    if (reboots) host.reboot();
    assert.equal(host.has(FLOATING), plain(OLD));
    assert.equal(host.has(FLOATING, NEW), plain(NEW));
    assert.equal(host.has(FLOATING, OLD), plain(OLD));
  }
});

test("a floating address is remembered while another host has it", () => {
  const host = hostWith([OLD]);
  host.has(OLD, FLOATING);
  host.has(OLD);
  host.clock.advance(MINUTE_MS);
  assert.equal(host.has(FLOATING), plain(OLD));
});

test("an unknown address with a host's prefix is floating, unless the node's own has that prefix", () => {
  const host = hostWith([OLD]);
  assert.equal(host.has("192.0.2.50/32"), plain(OLD));
  assert.equal(host.has("192.0.2.50/32", NEW), plain(NEW));
  assert.equal(hostWith(["192.0.2.1/32"]).has("192.0.2.9/32"), plain(NEW));
});

test("an address that is added just before the node's own is removed is its successor", () => {
  const host = hostWith([OLD, FLOATING]);
  host.has(OLD, FLOATING, NEW);
  assert.equal(host.has(FLOATING, NEW), plain(NEW));
});

test("a new address has priority over a floating one that has just arrived", () => {
  const host = hostWith([OLD]);
  host.has(OLD, FLOATING);
  assert.equal(host.has(FLOATING, NEW), plain(NEW));
});

test("an IPv6 address from a router is never floating", () => {
  const [old, next] = ["2001:db8:1::9/64", "2001:db8:2::9/64"];
  const host = hostWith([old, next, "2001:db8:1::50/64"], [old, next]);
  assert.equal(host.has(next, "2001:db8:1::50/64"), plain(next));
});

test("a manager that listens only at its address listens at the new one", () => {
  const host = hostWith([OLD]);
  const before = host.state;
  host.has(OLD);
  assert.equal(host.state, before);
  host.has(NEW);
  const { listenAddr, managers } = host.state;
  assert.deepEqual([listenAddr, ...managers], ["192.0.2.9:2377", "192.0.2.9:2377"]);
});
