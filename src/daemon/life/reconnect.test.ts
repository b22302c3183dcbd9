import assert from "node:assert/strict";
import { test } from "node:test";
import { type InterfaceAddress } from "../../node/keeper/own-interfaces.ts";
import { addressProblem } from "../host/advertised-address.ts";
import { withAddresses } from "./reconnect.ts";
import type { SavedState } from "./saved-state.ts";

const interfaces = { eth0: [{ address: "192.0.2.9", family: "IPv4" } as InterfaceAddress] };
const STATE: SavedState = {
  nodeID: "n",
  role: "manager",
  managers: ["127.0.0.1:2400"],
  listenAddr: "0.0.0.0:2400",
  advertiseAddr: "192.0.2.1:2400",
  advertiseInterface: "eth0",
};

test("a new public address replaces the node's address, which then follows no interface", () => {
  const named = (advertiseAddr: string) =>
    withAddresses(STATE, { advertiseAddr, dataPathAddr: "" }, "192.0.2.1", interfaces);
  const { advertiseInterface: _, ...rest } = STATE;
  assert.deepEqual(named("203.0.113.7"), { ...rest, advertiseAddr: "203.0.113.7:2400" });
  assert.throws(() => named("203.0.113.7:2377"), /port stays 2400/);
  assert.throws(() => named("2001:db8::1"), /over IPv4/);
  assert.throws(() => named("0.0.0.0"), /must be a non-zero IP address/);
});

test("a node names 'weft reconnect' only if addresses keep it from working", () => {
  const problem = (advertiseAddr: string, knownAt: string, hasSession = false) =>
    addressProblem({ advertiseAddr }, { hasSession, knownAt }, () => interfaces);
  assert.match(problem("192.0.2.9:2377", "192.0.2.1"), /'weft reconnect MANAGER'/);
  assert.match(problem("", "192.0.2.1"), /'weft reconnect MANAGER'/);
  assert.equal(problem("192.0.2.9:2377", "192.0.2.1", true), "");
  assert.equal(problem("", "192.0.2.9"), "");
  assert.equal(problem("203.0.113.7:2377", "203.0.113.7"), "", "behind NAT");
  const lost = addressProblem(STATE, { hasSession: true, knownAt: "192.0.2.1" }, () => interfaces);
  assert.match(lost, /lost the node's address 192\.0\.2\.1.*'weft reconnect --advertise-addr/);
});
