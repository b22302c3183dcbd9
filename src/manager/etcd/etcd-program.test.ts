import assert from "node:assert/strict";
import { test } from "node:test";
import { findEtcd } from "./etcd-program.ts";

test("a path of --etcd that cannot be run is refused", () => {
  assert.equal(findEtcd(process.execPath), process.execPath);
  for (const path of ["/nonexistent/etcd", import.meta.dirname, import.meta.filename]) {
    assert.throws(() => findEtcd(path), {
      message: new RegExp(`^${path} is no program, .*--etcd`),
    });
  }
});
