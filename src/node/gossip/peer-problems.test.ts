import assert from "node:assert/strict";
import { test } from "node:test";
import { PeerProblems } from "./peer-problems.ts";

const always = () => true;

test("three answers over TCP without a packet between them mean a closed UDP port", () => {
  const peerProblems = new PeerProblems();
  peerProblems.noteStreamAnswer("10.0.0.2");
  peerProblems.noteStreamAnswer("10.0.0.2");
  peerProblems.notePacket("10.0.0.2");
  peerProblems.noteStreamAnswer("10.0.0.2");
  peerProblems.noteStreamAnswer("10.0.0.2");
  assert.deepEqual(peerProblems.list(0, always), []);
  peerProblems.noteStreamAnswer("10.0.0.2");
  assert.deepEqual(peerProblems.list(0, always), [{ kind: "udp", host: "10.0.0.2" }]);
  assert.deepEqual(
    peerProblems.list(0, () => false),
    [],
    "one that is dead has no open port at all",
  );
  peerProblems.notePacket("10.0.0.2");
  assert.deepEqual(peerProblems.list(0, always), []);
});

test("failed exchanges with a living member mean a closed TCP port", () => {
  const peerProblems = new PeerProblems();
  peerProblems.noteExchange("10.0.0.2", false);
  assert.deepEqual(peerProblems.list(0, always), []);
  peerProblems.noteExchange("10.0.0.2", false);
  assert.deepEqual(peerProblems.list(0, always), [{ kind: "tcp", host: "10.0.0.2" }]);
  peerProblems.noteExchange("10.0.0.2", true);
  assert.deepEqual(peerProblems.list(0, always), []);
  for (const _ of [1, 2]) peerProblems.noteExchange("10.0.0.2", false);
  peerProblems.forget("10.0.0.2");
  assert.deepEqual(peerProblems.list(0, always), []);
  for (const _ of [1, 2]) peerProblems.noteExchange("10.0.0.2", false);
  peerProblems.noteStreamAnswer("10.0.0.2");
  assert.deepEqual(peerProblems.list(0, always), [], "a connection has passed");
});

test("packets that no key decrypts mean a different key, for as long as they arrive", () => {
  const peerProblems = new PeerProblems();
  for (let at = 0; at < 5; at++) peerProblems.noteUnsealed("10.0.0.2", at * 100_000);
  const found = [{ kind: "key", host: "10.0.0.2", packets: 5 }];
  assert.deepEqual(
    peerProblems.list(400_000, always),
    found,
    "a member is contacted only now and then",
  );
  assert.deepEqual(
    peerProblems.list(400_000, () => false),
    found,
    "its packets are dropped, so it is declared dead",
  );
  assert.deepEqual(peerProblems.list(701_000, always), []);
  peerProblems.noteUnsealed("10.0.0.2", 702_000);
  assert.deepEqual(peerProblems.list(702_000, always), [], "counting starts again");
  for (let at = 0; at < 5; at++) peerProblems.noteUnsealed("10.0.0.2", 703_000);
  peerProblems.notePacket("10.0.0.2");
  assert.deepEqual(peerProblems.list(703_000, always), [], "it has the key again");
});

test("a name conflict is reported after ten seconds; a member that moved is none", () => {
  const peerProblems = new PeerProblems();
  peerProblems.noteConflict("n2", "10.0.0.9", 0);
  peerProblems.noteConflict("n2", "10.0.0.9", 2_000);
  assert.deepEqual(peerProblems.list(2_000, always), []);
  peerProblems.noteConflict("n2", "10.0.0.9", 12_000);
  const found = [{ kind: "name", host: "10.0.0.9", node: "n2" }];
  assert.deepEqual(peerProblems.list(12_000, always), found);
  assert.deepEqual(peerProblems.list(73_000, always), []);
});

test("memory is limited, however many unknown hosts send packets", () => {
  const peerProblems = new PeerProblems();
  for (let host = 0; host < 5_000; host++) {
    for (let count = 0; count < 5; count++) peerProblems.noteUnsealed(`h${host}`, 0);
  }
  assert.ok(peerProblems.list(0, always).length <= 1_024);
});
