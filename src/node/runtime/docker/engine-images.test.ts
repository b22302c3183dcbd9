import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { test } from "node:test";
import { decodeImage } from "../../../shared/docker/engine-objects.ts";
import { identityOf } from "../../../shared/protocol/image-identity.ts";
import { FakeEngine } from "../testing/fake-engine.ts";
import { EngineImages } from "./engine-images.ts";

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
async function load(loaded: typeof CONVERTED, archive = Readable.from([Buffer.alloc(1024)])) {
  await using engine = await FakeEngine.serve((request, response) => {
    const isLoad = request.url?.includes("/load") === true;
    const answer = isLoad ? { stream: `Loaded image ID: ${loaded.Id}\n` } : loaded;
    request.resume().on("end", () => response.end(JSON.stringify(answer)));
  });
  const signal = new AbortController().signal;
  await new EngineImages(engine.client).load(identityOf(decodeImage(BUILT)), archive, signal);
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
