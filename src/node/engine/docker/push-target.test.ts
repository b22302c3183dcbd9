import assert from "node:assert/strict";
import { test } from "node:test";
import { type BlobStore, blobOf } from "../image-parts.ts";
import { DescribedBlobs } from "./described-blobs.ts";
import { PushTarget } from "./push-target.ts";

const { digest } = blobOf(Buffer.from("layer"));

function call(target: PushTarget, method: string, path: string, password?: string) {
  const login = JSON.parse(Buffer.from(target.auth, "base64url").toString());
  const authorization = `Basic ${btoa(`${login.username}:${password ?? login.password}`)}`;
  const url = `http://${target.repository.replace("/", "/v2/")}/${path}`;
  return fetch(url, {
    method,
    headers: { authorization },
    ...(method === "PUT" && { body: "layer" }),
  });
}

function storeThat(add: BlobStore["add"]): BlobStore {
  return { add, sizeOf: () => undefined, read: () => assert.fail() };
}

test("another process of the host can neither write nor ask", async () => {
  using target = await PushTarget.open(storeThat(() => assert.fail()));
  for (const [method, path] of [
    ["HEAD", `blobs/${digest}`],
    ["PUT", `blobs/uploads/any?digest=${digest}`],
    ["PUT", "manifests/latest"],
  ] as const) {
    assert.equal((await call(target, method, path, "guess")).status, 401);
  }
  assert.deepEqual([target.manifests, target.failed.aborted], [[], false]);
});

test("the target serves no content, and closes its port", async () => {
  const target = await PushTarget.open(new DescribedBlobs());
  const url = `http://${target.repository}`;
  assert.equal((await call(target, "PUT", `blobs/uploads/any?digest=${digest}`)).status, 201);
  assert.equal((await call(target, "GET", `blobs/${digest}`)).status, 404);
  target[Symbol.dispose]();
  await assert.rejects(fetch(url));
});

test("an upload with another digest is refused", async () => {
  using target = await PushTarget.open(storeThat(async () => blobOf(Buffer.from("other"))));
  assert.equal((await call(target, "PUT", `blobs/uploads/any?digest=${digest}`)).status, 400);
});

test("the store's error ends the export", async () => {
  const full = new Error("the disk is full");
  using target = await PushTarget.open(storeThat(() => Promise.reject(full)));
  await assert.rejects(call(target, "PUT", `blobs/uploads/any?digest=${digest}`));
  assert.equal(target.failed.reason, full);
});
