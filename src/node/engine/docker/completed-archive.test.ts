import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";
import { blobOf, type Descriptor } from "../image-parts.ts";
import { entryOf, indexOf, packed, pathOf } from "./archive-layout.ts";
import { CompletedArchive } from "./completed-archive.ts";
import { fileHeaderOf } from "./tar-headers.ts";
import { withoutTags } from "./untagged-archive.ts";

const describe = (text: string): Descriptor => ({ mediaType: "any", ...blobOf(Buffer.from(text)) });
const CONFIG = JSON.stringify({ architecture: "amd64", rootfs: { diff_ids: ["base", "app"] } });
const MANIFEST = JSON.stringify({
  schemaVersion: 2,
  config: describe(CONFIG),
  layers: ["gzip of base", "gzip of app"].map(describe),
});

/** Resolves with the manifest that the Engine takes, and the layers for which it was asked. */
async function load(blobs: readonly string[], own: readonly string[]) {
  const asked: string[] = [];
  const completed = new CompletedArchive(async (diffIDs) => {
    asked.push(...diffIDs);
    return own.map(describe);
  });
  const files = blobs.map((text) => entryOf(pathOf(describe(text)), Buffer.from(text)));
  async function* archive() {
    yield* packed([indexOf(describe(MANIFEST)), ...files]);
    yield Buffer.alloc(1024);
  }
  const input = await buffer(withoutTags(archive(), completed));
  const read = (name: string) => execFileSync("tar", ["-xO", name], { input, encoding: "utf8" });
  const index = JSON.parse(
    read("index.json")
      .split(/(?=\{"schemaVersion)/)
      .at(-1) ?? "",
  );
  return { manifest: read(pathOf(index.manifests[0])), asked };
}

test("the manifest names the Engine's own blob of an absent layer", async () => {
  const { manifest, asked } = await load([MANIFEST, CONFIG, "gzip of app"], ["zstd of base"]);
  assert.deepEqual(JSON.parse(manifest).layers, ["zstd of base", "gzip of app"].map(describe));
  assert.deepEqual(asked, ["base"]);
});

test("the manifest, and so the image's ID, stays if the Engine has the same blob or needs none", async () => {
  for (const own of [["gzip of base"], []]) {
    assert.equal((await load([MANIFEST, CONFIG, "gzip of app"], own)).manifest, MANIFEST);
  }
});

test("a complete archive passes unchanged, in any order", async () => {
  const blobs = [MANIFEST, CONFIG, "gzip of base", "gzip of app"];
  for (const order of [blobs, blobs.toReversed(), [MANIFEST, ...blobs.slice(1).toReversed()]]) {
    assert.deepEqual(await load(order, ["zstd of base"]), { manifest: MANIFEST, asked: [] });
  }
});

test("tar reads the size of a layer of 8 GiB", () => {
  const input = fileHeaderOf("layer", 2 ** 33);
  // The file's content is missing, so tar fails after it has listed the entry.
  assert.throws(
    () => execFileSync("tar", ["-tv"], { input, stdio: "pipe" }),
    ({ stdout }: { stdout: Buffer }) => / 8589934592 .* layer$/m.test(stdout.toString()),
  );
});
