import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import * as fc from "fast-check";
import { SystemError } from "../../../base/errors.ts";
import { withoutTags } from "./untagged-archive.ts";

const HEX = "c".repeat(64);

/** An entry without its checksum, which only the Engine reads. */
function entry(
  name: string,
  body = "",
  { type = "0", target = "", prefix = "", size = body.length } = {},
): Buffer {
  const bytes = Buffer.alloc(512 + Math.ceil(body.length / 512) * 512);
  bytes.write(name);
  bytes.write(size.toString(8).padStart(11, "0"), 124);
  bytes.write(type + target, 156);
  bytes.write(prefix, 345);
  bytes.write(body, 512);
  return bytes;
}

function filtered(archive: Buffer, chunkBytes = archive.length): Promise<Buffer> {
  const chunks = Array.from({ length: Math.ceil(archive.length / chunkBytes) }, (_, at) =>
    archive.subarray(at * chunkBytes, (at + 1) * chunkBytes),
  );
  return buffer(withoutTags(Readable.from(chunks)));
}

const LAYERS = Buffer.concat([
  entry(`${HEX}/`, "", { type: "5" }),
  entry(`${HEX}/layer.tar`, "layer ".repeat(200)),
  entry(`${HEX}/layer.tar`, "", { type: "2", target: `../${HEX}/layer.tar` }),
  entry(`blobs/sha256/PaxHeaders.0/${HEX}`, "12 size=600\n", { type: "x" }),
  entry(`blobs/sha256/${HEX}`, "x".repeat(600), { size: 0 }),
]);
const MANIFEST =
  '[{"Config":"c.json","RepoTags":["nginx:1"],"repotags":["nginx:2"],"Layers":["l"]}]';
const INDEX = '{"schemaVersion":2,"manifests":[{"digest":"d","annotations":{"name":"nginx"}}]}';
const ARCHIVE = Buffer.concat([
  LAYERS,
  entry("manifest.json", MANIFEST),
  entry("index.json", INDEX),
  Buffer.alloc(1024),
]);

test("an archive loses its tags and nothing else, however it is split", async () => {
  const wanted = Buffer.concat([
    LAYERS,
    entry("manifest.json", '[{"Config":"c.json","Layers":["l"]}]'.padEnd(MANIFEST.length)),
    entry("index.json", '{"schemaVersion":2,"manifests":[{"digest":"d"}]}'.padEnd(INDEX.length)),
    Buffer.alloc(1024),
  ]);
  for (const chunkBytes of [97, 512, 1_000, ARCHIVE.length]) {
    assert.deepEqual(await filtered(ARCHIVE, chunkBytes), wanted);
  }
});

test("attestations are removed from the index", async () => {
  const index = JSON.stringify({
    manifests: [
      { digest: "a", annotations: { "vnd.docker.reference.type": "attestation-manifest" } },
      { digest: "image" },
      { digest: "b", annotations: { "io.containerd.manifest.subject": "image" } },
    ],
  });
  const wanted = '{"manifests":[{"digest":"image"}]}'.padEnd(index.length);
  assert.deepEqual(await filtered(entry("index.json", index)), entry("index.json", wanted));
});

test("entries that docker save does not write are refused", async () => {
  const unexpected = [
    entry("repositories", "{}"),
    entry("./manifest.json", MANIFEST),
    entry("manifest.json", "", { type: "2", target: `${HEX}/json` }),
    entry("manifest.json", "no JSON"),
    entry("manifest.json", "", { size: 2 ** 30 }),
    entry(`${HEX}/layer.tar`, "", { type: "2", target: "../manifest.json" }),
    entry("oci-layout", "", { prefix: "other" }),
    entry("blobs/", "hidden", { type: "5" }),
    entry("PaxHeaders.0/a", "22 path=manifest.json\n", { type: "x" }),
    entry("././@LongLink", "manifest.json", { type: "L" }),
    entry("\x1f\x8b", "", { type: "x" }),
  ];
  for (const archive of unexpected) await assert.rejects(filtered(archive), /unexpected entry/);
  await assert.rejects(filtered(ARCHIVE.subarray(0, 1_100)), /incomplete/);
});

test("a damaged archive is refused or keeps its size", async () => {
  const damage = fc.array(fc.tuple(fc.nat(ARCHIVE.length - 1), fc.nat(255)), { maxLength: 8 });
  const check = fc.property(damage, async (changes) => {
    const archive = Buffer.from(ARCHIVE);
    for (const [at, byte] of changes) archive[at] = byte;
    await filtered(archive).then(
      ({ length }) => assert.equal(length, archive.length),
      (error: unknown) => assert.ok(error instanceof SystemError),
    );
  });
  await fc.assert(check, { numRuns: 100 });
});
