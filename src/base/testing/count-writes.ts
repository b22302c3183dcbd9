import assert from "node:assert/strict";
import { readlinkSync } from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { dirname } from "node:path";
import type { TestContext } from "node:test";

/** Counts the bytes that file handles write to the directory's own files, until the test ends. */
export async function countWrites(
  context: TestContext,
  directory: string,
): Promise<{ bytes: number }> {
  await using probe = await open(directory, "r");
  const handles: FileHandle = Object.getPrototypeOf(probe);
  const writeFile: unknown = Reflect.get(handles, "writeFile");
  assert.ok(typeof writeFile === "function");
  const pathOf = ({ fd }: FileHandle) => readlinkSync(`/proc/self/fd/${fd}`);
  const counted = pathOf(probe);
  const count = { bytes: 0 };
  context.mock.method(handles, "writeFile", function (this: FileHandle, text: string) {
    if (dirname(pathOf(this)) === counted) count.bytes += Buffer.byteLength(text);
    return Reflect.apply(writeFile, this, [text]);
  });
  return count;
}
