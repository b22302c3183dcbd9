import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { silentLogger } from "../../../base/logger.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import type { NftListener } from "../../../kernel/nft/nft-events.ts";
import type { NetworkEvent, NetworkListener } from "../../../kernel/routes/network-events.ts";
import type { Drift } from "../plan/drifts.ts";
import { Auditor } from "./auditor.ts";
import { type KernelEvent, SETTLE_MS } from "./kernel-events.ts";

const routeIsGone = (device: string): NetworkEvent => ({
  kind: "route",
  route: { table: "main", destination: "10.255.0.9", device },
  protocol: 147,
  isDeleted: true,
  isOwn: false,
});

interface AuditorInput {
  /** Duration of an audit. */
  readonly tookMs?: number;
}

function started({ tookMs = 0 }: AuditorInput = {}) {
  const clock = new FakeClock();
  const startedAt = clock.monotonic();
  const audits: number[] = [];
  const compared: KernelEvent[] = [];
  const datapath = {
    isContradicted: true,
    drifted: false,
    linkEvents: 0,
    repairs: [] as readonly Drift[],
    duringAudit: async () => {},
    noteLinkEvent: () => void (datapath.linkEvents += 1),
    haveSettingsDrifted: () => datapath.drifted,
    async isContradictedBy(events: readonly KernelEvent[]) {
      compared.push(...events);
      return datapath.isContradicted;
    },
    async audit() {
      audits.push(clock.monotonic() - startedAt);
      await datapath.duringAudit();
      clock.advance(tookMs);
      return datapath.repairs;
    },
  };
  let listener: NetworkListener | undefined;
  const watchNetwork = (given: NetworkListener) => {
    listener = given;
    return { close() {} };
  };
  let nftListener: NftListener | undefined;
  const watchNft = (given: NftListener) => {
    nftListener = given;
    return { close() {} };
  };
  const auditor = new Auditor({ datapath, clock, log: silentLogger }, { watchNft, watchNetwork });
  auditor.start();
  const network = listener ?? assert.fail("the auditor does not listen");
  /** Moves the clock in steps, and lets the auditor finish its work after each. */
  const pass = async (ms: number, stepMs = ms) => {
    for (let passed = 0; passed < ms; passed += stepMs) {
      clock.advance(stepMs);
      await turns();
    }
  };
  return {
    clock,
    audits,
    compared,
    datapath,
    network,
    nft: nftListener ?? assert.fail("the auditor does not listen to nftables"),
    pass,
    [Symbol.asyncDispose]: () => auditor.stop(),
  };
}

/** Enough turns of the event loop for a comparison and the audit after it. */
async function turns(): Promise<void> {
  for (let turn = 0; turn < 5; turn++) await new Promise((resolve) => setImmediate(resolve));
}

describe("the auditor", () => {
  it("audits at once when one of Weft's tables is deleted", async () => {
    await using rig = started();
    rig.datapath.isContradicted = false;
    rig.nft.onEvent({ kind: "table", table: "inet weft", isDeleted: true });
    await turns();
    assert.deepEqual(rig.audits, [0]);
  });

  it("compares each transaction that changes Weft's rules, by its generation", async () => {
    await using rig = started();
    rig.nft.onEvent({ kind: "object", table: "inet other" });
    rig.nft.onEvent({ kind: "generation", generation: 8 });
    rig.nft.onEvent({ kind: "chain", table: "inet weft", chain: "nat_output" });
    rig.nft.onEvent({ kind: "generation", generation: 9 });
    await turns();
    assert.deepEqual(rig.compared, [{ kind: "rules", generation: 9 }]);
  });

  it("audits at once after an event that contradicts the applied state, and only then", async () => {
    await using rig = started();
    for (const isContradicted of [false, true]) {
      rig.datapath.isContradicted = isContradicted;
      rig.network.onEvent(routeIsGone("weft0"));
      await turns();
      assert.deepEqual(rig.audits, isContradicted ? [0] : []);
    }
  });

  it("waits before it compares an event about the keeper's links", async () => {
    await using rig = started();
    rig.network.onEvent(routeIsGone("wv01"));
    await rig.pass(SETTLE_MS - 1);
    assert.deepEqual(rig.compared, []);
    await rig.pass(1);
    assert.deepEqual(rig.audits, [SETTLE_MS]);
  });

  it("reports events about links, and audits after lost events", async () => {
    await using rig = started();
    rig.datapath.isContradicted = false;
    rig.datapath.linkEvents = 0;
    rig.network.onEvent(routeIsGone("weft0"));
    rig.network.onEvent({
      kind: "address",
      device: "eth7",
      address: "10.0.0.1/8",
      isDeleted: false,
      isOwn: false,
    });
    rig.network.onGap();
    await turns();
    assert.equal(rig.datapath.linkEvents, 2);
    assert.deepEqual(rig.audits, [0]);
  });

  it("pauses after an audit, also for events that come during it", async () => {
    await using rig = started({ tookMs: 40 });
    rig.datapath.duringAudit = async () => rig.network.onGap();
    rig.network.onGap();
    await turns();
    await rig.pass(800, 100);
    assert.deepEqual(rig.audits, [0, 440, 880]);
  });

  // Users need a repair within a second. Audits take no more of a core than that demands, and never over a third.
  for (const [tookMs, shareMax, periodMsMax] of [
    [20, 0.1, 1_000],
    [200, 0.2, 1_000],
    [1_000, 1 / 3, 3_000],
  ] as const) {
    it(`gives audits of ${tookMs} ms ${Math.round(shareMax * 100)} % of a core under endless damage`, async () => {
      await using rig = started({ tookMs });
      for (let step = 0; step < 1_000 && rig.audits.length < 4; step++) {
        rig.network.onEvent(routeIsGone("weft0"));
        await rig.pass(20);
      }
      const [first = 0, , , fourth = Infinity] = rig.audits;
      const periodMs = (fourth - first) / 3;
      assert.ok(tookMs / periodMs <= shareMax && periodMs <= periodMsMax, rig.audits.join());
    });
  }

  it("polls settings without events, and repeats repairs that do not last less often", async () => {
    await using rig = started();
    await rig.pass(2_000, 200);
    assert.equal(rig.audits.length, 1, "only the first audit");
    rig.datapath.drifted = true;
    rig.datapath.repairs = [{ text: "x was 0 instead of 1" }];
    await rig.pass(1_000, 200);
    assert.ok(rig.audits.length > 1);
    // Otherwise there would be one for each poll.
    await rig.pass(60_000, 200);
    assert.ok(rig.audits.length <= 11, rig.audits.join());
  });

  it("audits regularly, and less often if audits take long", async () => {
    for (const [tookMs, intervalMs] of [
      [0, 30_000],
      [2_000, 200_000],
    ] as const) {
      await using rig = started({ tookMs });
      await rig.pass(600_000, 1_000);
      const [before = 0, last = 0] = rig.audits.slice(-2);
      assert.ok(
        last - before >= intervalMs && last - before <= intervalMs + 5_000,
        rig.audits.join(),
      );
    }
  });

  it("audits after lost events of nftables as soon as after a lost table", async () => {
    await using rig = started({ tookMs: 40 });
    for (let gaps = 0; gaps < 2; gaps++) {
      rig.nft.onGap();
      await turns();
    }
    await rig.pass(100, 20);
    assert.deepEqual(rig.audits, [0, 120]);
  });

  it("leaves no timer when it stops", async () => {
    const rig = started();
    rig.network.onEvent(routeIsGone("wv01"));
    await rig[Symbol.asyncDispose]();
    assert.deepEqual(rig.clock.pending(), []);
  });
});
