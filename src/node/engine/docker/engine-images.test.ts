import assert from "node:assert/strict";
import type { ServerResponse } from "node:http";
import { Readable } from "node:stream";
import { type TestContext, test } from "node:test";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { decodeImage } from "../../../shared/docker/engine-objects.ts";
import { identityOf } from "../../../shared/protocol/image-identity.ts";
import { layerKeysOf } from "../../../shared/protocol/layer-keys.ts";
import { FakeEngineSocket } from "../testing/fake-engine-socket.ts";
import { EngineImages } from "./engine-images.ts";
import { inspectImage } from "./inspect-image.ts";
import { RENEW_MS } from "./tracked-images.ts";

const BUILT = {
  Id: "sha256:built",
  Created: "2026-01-01T10:00:00.123456789Z",
  RootFS: { Layers: ["sha256:layer"] },
  Config: { Cmd: ["app"], Env: null, Labels: null, User: "" },
};
/** The same image in the other kind of store, from a newer Engine. */
const CONVERTED = {
  ...BUILT,
  Id: "sha256:other",
  Created: "2026-01-01T11:00:00.123456789+01:00",
  Config: { Cmd: ["app"] },
};

/** Loads an archive into an Engine that finds `loaded` in it. Resolves with the tags that were set. */
async function load(
  loaded: { readonly Id: string } & Record<string, unknown>,
  archive = Readable.from([Buffer.alloc(1024)]),
) {
  await using engine = await FakeEngineSocket.serve((request, response) => {
    const isLoad = request.url?.includes("/load") === true;
    const answer = isLoad ? { stream: `Loaded image ID: ${loaded.Id}\n` } : loaded;
    request.resume().on("end", () => response.end(JSON.stringify(answer)));
  });
  const signal = new AbortController().signal;
  await new EngineImages(engine.client, new FakeClock()).load(
    identityOf(decodeImage(BUILT)),
    archive,
    signal,
  );
  const tags = engine.asked.filter(({ call }) => call.endsWith("/tag"));
  return tags.map(({ call, query }) => `${call} ${query.get("repo")}:${query.get("tag")}`);
}

test("a loaded image is kept under its ID in the cluster, also if the store gives it another", async () => {
  assert.deepEqual(await load(CONVERTED), [
    "POST /images/sha256:other/tag weft.invalid/kept:built",
  ]);
});

test("an image with other layers or settings is refused", async () => {
  const checked = { Config: { Cmd: ["app"], Healthcheck: { Interval: 1 } } };
  for (const change of [
    checked,
    { RootFS: { Layers: ["sha256:x"] } },
    { Config: { Cmd: ["sh"] } },
  ]) {
    await assert.rejects(load({ ...CONVERTED, ...change }), /the archive has another image/);
  }
});

test("the error of an archive is not blamed on the Engine", async () => {
  const archive = Readable.from([Buffer.alloc(600)]);
  await assert.rejects(load(CONVERTED, archive), { message: "the archive is incomplete" });
});

test("a loaded image gets no mark if the user has a name for it", async () => {
  assert.deepEqual(await load({ ...CONVERTED, RepoTags: ["app:latest"] }), []);
  assert.deepEqual(await load({ ...CONVERTED, RepoDigests: ["lan/app@sha256:manifest"] }), []);
});

test("the image is found among several that an archive brings", async () => {
  await using engine = await FakeEngineSocket.serve((request, response) => {
    const lines = [CONVERTED.Id, "sha256:x"].map((id) => ({ stream: `Loaded image ID: ${id}\n` }));
    const image = request.url?.includes("other") === true ? CONVERTED : { Id: "sha256:x" };
    const answers = request.url?.includes("/load") === true ? lines : [image];
    request
      .resume()
      .on("end", () => response.end(answers.map((each) => JSON.stringify(each)).join("\n")));
  });
  const images = new EngineImages(engine.client, new FakeClock());
  await images.load(identityOf(decodeImage(BUILT)), Readable.from([]), AbortSignal.any([]));
  assert.equal(await images.find(BUILT.Id), CONVERTED.Id);
});

const mark = (id: string) => `weft.invalid/kept:${id}`;
const imageOf = (id: string, ...RepoTags: string[]) => ({
  Id: `sha256:${id}`,
  RepoTags,
  RootFS: { Layers: [id] },
});

/** A watched Engine with the images of `held`, which the test may change. */
async function engineWith(
  t: TestContext,
  held: (ReturnType<typeof imageOf> & { RepoDigests?: string[] })[],
) {
  let events: ServerResponse | undefined;
  const engine = await FakeEngineSocket.serve(({ url = "" }, response) => {
    if (url.includes("/events")) return (events = response).flushHeaders();
    const own = held.filter(({ RepoTags }) => RepoTags.join().includes("weft.invalid"));
    const rows = url.includes("filters") ? own : held;
    const found = url.includes("/images/json")
      ? rows
      : held.find(({ Id }) => decodeURIComponent(url).includes(`/${Id}/`));
    response.writeHead(found ? 200 : 404).end(JSON.stringify(found ?? {}));
  });
  t.after(() => engine[Symbol.asyncDispose]());
  const clock = new FakeClock();
  const images = new EngineImages(engine.client, clock);
  let changed = Promise.withResolvers<void>();
  const watching = images.watch(() => changed.resolve(), t.signal).catch(() => {});
  await changed.promise;
  return {
    images,
    clock,
    announce: (id: string): Promise<void> => {
      changed = Promise.withResolvers();
      events?.write(`${JSON.stringify({ Actor: { ID: id && `sha256:${id}` } })}\n`);
      return changed.promise;
    },
    endEvents: () => {
      events?.end();
      return watching;
    },
    /** Since the last call. */
    calls: () =>
      engine.asked
        .splice(0)
        .filter(({ call }) => call.includes("/images/"))
        .map(({ call, query }) =>
          query.has("filters") ? "own" : (/sha256%3A(\w+)/.exec(call)?.[1] ?? "all"),
        ),
  };
}

test("the list tells marks beside a name of the user, and knows such an image without its mark", async (t) => {
  const held = [
    { ...imageOf("a", mark("a")), RepoDigests: ["weft.invalid/kept@sha256:a"] },
    imageOf("local", "app:latest", mark("b")),
    { ...imageOf("c", mark("c")), RepoDigests: ["lan/app@sha256:manifest"] },
  ];
  const { images, announce } = await engineWith(t, held);
  const { marked, shared } = await images.list([]);
  assert.deepEqual([...marked], ["sha256:a", "sha256:b", "sha256:c"]);
  assert.deepEqual([...shared], ["sha256:b", "sha256:c"]);
  held.splice(0, 3, imageOf("local", "app:latest"));
  await announce("");
  assert.deepEqual([...(await images.list(["sha256:a", "sha256:b"])).held], ["sha256:b"]);
});

test("the Engine never lists all images for a report, and inspects only those that have changed", async (t) => {
  const held = [imageOf("a", mark("a")), imageOf("b", "app:1"), imageOf("other", "other:1")];
  const { images, announce, calls, clock } = await engineWith(t, held);
  const report = async () => [...(await images.list(["sha256:a", "sha256:b"])).held].join();
  assert.deepEqual([await report(), calls()], ["sha256:a,sha256:b", ["own", "a", "b"]]);
  assert.deepEqual([await report(), await images.builds(), calls()], ["sha256:a,sha256:b", [], []]);
  held.splice(1, 1);
  await announce("b");
  assert.deepEqual([await report(), calls()], ["sha256:a", ["b"]]);
  held.shift();
  clock.advance(RENEW_MS);
  assert.deepEqual([await report(), calls()], ["", ["own", "a", "b"]]);
});

test("only the first transfer lists all images, and each one while the events are missing", async (t) => {
  const held = [imageOf("a")];
  const { images, announce, calls, endEvents } = await engineWith(t, held);
  assert.deepEqual([await images.layerKeys(), calls()], [layerKeysOf(["a"]), ["all", "a"]]);
  held.splice(0, 1, imageOf("b"));
  for (const id of ["a", "b"]) await announce(id);
  assert.deepEqual([await images.layerKeys(), calls()], [layerKeysOf(["b"]), ["a", "b"]]);
  await endEvents();
  for (const id of ["c", "d"]) {
    held.splice(0, 1, imageOf(id));
    assert.deepEqual(await images.layerKeys(), layerKeysOf([id]));
  }
});

test("an export's tag is no name of the user, and goes if a crash has left it", async () => {
  const [left, mark] = ["127.0.0.1:40000/weft-export:latest", "weft.invalid/kept:a"];
  const image = { Id: "sha256:a", RepoTags: [mark, left] };
  await using engine = await FakeEngineSocket.serve(({ url = "" }, response) =>
    response.end(JSON.stringify(url.includes("/images/json") ? [image] : image)),
  );
  assert.deepEqual(
    [...(await new EngineImages(engine.client, new FakeClock()).list([])).shared],
    [],
  );
  const changes = engine.asked.map(({ call }) => call).filter((call) => !call.startsWith("GET"));
  assert.deepEqual(changes, [`DELETE /images/${left}`]);
});

test("takes a short name of an image for no beginning of an ID", async () => {
  const Id = `sha256:${"db47".repeat(16)}`;
  await using engine = await FakeEngineSocket.serve(({ url = "" }, response) => {
    const name = decodeURIComponent(url.split("/").at(-2) ?? "");
    response.statusCode = Id.startsWith(`sha256:${name}`) ? 200 : 404;
    response.end(JSON.stringify({ Id }));
  });
  assert.equal(await inspectImage(engine.client, "db"), undefined);
  assert.equal((await inspectImage(engine.client, "db47db47db47"))?.Id, Id);
});

test("a pulled image is removed by its digest, unless the user has a tag for it", async () => {
  const name = "lan/app@sha256:manifest";
  for (const [RepoTags, deletions] of [
    [[], 1],
    [[name], 1],
    [[name, "lan/app:1"], 0],
  ] as const) {
    await using engine = await FakeEngineSocket.serve((_, response) =>
      response.end(JSON.stringify({ ...BUILT, RepoTags })),
    );
    await new EngineImages(engine.client, new FakeClock()).remove(name);
    assert.equal(engine.asked.filter(({ call }) => call.startsWith("DELETE")).length, deletions);
  }
});
