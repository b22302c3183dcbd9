import assert from "node:assert/strict";
import { it } from "node:test";
import { createLogger } from "../../../base/logger.ts";
import { Meters } from "../../../base/metrics/meters.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { type Conntrack, type Forget } from "../../../kernel/conntrack/conntrack.ts";
import { type FlowCount, flowKey } from "../../../kernel/conntrack/flow-counts.ts";
import type { NetworkChange } from "../../../kernel/routes/network-change.ts";
import { FlowMeter } from "../conntrack/flow-meter.ts";
import { HostSettings } from "../host/settings.ts";
import type { Plan } from "../plan/kernel-plan.ts";
import { KernelExecutor } from "./kernel-executor.ts";

const NOTHING: Plan = {
  additions: [],
  transaction: [],
  removals: [],
  forget: [],
  gone: [],
  isWaitOver: false,
};
const DEAD: Forget = { kind: "half-open-to", address: "10.255.0.9" };
const GONE: Pick<Plan, "forget" | "gone"> = { forget: [DEAD], gone: [DEAD.address] };
const DRAINING: Forget = { kind: "half-open-sctp-to", address: "10.255.0.8" };
const ROUTE = { table: "main", destination: "10.255.0.9", device: "wv1" };

/** Records the steps in order. `fails`: whether the kernel refuses all changes. */
function executor() {
  const done: string[] = [];
  const host = { fails: false };
  const clock = new FakeClock();
  const ended: FlowCount[] = [];
  const flows = new FlowMeter(
    {
      ended: () => ({ counts: ended.splice(0), isMore: false, isLossy: false }),
      list: async () => [],
      close() {},
    },
    clock,
  );
  const change = async (changes: readonly NetworkChange[]) => {
    if (changes.length > 0 && host.fails) throw new Error("refused");
    done.push(...changes.map((one) => JSON.stringify(one)));
  };
  const conntrack: Conntrack = {
    forget: async (forget) => {
      const words = forget.map((one) =>
        "address" in one ? `${one.kind} ${one.address}` : one.kind,
      );
      done.push(`forget ${words.join(", ")}`);
    },
    release: async (addresses) => {
      done.push(`release ${addresses.join(", ")}`);
      // The kernel reports the end of deleted flows too.
      ended.push(...addresses.map(flowTo));
      return 0;
    },
    reviewUDP: async () => {},
    close: async () => {},
  };
  const made = new KernelExecutor({
    nft: { run: async (transaction) => void done.push(transaction) },
    network: { change, remove: change },
    conntrack,
    flows,
    unanswered: { askAgain: () => done.push("ask again") },
    clock,
    meters: new Meters(),
    settings: new HostSettings("/nowhere"),
    log: createLogger({ level: "error", write: () => {} }),
  });
  return { executor: made, done, host, flows };
}

function flowTo(address: string): FlowCount {
  const carried = { receivedPackets: 1, receivedBytes: 60, sentPackets: 1, sentBytes: 60 };
  return { key: flowKey("tcp", 8080, address), isAnswered: true, ...carried };
}

it("deletes flows to a removed endpoint before its route, and wakes its clients after", async () => {
  const { executor: kernel, done } = executor();
  const removals: Plan["removals"] = [{ kind: "route.delete", route: ROUTE }];
  await kernel.execute({ ...NOTHING, ...GONE, removals, forget: [DRAINING, DEAD] });
  assert.equal(done.length, 3, done.join("\n"));
  assert.equal(done[0], "forget half-open-sctp-to 10.255.0.8, half-open-to 10.255.0.9");
  assert.match(done[1] ?? "", /route\.delete.*10\.255\.0\.9/);
  assert.equal(done[2], "release 10.255.0.9");
  assert.equal(kernel.hasPending, false);
});

it("counts the traffic of a new endpoint from 0, although a removed one had its address", async () => {
  const { executor: kernel, flows } = executor();
  await kernel.execute({ ...NOTHING, ...GONE });
  assert.deepEqual(await flows.totals(), new Map());
});

it("executes any number of deletions", async () => {
  const { executor: kernel, done } = executor();
  const gone = Array.from({ length: 12_000 }, (_, n) => `10.${n >> 8}.${n & 255}.1`);
  const forget = gone.map((address): Forget => ({ kind: "half-open-to", address }));
  await kernel.execute({ ...NOTHING, forget, gone });
  assert.deepEqual(
    done.map((line) => line.split(",").length),
    [12_000, 12_000],
  );
});

it("executes the deletions of a failed plan with the next one", async () => {
  const { executor: kernel, done, host } = executor();
  const additions: Plan["additions"] = [{ kind: "route.replace", route: ROUTE }];
  host.fails = true;
  await assert.rejects(kernel.execute({ ...NOTHING, additions, ...GONE }));
  assert.equal(kernel.hasPending, true);
  host.fails = false;
  done.length = 0;
  await kernel.execute({ ...NOTHING, forget: [DRAINING] });
  assert.deepEqual(done, [
    "forget half-open-to 10.255.0.9, half-open-sctp-to 10.255.0.8",
    "release 10.255.0.9",
  ]);
  assert.equal(kernel.hasPending, false);
});

it("executes the deletions of a repeatedly failed plan once", async () => {
  const { executor: kernel, done, host } = executor();
  const plan: Plan = { ...NOTHING, ...GONE, additions: [{ kind: "route.replace", route: ROUTE }] };
  host.fails = true;
  for (let attempt = 0; attempt < 3; attempt++)
    await assert.rejects(kernel.execute({ ...plan, forget: [{ ...DEAD }] }));
  host.fails = false;
  done.length = 0;
  await kernel.execute(plan);
  assert.deepEqual(done.slice(1), ["forget half-open-to 10.255.0.9", "release 10.255.0.9"]);
});

it("repeats packets of waiting clients after a failed plan", async () => {
  const { executor: kernel, done, host } = executor();
  const additions: Plan["additions"] = [{ kind: "route.replace", route: ROUTE }];
  host.fails = true;
  await assert.rejects(kernel.execute({ ...NOTHING, additions, isWaitOver: true }));
  assert.equal(kernel.hasPending, true);
  host.fails = false;
  done.length = 0;
  await kernel.execute(NOTHING);
  assert.deepEqual(done, ["ask again"]);
  assert.equal(kernel.hasPending, false);
});
