/** The kernel's events about links, addresses, routes and neighbours. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { before, describe, it } from "node:test";
import type { NetworkEvent } from "../../src/kernel/routes/network-events.ts";
import { runOk } from "../../src/lab/process.ts";
import { whyNot } from "./datapath/lab.ts";

describe("the events of a network namespace", { skip: whyNot() }, () => {
  let steps: Readonly<Record<string, readonly NetworkEvent[]>>;
  before(async () => {
    const program = join(import.meta.dirname, "kernel/watch-network.ts");
    steps = JSON.parse(await runOk(["unshare", "--net", process.execPath, program]));
  });

  function eventsOf<Kind extends NetworkEvent["kind"]>(step: string, kind: Kind) {
    return (steps[step] ?? []).filter(
      (event): event is NetworkEvent & { kind: Kind } => event.kind === kind,
    );
  }

  it("tell this process' routes from those of other programs", () => {
    const route = { table: "main", destination: "10.2.0.9", device: "old0" };
    const event = { kind: "route", route, protocol: 147 };
    const ofRoute = (step: string) =>
      eventsOf(step, "route").filter((one) => one.route.destination === route.destination);
    assert.deepEqual(ofRoute("own"), [{ ...event, isDeleted: false, isOwn: true }]);
    assert.deepEqual(ofRoute("foreign"), [{ ...event, isDeleted: true, isOwn: false }]);
  });

  it("tell a link that went down from a new one", () => {
    const fallen = (step: string) => eventsOf(step, "link").filter(({ wentDown }) => wentDown);
    assert.deepEqual(
      fallen("down").map(({ link }) => link.name),
      ["old0"],
    );
    assert.deepEqual(fallen("added"), []);
  });

  it("name a link that is already gone", () => {
    assert.partialDeepStrictEqual(eventsOf("deleted", "address"), [
      { device: "old0", address: "10.1.0.1/24", isDeleted: true },
    ]);
  });

  it("name new links in ports, neighbours, forwarding entries and settings", () => {
    const mac = "02:00:00:00:00:02";
    assert.equal(eventsOf("added", "link").findLast(({ link }) => link.vxlan)?.link.master, "br0");
    assert.partialDeepStrictEqual(eventsOf("added", "neighbour"), [
      { device: "vx0", address: "10.3.0.2", mac, isPermanent: true },
    ]);
    assert.partialDeepStrictEqual(eventsOf("added", "fdb"), [
      { device: "vx0", mac, to: "192.0.2.2" },
    ]);
    assert.deepEqual(
      eventsOf("settings", "setting").map(({ device }) => device),
      ["all", "vx0"],
    );
  });

  it("continue after a loss, with the names of links that were added meanwhile", () => {
    assert.partialDeepStrictEqual(eventsOf("afterGap", "address"), [{ device: "new0" }]);
  });
});
