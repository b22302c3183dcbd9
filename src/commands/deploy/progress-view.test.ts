import assert from "node:assert/strict";
import { it } from "node:test";
import { type Output, ProgressView } from "./progress-view.ts";

function written(size: ReturnType<Output["size"]>): string {
  let text = "";
  const view = new ProgressView({ size: () => size, write: (more) => void (text += more) });
  for (const state of ["waiting", "waiting", "done"]) view.show(["db done", `web ${state}`]);
  return text;
}

it("a pipeline, and a terminal with too few rows, get each change once", () => {
  for (const size of [undefined, { columns: 80, rows: 2 }])
    assert.equal(written(size), "db done\nweb waiting\nweb done\n");
});

it("a terminal rewrites its lines, and wraps none", () => {
  assert.equal(
    written({ columns: 9, rows: 24 }),
    "db done\nweb wait\n\x1b[2F\x1b[Jdb done\nweb done\n",
  );
});
