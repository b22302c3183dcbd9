import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeClock } from "../../../base/clock.ts";
import { silentLogger } from "../../../base/logger.ts";
import { Auditor } from "./auditor.ts";
import type { Drift } from "./describe.ts";

/** A monitor that prints these lines and then waits to be killed. */
const printing = (...lines: string[]) => [
  process.execPath,
  "-e",
  `console.log(${JSON.stringify(lines.join("\n"))}); setInterval(() => {}, 1e6)`,
];
const SILENT = printing();
const ROUTE_IS_GONE = "Deleted 10.255.0.9 via 10.255.0.3 dev weft0 proto 147 onlink";

interface AuditorInput {
  readonly monitor?: readonly string[];
  readonly networkMonitor?: readonly string[];
  /** Duration of an audit. */
  readonly tookMs?: number;
}

function auditor({ monitor = SILENT, networkMonitor = SILENT, tookMs = 0 }: AuditorInput) {
  const clock = new FakeClock();
  const audits: number[] = [];
  const waiting: (() => void)[] = [];
  let news = 0;
  let changedAt = 0;
  const datapath = {
    uplink: undefined,
    /** Read once for each event. */
    get changedAt() {
      news += 1;
      return changedAt;
    },
    set changedAt(at: number) {
      changedAt = at;
    },
    announcementsSent: () => news,
    drifted: false,
    linkEvents: 0,
    noteLinkEvent: () => void (datapath.linkEvents += 1),
    repairs: [] as readonly Drift[],
    haveSettingsDrifted: () => datapath.drifted,
    audit: async () => {
      audits.push(clock.monotonic());
      clock.advance(tookMs);
      for (const go of waiting.splice(0)) go();
      return datapath.repairs;
    },
  };
  const components = { datapath, clock, log: silentLogger };
  const made = new Auditor(components, { monitor, networkMonitor });
  const audited = () => new Promise<void>((resolve) => waiting.push(resolve));
  return { made, clock, audited, audits, datapath };
}

/** Waits for other processes and for later turns of this one. */
async function until(isSo: () => boolean): Promise<void> {
  while (!isSo()) await new Promise((resolve) => setImmediate(resolve));
}

describe("the auditor", () => {
  it("audits at once when one of Weft's tables is deleted", async () => {
    const lines = ["delete table inet other", "delete table inet weft"];
    const { made, audited } = auditor({ monitor: printing(...lines) });
    const done = audited();
    made.start();
    await done;
    await made.stop();
  });

  it("audits at once when a route is deleted", async () => {
    const { made, audited } = auditor({ networkMonitor: printing(ROUTE_IS_GONE) });
    const done = audited();
    made.start();
    await done;
    await made.stop();
  });

  it("reports events about links, and gaps in which there may have been one", async () => {
    const lines = [
      "Deleted 7: wv0123456789ab@if6: <BROADCAST> mtu 1450 ",
      "10.0.0.2 dev eth0 STALE",
    ];
    const { made, clock, datapath } = auditor({ networkMonitor: printing(...lines) });
    made.start();
    await until(() => datapath.linkEvents > 0);
    assert.equal(datapath.linkEvents, 1);
    clock.advance(1_000);
    assert.ok(datapath.linkEvents > 1, "the monitor has just begun to listen");
    await made.stop();
  });

  it("audits once after a series of Weft's own changes", async () => {
    const { made, clock, audited, audits, datapath } = auditor({
      networkMonitor: printing(...Array.from({ length: 500 }, () => ROUTE_IS_GONE)),
    });
    datapath.changedAt = clock.monotonic();
    made.start();
    await until(() => datapath.announcementsSent() === 500);
    assert.ok(clock.pending().includes("datapath settled"));
    assert.deepEqual(audits, []);
    const done = audited();
    clock.advance(1_500);
    await done;
    await made.stop();
    assert.equal(audits.length, 1);
  });

  it("waits longer after Weft's own changes if audits take long", async () => {
    const more = `setInterval(() => console.log(${JSON.stringify(ROUTE_IS_GONE)}), 1)`;
    const { made, clock, audited, audits, datapath } = auditor({
      networkMonitor: [process.execPath, "-e", more],
      tookMs: 500,
    });
    datapath.changedAt = Number.POSITIVE_INFINITY;
    made.start();
    for (let round = 0; round < 3; round++) {
      await until(() => clock.pending().includes("datapath settled"));
      const done = audited();
      clock.advance(3_000);
      await done;
    }
    await until(() => clock.pending().includes("datapath settled"));
    const sent = datapath.announcementsSent();
    clock.advance(14_000);
    await until(() => datapath.announcementsSent() > sent + 10);
    assert.equal(audits.length, 3);
    const last = audited();
    clock.advance(1_000);
    await last;
    await made.stop();
  });

  it("repeats repairs that do not last less often", async () => {
    const more = `setInterval(() => console.log(${JSON.stringify(ROUTE_IS_GONE)}), 1)`;
    const { made, clock, audits, datapath } = auditor({
      networkMonitor: [process.execPath, "-e", more],
    });
    datapath.repairs = [{ text: "x was missing" }];
    datapath.changedAt = Number.POSITIVE_INFINITY;
    made.start();
    for (let passed = 0; passed < 60_000; passed += 500) {
      const before = datapath.announcementsSent();
      await until(() => datapath.announcementsSent() > before);
      clock.advance(500);
    }
    await made.stop();
    // Without the slowdown there would be one every 5 s. Only the regular interval of 30 s remains.
    assert(audits.length >= 5 && audits.length <= 8, `${audits.length} audits`);
  });

  it("audits during a rollout without pauses", async () => {
    const more = `setInterval(() => console.log(${JSON.stringify(ROUTE_IS_GONE)}), 1)`;
    const { made, clock, audited, audits, datapath } = auditor({
      networkMonitor: [process.execPath, "-e", more],
    });
    datapath.changedAt = Number.POSITIVE_INFINITY;
    made.start();
    await until(() => clock.pending().includes("datapath settled"));
    for (let passed = 0; passed < 4_000; passed += 1_000) {
      const before = datapath.announcementsSent();
      clock.advance(1_000);
      await until(() => datapath.announcementsSent() > before);
    }
    assert.deepEqual(audits, []);
    const done = audited();
    clock.advance(1_000);
    await done;
    await made.stop();
  });

  it("does not wait when the table is gone, even during Weft's own changes", async () => {
    const { made, clock, audited, datapath } = auditor({
      monitor: printing("delete table inet weft"),
    });
    datapath.changedAt = clock.monotonic();
    const done = audited();
    made.start();
    await done;
    await made.stop();
  });

  it("pauses after an audit, however many events come", async () => {
    const more = `setInterval(() => console.log(${JSON.stringify(ROUTE_IS_GONE)}), 1)`;
    const { made, clock, audited, audits } = auditor({
      networkMonitor: [process.execPath, "-e", more],
      tookMs: 40,
    });
    made.start();
    for (let count = 1; count <= 3; count++) {
      if (count > 1) {
        await until(() => clock.pending().includes("datapath drift"));
        clock.advance(399);
        assert.equal(audits.length, count - 1);
        const done = audited();
        clock.advance(1);
        await done;
      } else {
        await until(() => audits.length === count);
      }
    }
    await made.stop();
  });

  it("polls settings without events", async () => {
    const { made, clock, audited, audits, datapath } = auditor({});
    made.start();
    clock.advance(800);
    await until(() => clock.pending().includes("datapath settings"));
    assert.deepEqual(audits, []);
    datapath.drifted = true;
    const done = audited();
    clock.advance(800);
    await done;
    await made.stop();
  });

  it("audits regularly without events", async () => {
    const { made, clock, audited } = auditor({});
    made.start();
    for (let round = 0; round < 2; round++) {
      const done = audited();
      clock.advance(30_000);
      await done;
      await until(() => clock.pending().includes("datapath settings"));
    }
    await made.stop();
    assert.deepEqual(clock.pending(), []);
  });

  it("audits less often if audits take long", async () => {
    const { made, clock, audits } = auditor({ tookMs: 2_000 });
    made.start();
    for (let passed = 0; audits.length < 6; passed += 1_000) {
      assert.ok(passed < 1_000_000);
      clock.advance(1_000);
      await new Promise((resolve) => setImmediate(resolve));
    }
    await made.stop();
    const [before = 0, last = 0] = audits.slice(-2);
    assert.ok(last - before >= 200_000 && last - before < 210_000, audits.join());
  });

  it("restarts a monitor with a growing delay, and audits for missed events", async () => {
    const { made, clock, audited } = auditor({ monitor: [process.execPath, "-e", ""] });
    made.start();
    for (const delayMs of [250, 500, 1000]) {
      await until(() => clock.pending().includes("monitor"));
      const done = audited();
      clock.advance(delayMs);
      await done;
    }
    await made.stop();
  });

  it("works without a monitor that cannot be started", async () => {
    const { made, clock, audited } = auditor({ monitor: ["/nonexistent/nft"] });
    made.start();
    const done = audited();
    clock.advance(30_000);
    await done;
    await made.stop();
  });
});
