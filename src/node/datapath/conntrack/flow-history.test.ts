import assert from "node:assert/strict";
import { test } from "node:test";
import { KEPT_MS } from "../../../kernel/conntrack/closed-connections.ts";
import type { FlowCount } from "../../../kernel/conntrack/flow-counts.ts";
import { HISTORY_STEP_MS } from "../../../shared/mesh/traffic-history.ts";
import { makeEndpoint, makeService, makeView } from "../testing/datapath-views.ts";
import { FlowHistory } from "./flow-history.ts";

const count = (key: string, change: Partial<FlowCount> = {}): FlowCount => ({
  key,
  isAnswered: true,
  receivedPackets: 1,
  receivedBytes: 100,
  sentPackets: 1,
  sentBytes: 900,
  ...change,
});

test("each step has what a port carried, over all its endpoints, when the flows ended", () => {
  const history = new FlowHistory();
  const reported = 10 * HISTORY_STEP_MS;
  history.add(count("tcp 8080 10.255.0.3"), reported);
  history.add(count("tcp 8080 10.255.0.4"), reported + 1_000);
  history.add(count("udp 53 10.255.0.5", { isAnswered: false }), reported);
  const listed = [
    count("tcp 8080 10.255.0.3", { endedMsAgo: reported - HISTORY_STEP_MS * 4 }),
    count("tcp 8080 10.255.0.3"),
  ];
  assert.deepEqual(history.steps(reported, listed), [
    {
      at: reported - KEPT_MS,
      ports: [
        { port: "tcp/8080", connections: 2, bytes: 2_000 },
        { port: "udp/53", connections: 0, bytes: 1_000 },
      ],
    },
    { at: HISTORY_STEP_MS * 4, ports: [{ port: "tcp/8080", connections: 1, bytes: 1_000 }] },
  ]);
});

test("steps of more than 15 minutes ago are gone, also when nothing has come since", () => {
  const history = new FlowHistory();
  for (let step = 0; step < 200; step++) history.add(count("tcp 80 a"), step * HISTORY_STEP_MS);
  const kept = 60 - KEPT_MS / HISTORY_STEP_MS;
  assert.equal(history.steps(199 * HISTORY_STEP_MS, []).length, kept);
  assert.deepEqual(history.steps(500 * HISTORY_STEP_MS, []), []);
});

test("the services of a shared port have their own sums, also for a task that has ended", () => {
  const history = new FlowHistory();
  const ports = [{ protocol: "tcp", publishedPort: 53, targetPort: 53, sharer: 2 }] as const;
  for (const endpoints of [[makeEndpoint({ address: "10.255.0.4" })], []])
    history.follow(makeView({ services: [makeService(53, { ports, endpoints })] }));
  for (const address of ["10.255.0.3", "10.255.0.4"])
    history.add(count(`tcp 53 ${address}`), KEPT_MS);
  const [step] = history.steps(KEPT_MS, []);
  assert.deepEqual(
    step?.ports.map(({ port }) => port),
    ["tcp/53", "tcp/53#2"],
  );
});
