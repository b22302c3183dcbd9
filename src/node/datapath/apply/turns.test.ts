import assert from "node:assert/strict";
import { describe, it } from "node:test";
import * as fc from "fast-check";
import { Turns } from "./turns.ts";

describe("turns", () => {
  it("run one at a time, also after a failure", async () => {
    const turns = new Turns();
    const order: string[] = [];
    const take = (name: string) =>
      turns.take(async () => {
        order.push(`${name} begins`);
        await Promise.resolve();
        order.push(`${name} ends`);
        if (name === "b") throw new Error("b fails");
      });
    const [a, b, c] = await Promise.allSettled(["a", "b", "c"].map(take));
    assert.deepEqual([a?.status, b?.status, c?.status], ["fulfilled", "rejected", "fulfilled"]);
    assert.deepEqual(
      order,
      ["a", "b", "c"].flatMap((name) => [`${name} begins`, `${name} ends`]),
    );
  });

  it("let a change run during a read, which is then repeated", async () => {
    const turns = new Turns();
    let value = "old";
    const looking = Promise.withResolvers<void>();
    const mayEnd = Promise.withResolvers<void>();
    let looks = 0;
    const used = turns.readThen(
      async () => {
        const readings = value;
        looks++;
        looking.resolve();
        if (looks === 1) await mayEnd.promise;
        return readings;
      },
      async (readings) => readings,
    );
    await looking.promise;
    await turns.take(async () => {
      turns.noteChange();
      value = "new";
    });
    mayEnd.resolve();
    assert.equal(await used, "new");
    assert.equal(looks, 2);
  });

  it("keep a read valid if they change nothing", async () => {
    const turns = new Turns();
    let looks = 0;
    const used = turns.readThen(
      async () => ++looks,
      async (readings) => readings,
    );
    await turns.take(async () => {});
    assert.equal(await used, 1);
  });

  it("let a read finish during constant changes", async () => {
    const turns = new Turns();
    let looks = 0;
    let changes = 0;
    const change = () =>
      turns.take(async () => {
        turns.noteChange();
        changes++;
      });
    const used = await turns.readThen(
      async () => {
        looks++;
        void change();
        return changes;
      },
      async (readings) => ({ readings, now: changes }),
    );
    assert.equal(looks, 3);
    assert.equal(used.readings, used.now);
  });

  it("continue after a failed judgement, which fails for its caller", async () => {
    const turns = new Turns();
    const failing = turns.readThen(
      async () => 1,
      async () => Promise.reject(new Error("no")),
    );
    await assert.rejects(failing, /no/);
    assert.equal(await turns.take(async () => "on"), "on");
  });

  it("always judge the present state", async () => {
    await fc.assert(
      fc.property(fc.scheduler(), fc.integer({ min: 1, max: 6 }), async (s, changes) => {
        const turns = new Turns();
        let value = 0;
        const pause = s.scheduleFunction(async () => {});
        const all: Promise<unknown>[] = [];
        for (let change = 0; change < changes; change++) {
          const begin = pause();
          all.push(
            begin.then(() =>
              turns.take(async () => {
                turns.noteChange();
                await pause();
                value++;
              }),
            ),
          );
        }
        const read = async () => {
          const readings = value;
          await pause();
          return readings;
        };
        for (let audit = 0; audit < 2; audit++) {
          all.push(turns.readThen(read, async (readings) => assert.equal(readings, value)));
        }
        await s.waitFor(Promise.all(all));
      }),
    );
  });
});
