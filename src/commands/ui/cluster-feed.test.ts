import assert from "node:assert/strict";
import { test } from "node:test";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import type { OverviewAnswer } from "../../daemon/api/weft/reports/overview-answer.ts";
import { ClusterFeed, carriedSince } from "./cluster-feed.ts";
import { pointsOf } from "./page/chart-points.ts";
import { aCause, aNode, aService } from "./testing/ui-objects.ts";
import type { FeedMessage } from "./ui-state.ts";

const turn = () => new Promise<void>((resolve) => setImmediate(resolve));

function feedOf(answer: () => Partial<OverviewAnswer>) {
  const clock = new FakeClock();
  const asked: string[] = [];
  const measured: number[] = [];
  const empty = { At: 0, Nodes: [], Services: [], Tasks: [], Traffic: {}, Marks: [] };
  const ask = async (path: string) => {
    if (path === "/weft/stats") measured.push(clock.monotonic());
    else asked.push(path);
    return { ...empty, ...answer() };
  };
  return { clock, asked, measured, feed: new ClusterFeed({ clock, ask, showsLogs: true }) };
}

test("the daemon is asked once a second for all pages together, and not at all without one", async () => {
  const { clock, asked, feed } = feedOf(() => ({}));
  const seen: FeedMessage["kind"][][] = [[], []];
  const unfollow = seen.map((kinds) =>
    feed.follow(({ kind }) => kind === "usage" || kinds.push(kind)),
  );
  await turn();
  clock.advance(1_000);
  await turn();
  assert.deepEqual(asked, ["/weft/overview?history=true", "/weft/overview"]);
  assert.deepEqual(seen, [
    ["state", "change"],
    ["state", "change"],
  ]);
  for (const end of unfollow) end();
  clock.advance(60_000);
  await turn();
  assert.equal(asked.length, 2);
  feed.follow(() => {});
  await turn();
  assert.equal(asked.at(-1), "/weft/overview?history=true", "the time without a page is asked for");
});

test("a daemon that does not answer is reported, and asked again", async () => {
  let isRefusing = true;
  const { clock, feed } = feedOf(() => {
    if (isRefusing) throw new Error("connection refused");
    return {};
  });
  const seen: FeedMessage[] = [];
  feed.follow((message) => message.kind === "usage" || seen.push(message));
  await turn();
  assert.deepEqual(seen, [{ kind: "problem", message: "connection refused" }]);
  isRefusing = false;
  clock.advance(1_000);
  await turn();
  assert.equal(seen.at(-1)?.kind, "state");
});

test("a page that opens while the daemon is away learns at once that the state is outdated", async () => {
  let isRefusing = false;
  const { clock, feed } = feedOf(() => (isRefusing ? assert.fail("connection refused") : {}));
  feed.follow(() => {});
  await turn();
  isRefusing = true;
  clock.advance(1_000);
  await turn();
  const kinds: string[] = [];
  feed.follow(({ kind }) => kinds.push(kind));
  assert.deepEqual(kinds, ["state", "problem", "usage"]);
});

test("CPU and memory are measured every five seconds while a page is open, and a failure leaves no figure", async () => {
  let isRefusing = false;
  const Services = [{ ID: "web", CPUPercent: 7 }] as never;
  const { clock, measured, feed } = feedOf(() => (isRefusing ? assert.fail("away") : { Services }));
  const seen: unknown[] = [];
  const unfollow = feed.follow((message) => {
    if (message.kind !== "usage") return;
    seen.push([message.usage.services["web"]?.CPUPercent, message.usage.problem]);
  });
  for (let second = 0; second < 20; second++) {
    await turn();
    isRefusing = true;
    if (second === 7) unfollow();
    clock.advance(1_000);
  }
  assert.equal(measured.length, 2);
  assert.deepEqual(seen, [
    [7, undefined],
    [undefined, "away"],
  ]);
});

test("counters that begin anew, and those of a node that is new here, add nothing", () => {
  const before = { n1: { "tcp/80": [5, 50] }, n2: { "tcp/80": [7, 70] } } as const;
  const now = {
    n1: { "tcp/80": [8, 90], "tcp/443": [1, 10] },
    n2: { "tcp/80": [2, 20] },
    n3: { "tcp/80": [100, 1_000] },
  } as const;
  assert.deepEqual(carriedSince(before, now), { "tcp/80": [3, 40], "tcp/443": [1, 10] });
});

/** The chart of two nodes with 5 connections a second each, after three minutes. The second minute is disturbed. */
async function chartWith(disturbed: (answer: Partial<OverviewAnswer>) => Partial<OverviewAnswer>) {
  let second = 0;
  const { clock, feed } = feedOf(() => {
    const counters = { "tcp/80": [5 * second, 0] } as const;
    const Nodes = [aNode("n1"), aNode("n2")];
    const answer = { At: second * 1_000, Nodes, Traffic: { n1: counters, n2: counters } };
    return second >= 60 && second < 120 ? disturbed(answer) : answer;
  });
  feed.follow(() => {});
  await turn();
  while (++second < 180) {
    clock.advance(1_000);
    await turn();
  }
  const seen: FeedMessage[] = [];
  feed.follow((message) => seen.push(message));
  const { at: now, steps } = seen.find((one) => one.kind === "state")?.state ?? assert.fail();
  return pointsOf({ now, steps, ports: ["tcp/80"], field: 0 })[1]
    .slice(-13)
    .map((rate) => rate ?? "-")
    .join(" ");
}

test("a chart has a gap where the daemon or a node did not answer, and no peak after it", async () => {
  const withoutN2 = ({ Traffic, ...rest }: Partial<OverviewAnswer>) => ({
    ...rest,
    Traffic: { n1: Traffic?.["n1"] ?? {} },
  });
  const gap = "- 10 10 10 10 - - - - 10 10 10 10";
  assert.equal(await chartWith(() => assert.fail("away")), gap);
  assert.equal(await chartWith(withoutN2), gap);
  assert.equal(await chartWith((answer) => ({ ...answer, At: 59_000 })), gap);
  const Nodes = [aNode("n1"), aNode("n2", { State: "down" })];
  assert.equal(
    await chartWith((answer) => ({ ...withoutN2(answer), Nodes })),
    "- 10 10 10 10 5 5 5 5 10 10 10 10",
  );
});

test("a chart begins with the nodes' first step, and a later step without traffic is 0", async () => {
  const History = [15_000, 45_000].map((At) => ({ At, Ports: { "tcp/80": [30, 0] } as const }));
  const seen: FeedMessage[] = [];
  feedOf(() => ({ At: 50_000, History })).feed.follow((message) => seen.push(message));
  await turn();
  const { at: now, steps } = seen.find((one) => one.kind === "state")?.state ?? assert.fail();
  assert.deepEqual(pointsOf({ now, steps, ports: ["tcp/80"], field: 0 })[1].slice(-4), [
    null,
    2,
    0,
    6,
  ]);
});

test("a cause has its log lines, except with --no-logs and on a worker", async () => {
  const cause = aCause("exits with status 1");
  const Output = { Of: "web.1", Lines: ["\x1b[31mno table"] };
  const linesWith = async (showsLogs: boolean, isWorker: boolean) => {
    const ask = async (path: string) => {
      if (path !== "/weft/why")
        return {
          Nodes: [],
          Services: [aService("web", { Causes: [cause] })],
          Tasks: [],
          Traffic: {},
        };
      if (isWorker) throw new Error("This node is not a swarm manager.");
      return { Services: [{ ID: "web", Causes: [aCause("another"), { ...cause, Output }] }] };
    };
    const seen: FeedMessage[] = [];
    new ClusterFeed({ clock: new FakeClock(), ask, showsLogs }).follow((one) => seen.push(one));
    await turn();
    const { services } = seen.find((one) => one.kind === "state")?.state ?? assert.fail();
    return Object.values(services)[0]?.Causes[0]?.Output?.Lines;
  };
  assert.deepEqual(await linesWith(true, false), ["no table"]);
  assert.equal(await linesWith(false, false), undefined);
  assert.equal(await linesWith(true, true), undefined);
});
