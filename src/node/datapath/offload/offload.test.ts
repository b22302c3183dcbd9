import assert from "node:assert/strict";
import { beforeEach, describe, test } from "node:test";
import { silentLogger } from "../../../base/logger.ts";
import type { Program } from "../../../kernel/bpf/programs.ts";
import { makeView } from "../testing/datapath-views.ts";
import { type AttachPoints, NO_ATTACH_POINTS } from "./attach-points.ts";
import { Offload } from "./offload.ts";
import { FakePrograms } from "./testing/fake-programs.ts";

/** The index of `lo`, which every host has. */
const LO = 1;

const AT_LO: AttachPoints = { ...NO_ATTACH_POINTS, ingress: new Map([["lo", "weft_client"]]) };
const OTHERS: Program = { id: 50, name: "somebodys" };
const EARLIER: Program = { id: 51, name: "weft_client" };
/** The programs and maps of forward.c. */
const NAMES = ["weft_client", "weft_task", "weft_tunnel", "mesh", "entries", "hosts", "links"];

describe("flow offload", () => {
  const view = makeView();
  let kernel: FakePrograms;
  let offload: Offload;
  const atLo = () => kernel.at(LO).map(({ id }) => id);
  beforeEach(async () => {
    kernel = new FakePrograms(NAMES);
    kernel.links.set(LO, [OTHERS, EARLIER]);
    const object = await kernel.load();
    offload = new Offload({
      ingress: kernel,
      egress: new FakePrograms(NAMES),
      object,
      log: silentLogger,
    });
  });

  test("take the place of an earlier daemon's, and leave others' alone", () => {
    offload.apply(view, AT_LO);
    assert.deepEqual(atLo(), [OTHERS.id, 0]);
    offload.apply(view, NO_ATTACH_POINTS);
    assert.deepEqual(atLo(), [OTHERS.id]);
  });

  test("are put back where somebody has taken them away", () => {
    offload.apply(view, AT_LO);
    assert.deepEqual(offload.repair(view, AT_LO), []);
    kernel.links.set(LO, []);
    assert.deepEqual(offload.repair(view, AT_LO), [
      { text: "link lo had lost its program of flow offload" },
    ]);
    assert.deepEqual(atLo(), [0]);
  });

  test("are left out for good once the kernel has refused one", () => {
    kernel.refuses = true;
    offload.apply(view, AT_LO);
    kernel.refuses = false;
    offload.apply(view, AT_LO);
    assert.deepEqual(atLo(), [OTHERS.id]);
  });
});
