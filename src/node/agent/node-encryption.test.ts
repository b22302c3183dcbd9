import assert from "node:assert/strict";
import { test } from "node:test";
import { silentLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { MissingWireGuardError } from "../../kernel/wireguard/wireguard-socket.ts";
import type { KeyedNode } from "../../shared/mesh/tunnel-peers.ts";
import type { TunnelKeys } from "../../shared/protocol/assignment.ts";
import type { AppliedKeys, OwnKeys } from "../datapath/encryption/encrypted-tunnels.ts";
import type { EncryptionView } from "../datapath/encryption/wanted-keys.ts";
import { FactTable } from "./facts.ts";
import { NodeEncryptor } from "./node-encryption.ts";

const node = (nodeID: string, address: string): KeyedNode => ({
  nodeID,
  address,
  keys: new Map(),
  sendsWith: 0,
  isDown: false,
});
const KEYS: TunnelKeys = {
  generation: 1,
  port: 4789,
  nodes: new Map([
    ["n1", node("n1", "192.168.99.100")],
    ["n2", node("n2", "192.168.99.101")],
  ]),
};
const OWN = { keys: [{ generation: 1, publicKey: "own" }], sendsWith: 1 };

function nodeWith(
  apply: (view: EncryptionView) => Promise<AppliedKeys>,
  left: () => Promise<OwnKeys> = async () => ({ keys: [], sendsWith: 0 }),
) {
  const clock = new FakeClock();
  const facts = new FactTable();
  const views: EncryptionView[] = [];
  let resets = 0;
  const encryptor = new NodeEncryptor({
    facts,
    clock,
    nodeID: "n1",
    log: silentLogger,
    tunnels: {
      left,
      apply: (view) => {
        views.push(view);
        return apply(view);
      },
      reset: async () => void (resets += 1),
      watch: () => {},
      peers: async () => [],
    },
  });
  const pass = async (ms: number) => {
    clock.advance(ms);
    await encryptor.idle();
  };
  return { facts, encryptor, views, pass, resets: () => resets };
}

test("a node reports its key, and looks again while handshakes are awaited", async () => {
  let isWaiting = true;
  const { facts, encryptor, views, pass } = nodeWith(async () => ({ ...OWN, isWaiting }));
  await encryptor.idle();
  assert.equal(views.length, 0, "no manager has asked for a key");
  facts.set("tunnelKeys", KEYS);
  await encryptor.idle();
  assert.deepEqual(facts.now.encryption, OWN);
  const others = [node("n2", "192.168.99.101")];
  assert.deepEqual(views, [{ generation: 1, port: 4789, address: "192.168.99.100", others }]);
  isWaiting = false;
  await pass(500);
  await pass(600_000);
  assert.equal(views.length, 2);
  await encryptor.stop();
});

test("a node without WireGuard says so, until its kernel has the module", async () => {
  let isMissing = true;
  const { facts, encryptor, pass } = nodeWith(async () => {
    if (isMissing) throw new MissingWireGuardError("");
    return { ...OWN, isWaiting: false };
  });
  facts.set("tunnelKeys", KEYS);
  await encryptor.idle();
  assert.equal(facts.now.encryption?.problem, "has no WireGuard in its kernel");
  isMissing = false;
  await pass(60_000);
  assert.deepEqual(facts.now.encryption, OWN);
  await encryptor.stop();
});

test("a node without WireGuard says so before the cluster has an encrypted network", async () => {
  let isMissing = true;
  const { facts, encryptor, views, pass } = nodeWith(
    () => Promise.reject(new Error("not asked for")),
    async () => {
      if (isMissing) throw new MissingWireGuardError("");
      return { keys: [], sendsWith: 0 };
    },
  );
  await encryptor.idle();
  assert.equal(facts.now.encryption?.problem, "has no WireGuard in its kernel");
  isMissing = false;
  await pass(60_000);
  assert.deepEqual(facts.now.encryption, { keys: [], sendsWith: 0 });
  assert.equal(views.length, 0);
  await encryptor.stop();
});

test("after a restart of the daemon, a node reports the keys that its kernel still has", async () => {
  const { facts, encryptor } = nodeWith(
    () => Promise.reject(new Error("not asked for")),
    async () => OWN,
  );
  const reported: unknown[] = [];
  facts.watch(["encryption"], () => reported.push(facts.now.encryption));
  await encryptor.idle();
  assert.deepEqual(reported, [OWN]);
  await encryptor.stop();
});

test("a node reports at once that it cannot read its keys, because its session waits for them", async () => {
  const { facts, encryptor } = nodeWith(
    () => Promise.reject(new Error("not asked for")),
    () => Promise.reject(new Error("no memory")),
  );
  await encryptor.idle();
  assert.equal(facts.now.encryption?.problem, "cannot encrypt: no memory");
  await encryptor.stop();
});

test("a failure is reported when it lasts", async () => {
  const { facts, encryptor, pass } = nodeWith(() => Promise.reject(new Error("no memory")));
  await encryptor.idle();
  facts.set("tunnelKeys", KEYS);
  await encryptor.idle();
  assert.equal(facts.now.encryption?.problem, undefined);
  for (let failures = 1; failures < 5; failures++) await pass(1_000);
  assert.equal(facts.now.encryption?.problem, "cannot encrypt: no memory");
  await encryptor.stop();
});

test("the keys are removed with the last encrypted network", async () => {
  const { facts, encryptor, resets } = nodeWith(async () => ({ ...OWN, isWaiting: false }));
  facts.set("tunnelKeys", KEYS);
  await encryptor.idle();
  facts.set("tunnelKeys", { ...KEYS, generation: 0, nodes: new Map() });
  await encryptor.idle();
  assert.equal(resets(), 1);
  assert.deepEqual(facts.now.encryption, { keys: [], sendsWith: 0 });
  await encryptor.stop();
});
