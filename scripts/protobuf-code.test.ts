import assert from "node:assert/strict";
import { globSync, mkdtempDisposableSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { ROOT, writeProtobufCode } from "./protobuf-code.ts";

const filesIn = (cwd: string) => globSync("src/**/gen/*_pb.ts", { cwd }).sort();

test("the committed protobuf code is what the .proto files give; 'npm run generate' writes it", () => {
  using fresh = mkdtempDisposableSync(join(tmpdir(), "weft-protobuf-"));
  writeProtobufCode(fresh.path);
  const files = filesIn(fresh.path);
  assert.notDeepEqual(files, []);
  assert.deepEqual(filesIn(ROOT), files);
  const textOf = (root: string, file: string) => readFileSync(join(root, file), "utf8");
  const outdated = files.filter((file) => textOf(ROOT, file) !== textOf(fresh.path, file));
  assert.deepEqual(outdated, []);
});
