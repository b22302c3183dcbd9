/** The time of the stop signal beside traffic that does not end, with a grace period of 30 s. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, it } from "node:test";
import type { Task } from "../../../shared/cluster/objects.ts";
import {
  makeIngress,
  makeMeshEndpoint,
  makeMeshService,
} from "../../../shared/mesh/testing/mesh-parts.ts";
import type { ConnectionState } from "../../datapath/index.ts";
import { httpConnection, httpStream, tlsConnection } from "../testing/connection-states.ts";
import { FakeNode } from "../testing/fake-node.ts";
import { makeMesh, makeTask } from "../testing/fakes.ts";

const GRACE_S = 30;

let directory: string;
let node: FakeNode;
beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), "weft-drain-limit-"));
  node = await new FakeNode(directory).start();
  node.agent.onMesh(makeMesh(1));
});
afterEach(async () => {
  await node.agent.stop();
  rmSync(directory, { recursive: true });
});

/** The task's traffic at each second of its stop. */
type Course = (seconds: number) => ConnectionState | "no state" | "datagrams";

interface Stop {
  readonly desiredState?: Task["desiredState"];
  readonly labels?: Readonly<Record<string, string>>;
  readonly isLast?: true;
  readonly restartsAt?: number;
}

function show(traffic: ReturnType<Course>): void {
  const isUDP = traffic === "datagrams";
  node.sockets = {
    served: new Set([isUDP ? "udp/80" : "tcp/80"]),
    listeners: [],
    served6: new Set(),
    addresses6: new Set(),
    connections: new Map([[80, new Set(isUDP ? [] : ["client"])]]),
    associations: new Map(),
    unread: new Set(isUDP ? [80] : []),
  };
  node.connections.clear();
  if (typeof traffic !== "string") node.connections.set("80 client", traffic);
}

async function signalSeconds(course: Course, stop: Stop = {}): Promise<number> {
  const { desiredState = "shutdown", labels = {} } = stop;
  const { spec } = makeTask("t1");
  const task = makeTask("t1", {
    spec: { ...spec, containerSpec: { ...spec.containerSpec, stopGracePeriod: GRACE_S * 1e9 } },
    serviceAnnotations: { name: "web", labels },
  });
  show(course(0));
  await node.assign(task);
  if (stop.isLast) node.last.add("t1");
  let seconds = 0;
  while (node.phaseOf("t1") === "running" && seconds < 2 * GRACE_S) {
    if (seconds === stop.restartsAt) await node.restart();
    if (node.reporter.statuses.at(-1)?.status.renewed) node.last.clear();
    await node.assign(node.last.has("t1") ? task : { ...task, desiredState });
    seconds += 1;
    show(course(seconds));
    node.clock.advance(1_000);
    await node.settle();
  }
  return seconds;
}

const request: Course = () => httpConnection(1, 0);
const sending =
  (record: ConnectionState["record"]): Course =>
  (seconds) =>
    tlsConnection({ record, sent: seconds * 100_000, sentMs: 0 });

const STREAMS: Readonly<Record<string, Course>> = {
  "an event stream": httpStream,
  "a sensor": (seconds) =>
    tlsConnection({
      record: { protocol: "other", unansweredBytes: 12 + seconds * 12 },
      received: 500 + seconds * 12,
      receivedMs: 0,
    }),
  "an encrypted stream": sending({ protocol: "opaque", unansweredBytes: 0 }),
  "an upgraded connection": sending({ protocol: "upgraded", unansweredBytes: 0 }),
  "a connection without a state": () => "no state",
  "a flood of datagrams": () => "datagrams",
};

for (const [name, stream] of Object.entries(STREAMS)) {
  it(`${name} delays the signal by 10 s`, async () => {
    assert.equal(await signalSeconds(stream), 10);
  });

  it(`${name} delays the signal by 3 s when the service is scaled to 0`, async () => {
    assert.equal(await signalSeconds(stream, { desiredState: "remove" }), 3);
  });

  it(`${name} gets the time that the label asks for`, async () => {
    const labels = { "weft.drain.timeout": "15s" };
    assert.equal(await signalSeconds(stream, { desiredState: "remove", labels }), 15);
  });
}

it("a stream gets 10 s when the service shrinks and another task stays", async () => {
  node.agent.onMesh(makeMesh(2, [8080], ["t1", "t2"]));
  assert.equal(await signalSeconds(httpStream, { desiredState: "remove" }), 10);
});

it("a stream gets 3 s when all replicas are scaled to 0, and the others still drain", async () => {
  const endpoints = ["t1", "t2"].map((taskID, index) =>
    makeMeshEndpoint({ taskID, address: `10.0.0.${index + 1}`, state: "draining" }),
  );
  const services = [makeMeshService({ serviceID: "service-1", endpoints })];
  node.agent.onMesh({ ...makeMesh(2), networks: [makeIngress({ services })] });
  assert.equal(await signalSeconds(httpStream, { desiredState: "remove" }), 3);
});

it("a stream gets the grace period if the label waits for every connection", async () => {
  const labels = { "weft.drain.idle": "none" };
  assert.equal(await signalSeconds(httpStream, { labels }), GRACE_S);
});

it("the only task's two waits share the 10 s, and the second one has a moment", async () => {
  assert.equal(await signalSeconds(httpStream, { isLast: true }), 11);
});

it("a restart of the daemon does not extend the 10 s", async () => {
  assert.equal(await signalSeconds(httpStream, { restartsAt: 6 }), 10);
});

it("an HTTP request gets the grace period, also when the service is scaled to 0", async () => {
  assert.equal(await signalSeconds(request, { desiredState: "remove" }), GRACE_S);
});

it("an HTTP request keeps its time when its client closes one direction", async () => {
  const course: Course = (seconds) => (seconds < 2 ? request(seconds) : "no state");
  assert.equal(await signalSeconds(course), GRACE_S);
});

it("a slow request's response without a length gets 10 s from its start", async () => {
  const course: Course = (seconds) => (seconds < 15 ? request(seconds) : httpStream());
  assert.equal(await signalSeconds(course), 25);
});
