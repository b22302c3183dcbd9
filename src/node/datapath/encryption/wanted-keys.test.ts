import assert from "node:assert/strict";
import { test } from "node:test";
import type { KnownPeer, WireGuardDevice } from "../../../kernel/wireguard/wireguard-messages.ts";
import type { KeyedNode } from "../../../shared/mesh/tunnel-peers.ts";
import { type EncryptionView, type KeyState, wantedKeys } from "./wanted-keys.ts";

const NOW = { nowS: 10_000, isLate: false };

function node(overrides: Partial<KeyedNode> & { readonly generations?: readonly number[] } = {}) {
  const { generations = [1], ...rest } = overrides;
  const address = rest.address ?? "192.168.99.101";
  return {
    nodeID: "n2",
    address,
    keys: new Map(generations.map((of) => [of, `${address}#${of}`])),
    sendsWith: Math.min(...generations),
    isDown: false,
    ...rest,
  };
}

function view(generation: number, ...others: readonly KeyedNode[]): EncryptionView {
  return { generation, address: "192.168.99.100", port: 4789, others };
}

/** Devices that have shaken hands with these keys. */
function state(
  devices: Readonly<Record<number, readonly string[]>>,
  routes: Readonly<Record<string, number>> = {},
  handshakeAt = NOW.nowS - 60,
): KeyState {
  const known = (allowed: string): KnownPeer => ({
    endpoint: allowed,
    port: 4789,
    allowed,
    keepalive: 0,
    handshakeAt,
    receivedBytes: 0,
    sentBytes: 0,
  });
  const device = (keys: readonly string[]): WireGuardDevice => ({
    publicKey: "own",
    listenPort: 61_000,
    peers: new Map(keys.map((key) => [key, known(key.split("#")[0] ?? "")])),
  });
  return {
    devices: new Map(Object.entries(devices).map(([of, keys]) => [Number(of), device(keys)])),
    routes: new Map(Object.entries(routes)),
  };
}

test("a node without a key gets no route, so its packets are dropped", () => {
  const wanted = wantedKeys(view(1, node({ keys: new Map() })), state({ 1: [] }), NOW);
  assert.deepEqual([...wanted.routes], []);
  assert.deepEqual([...(wanted.devices.get(1) ?? [])], []);
  assert.equal(wanted.isWaiting, false);
});

test("a new node is asked for a handshake until there is one", () => {
  const before = wantedKeys(view(1, node()), state({ 1: [] }), NOW);
  assert.deepEqual([...before.routes], [["192.168.99.101", 1]]);
  assert.equal(before.devices.get(1)?.get("192.168.99.101#1")?.keepalive, 25);
  assert.equal(before.isWaiting, true);
  const after = wantedKeys(view(1, node()), state({ 1: ["192.168.99.101#1"] }), NOW);
  assert.equal(after.devices.get(1)?.get("192.168.99.101#1")?.keepalive, 0);
  assert.equal(after.isWaiting, false);
});

test("a node that is down is not asked", () => {
  const wanted = wantedKeys(view(1, node({ isDown: true })), state({ 1: [] }), NOW);
  assert.equal(wanted.devices.get(1)?.get("192.168.99.101#1")?.keepalive, 0);
  assert.equal(wanted.isWaiting, false);
});

test("a route moves to the new keys after their handshake, and never before", () => {
  const other = node({ generations: [1, 2] });
  const [old, next] = ["192.168.99.101#1", "192.168.99.101#2"];
  const routes = { "192.168.99.101": 1 };
  const before = wantedKeys(view(2, other), state({ 1: [old], 2: [] }, routes), NOW);
  assert.deepEqual([...before.routes.values()], [1]);
  assert.equal(before.sendsWith, 1);
  const after = wantedKeys(view(2, other), state({ 1: [old], 2: [next] }, routes), NOW);
  assert.deepEqual([...after.routes.values()], [2]);
  assert.equal(after.sendsWith, 2);
  assert.deepEqual([...after.devices.keys()], [1, 2], "the other node may still use the old key");
});

test("an old key stays until no reachable node sends with it", () => {
  const kept = (other: KeyedNode) => {
    const keys = ["192.168.99.101#1", "192.168.99.101#2"];
    const present = state({ 1: keys, 2: keys }, { "192.168.99.101": 2 });
    return [...wantedKeys(view(2, other), present, NOW).devices.keys()];
  };
  assert.deepEqual(kept(node({ generations: [1, 2], sendsWith: 1 })), [1, 2]);
  assert.deepEqual(kept(node({ generations: [1, 2], sendsWith: 1, isDown: true })), [2]);
  assert.deepEqual(kept(node({ generations: [1, 2], sendsWith: 2 })), [2]);
});

test("a node whose daemon is stopped keeps its traffic during a change of keys", () => {
  const other = node({ generations: [1] });
  const wanted = wantedKeys(
    view(2, other),
    state({ 1: ["192.168.99.101#1"], 2: [] }, { "192.168.99.101": 1 }),
    { ...NOW, isLate: true },
  );
  assert.deepEqual([...wanted.routes.values()], [1]);
  assert.deepEqual([...wanted.devices.keys()], [1, 2]);
});

test("nodes without traffic do not hold back the change for long", () => {
  const other = node({ generations: [1, 2] });
  const idle = state({ 1: ["192.168.99.101#1"], 2: [] }, { "192.168.99.101": 1 }, NOW.nowS - 900);
  assert.equal(wantedKeys(view(2, other), idle, NOW).sendsWith, 1);
  assert.equal(wantedKeys(view(2, other), idle, { ...NOW, isLate: true }).sendsWith, 2);
});

test("a host that joined again replaces its old node", () => {
  const old = node({ nodeID: "old", keys: new Map([[1, "old"]]), isDown: true });
  const next = node({ nodeID: "new", keys: new Map([[1, "new"]]) });
  for (const others of [
    [old, next],
    [next, old],
  ]) {
    const wanted = wantedKeys(view(1, ...others), state({ 1: [] }), NOW);
    assert.deepEqual([...(wanted.devices.get(1)?.keys() ?? [])], ["new"]);
  }
  const own = node({ address: "192.168.99.100", isDown: true });
  assert.deepEqual([...wantedKeys(view(1, own), state({ 1: [] }), NOW).routes], []);
});
