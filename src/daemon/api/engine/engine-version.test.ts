import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { EngineVersionCache } from "./engine-version.ts";

const LATER_MS = 60_000;

test("the Engine's version is read once, and again after an upgrade", async () => {
  const clock = new FakeClock();
  const asked: string[] = [];
  const engine = { server: "Docker/20.10.24 (linux)", apiVersion: "1.41" };
  const cache = new EngineVersionCache(
    {
      askIfRunning: async (_method, path) => {
        asked.push(path);
        const version = { ApiVersion: engine.apiVersion, MinAPIVersion: "1.12" };
        const body = Buffer.from(path === "/version" ? JSON.stringify(version) : "OK");
        return { status: 200, headers: { server: engine.server }, body };
      },
    },
    clock,
  );
  const later = async () => {
    clock.advance(LATER_MS);
    await cache.current();
    await turn();
    return (await cache.current())?.apiVersion;
  };

  assert.equal((await cache.current())?.apiVersion, "1.41");
  assert.equal(await later(), "1.41");
  assert.deepEqual(asked, ["/_ping", "/version", "/_ping"]);

  Object.assign(engine, { server: "Docker/28.0.1 (linux)", apiVersion: "1.48" });
  assert.equal(await later(), "1.48");
});

test("the version is read again when a starting Engine has none", async () => {
  const clock = new FakeClock();
  const answers = [{ message: "starting" }, { ApiVersion: "1.48", MinAPIVersion: "1.24" }];
  const cache = new EngineVersionCache(
    {
      askIfRunning: async (_method, path) => {
        const body = Buffer.from(path === "/version" ? JSON.stringify(answers.shift()) : "OK");
        return { status: 200, headers: { server: "Docker/28.0.1 (linux)" }, body };
      },
    },
    clock,
  );
  assert.equal(await cache.current(), undefined);
  clock.advance(LATER_MS);
  assert.equal((await cache.current())?.apiVersion, "1.48");
});

test("a slow Engine's version is used later, and no request waits for it", async () => {
  const clock = new FakeClock();
  const answer = Promise.withResolvers<void>();
  const cache = new EngineVersionCache(
    {
      askIfRunning: async () => {
        await answer.promise;
        const body = Buffer.from(JSON.stringify({ ApiVersion: "1.48", MinAPIVersion: "1.24" }));
        return { status: 200, headers: {}, body };
      },
    },
    clock,
  );
  const first = cache.current();
  clock.advance(500);
  assert.equal(await first, undefined);
  assert.equal(await cache.current(), undefined, "nobody waits twice");
  assert.equal(cache.advertised, undefined, "a guess may be one that it does not speak");
  clock.advance(5_000);
  answer.resolve();
  await turn();
  assert.equal((await cache.current())?.apiVersion, "1.48");
});

test("without an answer of the Engine, clients get a version that all of them support", async () => {
  const cache = new EngineVersionCache(
    { askIfRunning: () => Promise.reject(new Error("ECONNREFUSED")) },
    new FakeClock(),
  );
  assert.equal(await cache.current(), undefined, "and none is refused");
  assert.equal(cache.advertised, "1.44");
});
