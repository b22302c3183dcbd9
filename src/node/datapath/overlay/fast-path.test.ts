import assert from "node:assert/strict";
import { beforeEach, describe, it } from "node:test";
import { SystemError } from "../../../base/errors.ts";
import { createLogger } from "../../../base/logger.ts";
import { FakePrograms } from "../offload/testing/fake-programs.ts";
import {
  local,
  makeEndpoint,
  makeHost,
  makeNetwork,
  makeService,
} from "../testing/overlay-views.ts";
import { desiredLinks } from "./desired-links.ts";
import { FastPath } from "./fast-path.ts";
import { FrameForwarder } from "./frame-forwarder.ts";
import { EMPTY_OVERLAYS } from "./overlay-state.ts";

/** The programs and maps of frames.c. */
const NAMES = ["weft_frame", "weft_frame_in", "ports", "exits", "links", "own_end"];
const FIRST = { bridges: new Set(["wb001001"]) };
const EARLIER = { id: 50, name: "weft_frame_out" };
const OTHERS = { id: 51, name: "somebodys" };

function linksOf(...vnis: readonly number[]) {
  const endpoints = [makeEndpoint(11, 1), makeEndpoint(12, 2)];
  const services = [makeService(["10.0.1.2"], endpoints)];
  const networks = vnis.map((vni) => local(makeNetwork(vni, { services }), 11));
  return desiredLinks(makeHost(), networks);
}

describe("the fast path", () => {
  let kernel: FakePrograms;
  let lines: string[];
  let loads: number;
  let path: FastPath;
  const sizeOf = (map: string) => kernel.maps.get(map)?.size ?? 0;
  /** Programs that this test has not put there. */
  const own = (link: number) => kernel.at(link).filter(({ id }) => id < NAMES.length).length;

  beforeEach(() => {
    kernel = new FakePrograms(NAMES);
    [lines, loads] = [[], 0];
    path = new FastPath({
      // Links keep their index.
      indexesOf: (names) => new Map([...names].map((name) => [name, indexOf(name)])),
      log: createLogger({ write: (line) => void lines.push(line) }),
      load: () => {
        loads += 1;
        return FrameForwarder.load(() => kernel);
      },
    });
  });

  it("is not loaded on a host without overlay networks", async () => {
    await path.apply({ state: EMPTY_OVERLAYS });
    assert.equal(loads, 0);
  });

  it("is logged once as missing, and not tried again", async () => {
    kernel.load = () => Promise.reject(new SystemError("no such library"));
    for (let time = 0; time < 3; time++) await path.apply({ state: linksOf(4097) });
    assert.deepEqual([loads, lines.length], [1, 1]);
    assert.match(lines[0] ?? "", /slower path.*no such library/);
  });

  it("changes one network and leaves the others alone", async () => {
    await path.apply({ state: linksOf(4097, 4098) });
    assert.deepEqual(["ports", "exits", "links"].map(sizeOf), [4, 4, 4]);
    await path.apply({ ...FIRST, state: EMPTY_OVERLAYS });
    assert.deepEqual(["ports", "exits", "links"].map(sizeOf), [2, 2, 2]);
    await path.apply({ state: EMPTY_OVERLAYS });
    assert.deepEqual(["ports", "exits", "links"].map(sizeOf), [0, 0, 0]);
  });

  it("takes the place of an earlier daemon's", async () => {
    const link = indexOf("wx001001");
    kernel.links.set(link, [OTHERS, EARLIER]);
    await path.apply({ state: linksOf(4097) });
    assert.ok(kernel.at(link).includes(OTHERS));
    assert.deepEqual([kernel.at(link).length, own(link)], [2, 1]);
  });

  it("forgets the links of a network with it", async () => {
    const link = indexOf("wx001001");
    await path.apply({ state: linksOf(4097) });
    await path.apply({ ...FIRST, state: EMPTY_OVERLAYS });
    kernel.links.clear();
    await path.apply({ ...FIRST, state: linksOf(4097) });
    assert.equal(own(link), 1);
  });

  it("returns to a link that lost its program, at the next audit", async () => {
    const link = indexOf("wx001001");
    await path.apply({ state: linksOf(4097) });
    kernel.links.set(link, []);
    assert.deepEqual(await path.apply({ state: linksOf(4097) }), [
      { text: "link wx001001 had lost its program of the fast path" },
    ]);
    assert.equal(own(link), 1);
    assert.deepEqual(await path.apply({ state: linksOf(4097) }), []);
  });

  it("leaves tunnel packets to the devices while a peer gets none", async () => {
    const tunnelEnd = () => [...(kernel.maps.get("own_end")?.values() ?? [])].join();
    await path.apply({ state: linksOf(4097) });
    const end = tunnelEnd();
    assert.notEqual(Number(`0x${end}`), 0);
    await path.apply({ bridges: new Set(), state: EMPTY_OVERLAYS, tunnelBroken: true });
    assert.equal(Number(`0x${tunnelEnd()}`), 0);
    await path.apply({ bridges: new Set(), state: EMPTY_OVERLAYS });
    assert.equal(tunnelEnd(), end);
  });

  it("is removed after a failure, which is logged once, and returns with an audit", async () => {
    const link = indexOf("wx001001");
    await path.apply({ state: linksOf(4097) });
    kernel.refuses = true;
    for (let time = 0; time < 2; time++) await path.apply({ state: linksOf(4097, 4098) });
    assert.deepEqual([own(link), lines.length], [0, 1]);
    kernel.refuses = false;
    await path.apply({ ...FIRST, state: linksOf(4097) });
    assert.equal(own(link), 0, "a change of one network is not enough");
    await path.apply({ state: linksOf(4097, 4098) });
    assert.equal(own(link), 1);
  });
});

/** A number for each name. */
function indexOf(name: string): number {
  return Number.parseInt(Buffer.from(name.slice(-3)).toString("hex"), 16) + name.length;
}
