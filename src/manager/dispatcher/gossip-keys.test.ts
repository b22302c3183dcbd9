import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate } from "node:timers/promises";
import * as fc from "fast-check";
import { silentLogger } from "../../base/logger.ts";
import { randomBelow } from "../../base/random.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import { seededRandom } from "../../base/testing/seeded-random.ts";
import { DecryptionError, Keyring } from "../../node/gossip/keyring.ts";
import { GossipKeys } from "./gossip-keys.ts";
import { KeySpread } from "./key-spread.ts";

const HOUR_MS = 3_600_000;
const NO_KEY = Buffer.alloc(16);

function manager(kept = new Map<string, string>(), isPathBroken = () => false) {
  const clock = new FakeClock();
  const sent: string[][] = [];
  const secrets = {
    get: (name: string) => kept.get(name),
    set: async (name: string, value: string) => void kept.set(name, value),
  };
  let confirm = () => {};
  const onKeys = (keys: readonly Uint8Array[]) => {
    sent.push(keys.map((key) => Buffer.from(key).toString("hex")));
    return new Promise<void>((resolve) => {
      confirm = resolve;
    });
  };
  const keys = new GossipKeys({ secrets, clock, log: silentLogger, onKeys, isPathBroken });
  const pass = async (ms: number) => {
    clock.advance(ms);
    await setImmediate();
  };
  const confirmed = async () => {
    confirm();
    await setImmediate();
  };
  return { keys, sent, pass, kept, confirmed };
}

test("a new key opens everywhere for a minute before it seals, and the ring holds three", async () => {
  const { keys, sent, pass } = manager();
  await keys.start();
  for (let rotation = 0; rotation < 3; rotation++) {
    await pass(12 * HOUR_MS);
    await pass(60_000);
  }
  await keys.stop();
  const [first = "", second = "", third = "", fourth = ""] = [0, 2, 4, 6].map(
    (at) => sent[at]?.[0],
  );
  assert.equal(new Set([first, second, third, fourth]).size, 4);
  assert.equal(Buffer.from(first, "hex").length, 16);
  assert.deepEqual(sent, [
    [first],
    [first, second],
    [second, first],
    [second, third, first],
    [third, second, first],
    [third, fourth, second],
    [fourth, third, second],
  ]);
});

test("a broken path delays a scheduled rotation until its repair, but no requested one", async () => {
  let isBroken = true;
  const { keys, sent, pass } = manager(new Map(), () => isBroken);
  await keys.start();
  await keys.rotate();
  await pass(60_000);
  await pass(100 * HOUR_MS);
  assert.equal(sent.length, 3);
  isBroken = false;
  await pass(10_000);
  assert.equal(sent.length, 4);
  await keys.stop();
});

test("a manager that starts again goes on with the keys, also in the middle of a change", async () => {
  const before = manager();
  await before.keys.start();
  await before.pass(12 * HOUR_MS);
  await before.keys.stop();
  const after = manager(before.kept);
  await after.keys.start();
  assert.deepEqual(after.sent, [before.sent.at(-1)]);
  await after.pass(12 * HOUR_MS + 60_000);
  assert.deepEqual(after.sent.at(-1), before.sent.at(-1)?.toReversed());
  await after.keys.stop();
});

test("a change that cannot be written is not sent, and is tried again", async () => {
  const { keys, sent, pass, kept } = manager();
  await keys.start();
  const set = kept.set.bind(kept);
  kept.set = () => {
    throw new Error("disk full");
  };
  await pass(12 * HOUR_MS);
  assert.equal(sent.length, 1);
  kept.set = set;
  await pass(10_000);
  assert.equal(sent.length, 2);
  await keys.stop();
});

test("a key can be changed at any time, but not while the last change spreads", async () => {
  const { keys, sent, pass } = manager();
  await keys.start();
  await pass(HOUR_MS);
  await keys.rotate();
  assert.equal(sent.length, 2);
  await assert.rejects(keys.rotate(), /spreads already/);
  await pass(60_000);
  assert.deepEqual(sent.at(-1), sent[1]?.toReversed());
  await pass(12 * HOUR_MS - 1);
  assert.equal(sent.length, 3);
  await pass(1);
  assert.equal(sent.length, 4, "the next by itself comes twelve hours later");
  await keys.stop();
});

test("a removed node knows none of the keys once all others have confirmed each step", async () => {
  const { keys, sent, confirmed, pass } = manager();
  await keys.start();
  await keys.rotate();
  const known = new Set(sent.flat());
  const [old = "", spreading = ""] = sent.at(-1) ?? [];
  keys.shutOut();
  await pass(0);
  const fresh = sent.at(-1)?.[1] ?? "";
  assert.ok(!known.has(fresh));
  assert.deepEqual(sent.at(-1), [old, fresh, spreading], "all go on hearing each other");
  await confirmed();
  assert.deepEqual(sent.at(-1), [fresh, old, spreading]);
  await confirmed();
  assert.deepEqual(sent.at(-1), [fresh]);
  const count = sent.length;
  await pass(12 * HOUR_MS - 1);
  assert.equal(sent.length, count, "the rotation begins anew");
  await pass(1);
  assert.equal(sent.length, count + 1);
  await keys.stop();
});

test("nodes that do not confirm are waited for briefly; one that leaves meanwhile is excluded by another round", async () => {
  const { keys, sent, pass } = manager();
  await keys.start();
  keys.shutOut();
  await pass(0);
  const [, first = ""] = sent.at(-1) ?? [];
  for (let gone = 0; gone < 5; gone++) keys.shutOut();
  for (let step = 0; step < 8; step++) await pass(5_000);
  await keys.stop();
  assert.deepEqual(
    sent.at(4),
    [first, sent.at(4)?.[1]],
    "the next round begins with what is in use",
  );
  assert.equal(sent.length, 7, "one at the start, three in each round");
  assert.equal(sent.at(-1)?.length, 1);
  assert.ok(!sent.at(-1)?.includes(first));
});

test("a manager that starts again, or cannot write, goes on shutting out", async () => {
  const before = manager();
  await before.keys.start();
  before.keys.shutOut();
  await before.pass(0);
  await before.keys.stop();
  const after = manager(before.kept);
  const set = after.kept.set.bind(after.kept);
  after.kept.set = () => {
    throw new Error("disk full");
  };
  await after.keys.start();
  await after.pass(0);
  after.kept.set = set;
  for (let step = 0; step < 10; step++) await after.pass(10_000);
  assert.equal(after.sent.at(-1)?.length, 1);
  const all = before.sent.flat();
  assert.ok(!all.slice(0, 1).includes(after.sent.at(-1)?.[0] ?? ""));
  await after.keys.stop();
});

test("a node that leaves during the exclusion of another is excluded too, also over a restart of the manager", async () => {
  const before = manager();
  await before.keys.start();
  before.keys.shutOut();
  await before.pass(0);
  before.keys.shutOut();
  await before.keys.stop();
  const after = manager(before.kept);
  await after.keys.start();
  await after.pass(4_000);
  assert.equal(after.sent.length, 1, "the nodes come back first");
  for (let step = 0; step < 10; step++) await after.pass(5_000);
  await after.keys.stop();
  const known = new Set(before.sent.flat());
  assert.deepEqual(
    after.sent.at(-1)?.map((key) => known.has(key)),
    [false],
  );
});

test("a manual key change does not delay the exclusion of removed nodes", async () => {
  const { keys, sent, pass, kept } = manager();
  await keys.start();
  const [old = ""] = sent[0] ?? [];
  const set = kept.set.bind(kept);
  kept.set = () => {
    throw new Error("disk full");
  };
  keys.shutOut();
  await pass(0);
  kept.set = set;
  await keys.rotate();
  for (let step = 0; step < 4; step++) await pass(5_000);
  await keys.stop();
  assert.equal(sent.at(-1)?.length, 1);
  assert.ok(!sent.at(-1)?.includes(old));
});

/** A node of the cluster. It installs keys some time after it gets them, and confirms them later. */
class Member {
  ring: Keyring | undefined;
  readonly #clock: FakeClock;
  readonly #delay: () => number;
  readonly nodeID: string;
  keysInstalled = 0;
  constructor(nodeID: string, clock: FakeClock, delay: () => number) {
    this.nodeID = nodeID;
    this.#clock = clock;
    this.#delay = delay;
  }
  /** Frames of one session arrive in order. */
  readonly #inbox: (() => void)[] = [];
  onInstalled: (generation: number) => void = () => {};
  setGossipKeys([first = NO_KEY, ...others]: readonly Uint8Array[], generation: number): void {
    this.#inbox.push(() => {
      if (this.ring === undefined) this.ring = new Keyring(first, others);
      else this.ring.replace(first, others);
      this.#clock.timer("confirm", this.#delay(), () => this.onInstalled(generation));
    });
    this.#clock.timer("deliver", this.#delay(), () => this.#inbox.shift()?.());
  }
}

test("in any order of removals, members that confirm in time always understand each other, and removed ones understand nothing in the end", async () => {
  const steps = fc.array(fc.record({ gone: fc.nat(3), afterMs: fc.nat(3_000) }), { maxLength: 4 });
  await fc.assert(
    fc.property(steps, fc.integer({ min: 1 }), async (departures, seed) => {
      const clock = new FakeClock();
      const random = seededRandom(seed);
      const spread = new KeySpread();
      const members = new Map<string, Member>();
      for (let index = 0; index < 4; index++) {
        const member = new Member(`n${index}`, clock, () => randomBelow(random, 900));
        member.onInstalled = (generation) => spread.onInstalled(member, generation);
        members.set(member.nodeID, member);
      }
      const kept = new Map<string, string>();
      const keys = new GossipKeys({
        clock,
        log: silentLogger,
        secrets: {
          get: (name) => kept.get(name),
          set: async (n, value) => void kept.set(n, value),
        },
        onKeys: (sent) => spread.send(sent, members),
        isPathBroken: () => false,
      });
      const pass = async (ms: number) => {
        for (let at = 0; at < ms; at += 150) {
          clock.advance(150);
          await setImmediate();
          for (const one of members.values()) for (const two of members.values()) hears(one, two);
        }
      };
      await keys.start();
      await pass(2_000);
      const strangers: Member[] = [];
      for (const { gone, afterMs } of departures) {
        const member = members.get(`n${gone}`);
        if (member !== undefined && members.size > 2) {
          members.delete(member.nodeID);
          strangers.push(member);
          spread.check();
          keys.shutOut();
        }
        await pass(afterMs);
      }
      await pass(15_000);
      await keys.stop();
      for (const stranger of strangers) {
        for (const member of members.values()) {
          assert.throws(() => hears(member, stranger), DecryptionError);
          assert.throws(() => hears(stranger, member), DecryptionError);
        }
      }
    }),
    { numRuns: 15 },
  );
});

function hears(listener: Member, speaker: Member): void {
  if (speaker.ring === undefined || listener.ring === undefined) return;
  listener.ring.decrypt(speaker.ring.encrypt(Buffer.from("text")));
}
