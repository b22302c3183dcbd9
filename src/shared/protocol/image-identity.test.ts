import assert from "node:assert/strict";
import { test } from "node:test";
import { decodeImage } from "../docker/engine-objects.ts";
import { identityOf, isFromRegistry, isPinned } from "./image-identity.ts";

test("an image is from a registry only if its Engine has recorded that", () => {
  const judge = (digest: string, Identity?: unknown) =>
    isFromRegistry(decodeImage({ Id: "sha256:id", RepoDigests: [`app@${digest}`], Identity }));
  assert.equal(judge("sha256:manifest"), true);
  assert.equal(judge("sha256:id", { Pull: [{ Repository: "me/app" }] }), true);
  assert.equal(judge("sha256:id", { Build: [{ Ref: "r" }] }), false);
  assert.equal(judge("sha256:id"), false);
});

test("an export to Weft does not make an image a registry's", () => {
  const RepoDigests = ["127.0.0.1:40000/weft-export@sha256:manifest"];
  const Identity = { Pull: [{ Repository: "127.0.0.1/weft-export" }] };
  assert.equal(isFromRegistry(decodeImage({ Id: "sha256:id", RepoDigests, Identity })), false);
  const own = ["127.0.0.1:5000/weft-exporter@sha256:manifest"];
  assert.equal(isFromRegistry(decodeImage({ Id: "sha256:id", RepoDigests: own })), true);
});

test("an image matches its pin although one Engine hides the start interval", () => {
  const image = (Id: string, StartInterval?: number) =>
    decodeImage({ Id, Config: { Healthcheck: { Test: ["CMD", "true"], StartInterval } } });
  const pin = identityOf(image("new", 5));
  assert.equal(isPinned(image("old"), pin, 5), true);
  assert.equal(isPinned(image("new", 5), identityOf(image("old")), undefined), true);
  assert.equal(isPinned(image("old"), pin, 6), false);
  assert.equal(isPinned(image("old"), pin, undefined), false);
});
