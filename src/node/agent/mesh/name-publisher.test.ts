import assert from "node:assert/strict";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import * as fc from "fast-check";
import { silentLogger } from "../../../base/logger.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import {
  decodeNameSetChange,
  type NameGroup,
  type NameSetChange,
} from "../../keeper/dns/name-sets.ts";
import { NameStore } from "../../keeper/dns/name-store.ts";
import { FakeKeeper } from "../testing/fakes.ts";
import type { NameSet } from "./answered-names.ts";
import { NamePublisher } from "./name-publisher.ts";

/** A keeper with a real store of names, which records each call. */
class NamesKeeper extends FakeKeeper {
  store: NameStore;
  readonly #directory: string;

  constructor(directory: string) {
    super();
    this.#directory = directory;
    this.store = this.#open();
  }

  /** Its names are on disk, and a new process starts with them. */
  async restart(): Promise<void> {
    await this.store.flush();
    this.store = this.#open();
    await this.store.load();
  }

  override async changeNames(change: NameSetChange): Promise<void> {
    await super.changeNames(change);
    this.store.change(change);
  }

  override async keepNames(sets: readonly string[]): Promise<void> {
    await super.keepNames(sets);
    this.store.keep(sets);
  }

  addressesOf(set: string, name: string): readonly string[] | undefined {
    return this.store.get(set)?.find(name)?.addresses;
  }

  #open(): NameStore {
    return new NameStore({ clock: new FakeClock(), log: silentLogger }, this.#directory);
  }
}

async function withKeeper(work: (keeper: NamesKeeper) => Promise<void>): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), "weft-names-"));
  try {
    const keeper = new NamesKeeper(directory);
    await keeper.store.load();
    await work(keeper);
  } finally {
    await rm(directory, { recursive: true });
  }
}

const groupOf = (id: string, address: string): NameGroup => ({
  id,
  entries: [{ names: [id], addresses: [address] }],
});
const setOf = (set: string, groups: readonly NameGroup[], suffix = "lan"): NameSet => ({
  set,
  suffix,
  subnets: [],
  groups,
});

test("sends a set completely once, then its changes, then nothing", async () => {
  await withKeeper(async (keeper) => {
    const publisher = new NamePublisher(keeper, silentLogger);
    const web = groupOf("web", "10.0.1.2");
    await publisher.publish([setOf("a", [web, groupOf("db", "10.0.1.3")])]);
    await publisher.publish([setOf("a", [groupOf("web", "10.0.1.2"), groupOf("db", "10.0.1.4")])]);
    await publisher.publish([setOf("a", [web, groupOf("db", "10.0.1.4")])]);
    await publisher.publish([setOf("a", [groupOf("db", "10.0.1.4")])]);
    const sent = keeper.names.map(({ base, put, remove }) => [
      base === undefined ? "whole" : "change",
      put.map(({ id }) => id),
      remove,
    ]);
    assert.deepEqual(sent, [
      ["whole", ["web", "db"], []],
      ["change", ["db"], []],
      ["change", [], ["web"]],
    ]);
    assert.deepEqual(keeper.addressesOf("a", "db"), ["10.0.1.4"]);
    assert.equal(keeper.addressesOf("a", "web"), undefined);
    await publisher.publish([setOf("a", [groupOf("db", "10.0.1.4")], "other")]);
    assert.equal(keeper.names.at(-1)?.base, undefined, "another frame is another set");
  });
});

test("a restarted keeper gets all names again", async () => {
  await withKeeper(async (keeper) => {
    const publisher = new NamePublisher(keeper, silentLogger);
    await publisher.publish([setOf("a", [groupOf("web", "10.0.1.2")]), setOf("b", [])]);
    await keeper.restart();
    assert.deepEqual(keeper.addressesOf("a", "web"), ["10.0.1.2"]);
    const changed = setOf("a", [groupOf("web", "10.0.1.2"), groupOf("db", "10.0.1.3")]);
    await publisher.publish([changed]);
    assert.deepEqual(keeper.addressesOf("a", "db"), ["10.0.1.3"]);
    assert.deepEqual(keeper.nameSets, ["a"]);
    await keeper.restart();
    assert.equal(
      keeper.store.get("b"),
      undefined,
      "a set that is kept no more is forgotten on disk too",
    );
  });
});

test("a large set comes in parts, and is answered as before until the last", async () => {
  await withKeeper(async (keeper) => {
    const many = Array.from({ length: 5_000 }, (_, at) => groupOf(`s${at}`, "10.0.1.2"));
    await new NamePublisher(keeper, silentLogger).publish([
      setOf("a", [groupOf("web", "10.0.1.2")]),
    ]);
    const seen: boolean[] = [];
    const change = keeper.store.change.bind(keeper.store);
    keeper.store.change = (part) => {
      seen.push(keeper.addressesOf("a", "web") !== undefined);
      change(part);
    };
    await new NamePublisher(keeper, silentLogger).publish([setOf("a", many)]);
    assert.ok(seen.length >= 3 && seen.every((known) => known));
    assert.equal(keeper.addressesOf("a", "web"), undefined);
    assert.deepEqual(keeper.addressesOf("a", "s4999"), ["10.0.1.2"]);
  });
});

test("names that the keeper refuses cost no other names, in their network or in the next", async () => {
  await withKeeper(async (keeper) => {
    const change = keeper.changeNames.bind(keeper);
    keeper.changeNames = (next) => change(decodeNameSetChange({ ...next }));
    const good = ["a", "b", "c"].map((id) => groupOf(id, "10.0.1.2"));
    const bad = ["x", "y"].map((id) => groupOf(id, "no address"));
    const [x, y] = bad as [NameGroup, NameGroup];
    const publisher = new NamePublisher(keeper, silentLogger);
    await publisher.publish([setOf("one", [x, ...good, y]), setOf("two", good)]);
    for (const set of ["one", "two"]) {
      for (const name of ["a", "b", "c"]) {
        assert.deepEqual(keeper.addressesOf(set, name), ["10.0.1.2"], `${name} in ${set}`);
      }
    }
    const messages = keeper.names.length;
    await publisher.publish([setOf("one", [x, ...good, y]), setOf("two", good)]);
    assert.equal(keeper.names.length, messages, "refused names are not sent again and again");

    const wrong = { ...setOf("three", good), subnets: ["no subnet"] };
    await assert.rejects(publisher.publish([wrong, setOf("four", good)]), /is not a subnet/);
    assert.deepEqual(keeper.addressesOf("four", "a"), ["10.0.1.2"]);
  });
});

const anyGroups = fc.uniqueArray(
  fc
    .tuple(fc.constantFrom("a", "b", "c", "d"), fc.ipV4())
    .map(([id, address]) => groupOf(id, address)),
  { selector: ({ id }) => id },
);
const steps = fc.array(fc.tuple(anyGroups, fc.boolean()), { maxLength: 8 });

test("the keeper has the latest names in the end, whatever was sent before and whichever side restarted", async () => {
  await withKeeper(async (keeper) => {
    await fc.assert(
      fc.property(steps, async (rounds) => {
        const publisher = new NamePublisher(keeper, silentLogger);
        for (const [groups, restarts] of rounds) {
          if (restarts) await keeper.restart();
          await publisher.publish([setOf("a", groups)]);
          const has = keeper.store.get("a")?.groups ?? [];
          const byID = (list: readonly NameGroup[]) =>
            list.toSorted((x, y) => x.id.localeCompare(y.id));
          assert.deepEqual(byID(has), byID(groups));
        }
      }),
      { numRuns: 40 },
    );
  });
});
