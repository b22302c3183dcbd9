import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { ConflictError } from "../../../base/errors.ts";
import { silentLogger as log } from "../../../base/logger.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { keyOf } from "../../../shared/protocol/image-keys.ts";
import { FakeImages } from "../../engine/testing/fake-images.ts";
import { ReleaseImages, UNRELEASED_MS_MAX } from "./release-images.ts";

const [FIRST, SECOND] = ["weft.invalid/shop/web:1", "weft.invalid/shop/web:2"];
const pulled = (digit: string) => `lan:5000/app@sha256:${digit.repeat(64)}`;

function node(t: TestContext, ...names: readonly string[]) {
  const directory = mkdtempSync(join(tmpdir(), "weft-images-"));
  const [store, clock, path] = [new FakeImages(), new FakeClock(), join(directory, "names.json")];
  for (const id of names) store.tags.set(id, { id, content: id, architecture: "amd64" });
  let images = new ReleaseImages({ store, path, clock, log });
  t.after(() => {
    images.stop();
    rmSync(directory, { recursive: true });
  });
  return {
    store,
    path,
    names: () => [...store.tags.keys()],
    follow: async (ofReleases: readonly string[], needed = ofReleases) => {
      images.follow({ ofReleases: ofReleases.map(keyOf), needed: needed.map(keyOf) });
      await images.idle();
    },
    pull: async (image: string) => {
      images.notePull(image);
      await images.idle();
    },
    pass: async (ms: number) => {
      clock.advance(ms);
      await setImmediate();
      await images.idle();
    },
    restart: () => {
      images.stop();
      images = new ReleaseImages({ store, path, clock, log });
      return images;
    },
  };
}

test("a build goes with its last release, unless a service still runs it", async (t) => {
  const { follow, names } = node(t, FIRST, SECOND, "app:latest");
  await follow([FIRST, SECOND]);
  await follow([SECOND], [FIRST, SECOND]);
  assert.deepEqual(names(), [FIRST, SECOND, "app:latest"]);
  await follow([SECOND]);
  assert.deepEqual(names(), [SECOND, "app:latest"]);
});

test("a build without a release stays while its deploy may run", async (t) => {
  const { follow, pass, names } = node(t, FIRST);
  await follow([]);
  await pass(UNRELEASED_MS_MAX - 1);
  assert.deepEqual(names(), [FIRST]);
  await pass(1);
  assert.deepEqual(names(), []);
});

test("a node removes only what it has pulled for a release, also after a restart", async (t) => {
  const [own, users, ofService] = [pulled("1"), pulled("2"), pulled("3")];
  const { follow, pull, restart, names } = node(t, own, users, ofService);
  await follow([own, users], [own, users, ofService]);
  await pull(own.replace("@", ":v1@"));
  await pull(ofService);
  restart();
  await follow([]);
  assert.deepEqual(names(), [users, ofService]);
});

test("an image that a deploy has pulled before its commit goes with that release", async (t) => {
  const { follow, pull, names } = node(t, pulled("1"));
  await follow([]);
  await pull(pulled("1"));
  await follow([]);
  await follow([pulled("1")]);
  assert.deepEqual(names(), [pulled("1")]);
  await follow([]);
  assert.deepEqual(names(), []);
});

test("an image goes when its last container has gone", async (t) => {
  const { store, follow, pass, names } = node(t, FIRST);
  await follow([FIRST]);
  const inUse = t.mock.method(store, "remove", () => Promise.reject(new ConflictError("in use")));
  await follow([]);
  inUse.mock.restore();
  await pass(30_000);
  assert.deepEqual(names(), []);
});

test("nothing goes under a leader without the lists, or after a damaged file", async (t) => {
  const { follow, restart, path, names } = node(t, FIRST);
  await follow([FIRST]);
  const images = restart();
  images.follow(undefined);
  await images.idle();
  writeFileSync(path, "{");
  restart();
  await follow([]);
  assert.deepEqual(names(), [FIRST]);
});
