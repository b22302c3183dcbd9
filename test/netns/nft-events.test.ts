/** The kernel's events about nftables. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { before, describe, it } from "node:test";
import type { NftEvent } from "../../src/kernel/nft/decode-events.ts";
import { runOk } from "../../src/lab/process.ts";
import { whyNot } from "./datapath/lab.ts";

const table = "inet one";
const ADDED = { kind: "table", table, isDeleted: false };
const CHAIN = { kind: "chain", table, chain: "first" };
const OBJECT = { kind: "object", table };

describe("the events of nftables", { skip: whyNot() }, () => {
  let steps: Readonly<Record<string, readonly NftEvent[]>>;
  before(async () => {
    const program = join(import.meta.dirname, "kernel/watch-nftables.ts");
    steps = JSON.parse(await runOk(["unshare", "--net", process.execPath, program]));
  });

  it("name the table and the chain of each change", () => {
    const { flushed: _flushed, afterGap: _afterGap, ...changes } = steps;
    assert.deepEqual(changes, {
      added: [ADDED, CHAIN],
      rule: [CHAIN],
      set: [OBJECT, OBJECT],
      element: [OBJECT],
      deletedElement: [OBJECT],
      dormant: [ADDED],
    });
  });

  it("report a flushed ruleset as the deletion of each table and its content", () => {
    const deleted = { ...ADDED, isDeleted: true };
    assert.deepEqual(steps["flushed"], [CHAIN, OBJECT, OBJECT, CHAIN, deleted]);
  });

  it("continue after a loss", () => {
    assert.deepEqual(steps["afterGap"], [{ ...ADDED, table: "bridge late" }]);
  });
});
