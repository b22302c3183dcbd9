import assert from "node:assert/strict";
import { test } from "node:test";
import { describeEncryption } from "./encryption-table.ts";

const NOW = Date.parse("2026-01-01T00:01:00Z");

test("one line for each other node", () => {
  const bytes = { ReceivedBytes: 10, SentBytes: 20 };
  const lines = describeEncryption(
    {
      Generation: 3,
      Problem: "",
      Peers: [
        {
          ID: "b",
          Hostname: "n2",
          Addr: "10.0.0.2",
          State: "encrypted",
          Generation: 3,
          HandshakeAt: "2026-01-01T00:00:18Z",
          ...bytes,
        },
        { ID: "c", Hostname: "n3", Addr: "10.0.0.3", State: "no key", ...bytes },
      ],
    },
    NOW,
  );
  assert.deepEqual(lines, [
    "NODE   HOSTNAME   ADDRESS    STATE       KEYS   HANDSHAKE",
    "b      n2         10.0.0.2   encrypted   3      42 s ago",
    "c      n3         10.0.0.3   no key      -      -",
  ]);
});

test("a node that cannot encrypt shows the reason", () => {
  const answer = { Generation: 1, Problem: "has no WireGuard in its kernel", Peers: [] };
  assert.deepEqual(describeEncryption(answer, NOW), [
    "this node has no WireGuard in its kernel: it takes part in no encrypted network",
  ]);
  assert.deepEqual(describeEncryption({ ...answer, Generation: 0 }, NOW), [
    "the cluster has no encrypted network",
  ]);
});

test("a manager names the networks, and the steps only if the user wants or needs encryption", () => {
  const setting = { IsOn: false, Encrypted: [], Unencrypted: ["ingress"], Steps: "do this" };
  const shown = (changes = {}) =>
    describeEncryption(
      { Generation: 0, Problem: "", Peers: [], Setting: { ...setting, ...changes } },
      NOW,
    ).join("\n");
  assert.match(shown(), /new networks: off\n.*none\nUnencrypted networks: +ingress$/);
  assert.match(shown({ IsOn: true }), /To encrypt those .*, do this\.$/);
  assert.match(shown({ Warning: "public" }), /To encrypt those .*, do this\.$/);
});
