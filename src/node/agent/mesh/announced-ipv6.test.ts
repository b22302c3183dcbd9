import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import type { MeshEndpoint } from "../../../shared/mesh/mesh.ts";
import { makeMeshEndpoint, mapServices } from "../../../shared/mesh/testing/mesh-parts.ts";
import { desiredEndpoints } from "../../datapath/desired/desired.ts";
import { answeredPorts, NextHops } from "../../datapath/desired/reachable-endpoints.ts";
import { makeFacts, SUBNET6 } from "../../datapath/testing/datapath-views.ts";
import { FakeNode } from "../testing/fake-node.ts";
import { addressOf, makeMesh } from "../testing/fakes.ts";
import type { EndpointOverride } from "./corrected-mesh.ts";

const ipv6Ports = ["tcp/80"];

/** The returned function sets the managers' and the gossip's state of another node's task, and returns its IPv6 clients' fate. */
async function startNode(t: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), "weft-ipv6-"));
  const node = await new FakeNode(directory).start();
  t.after(async () => {
    await node.agent.stop();
    rmSync(directory, { recursive: true });
  });
  let revision = 0;
  return async (known: Partial<MeshEndpoint>, announced?: EndpointOverride) => {
    const endpoints = [
      makeMeshEndpoint({ taskID: "t1", address: addressOf("t1"), nodeIndex: 2, ...known }),
    ];
    node.agent.onMesh(mapServices(makeMesh(++revision, [8080]), (one) => ({ ...one, endpoints })));
    node.announce(new Map(announced && [["t1", announced]]));
    await node.settle();
    const view = { ...(node.datapath.last ?? assert.fail()), subnet6: SUBNET6 };
    const [port] = answeredPorts(view, new NextHops(view, new Set()));
    if (port?.targets6.length === 1) return "served";
    const addresses = [...desiredEndpoints(view, makeFacts(view)).keys()];
    return addresses.some((address) => address.includes(":")) ? "kept" : "disconnected";
  };
}

test("a new task keeps its IPv6 connections if managers learn its start before its IPv6 ports", async (t) => {
  const after = await startNode(t);
  assert.equal(await after({ state: "starting" }, { state: "ready", ipv6Ports }), "served");
  assert.equal(await after({ state: "live" }), "kept");
  assert.equal(await after({ state: "live" }), "kept");
  assert.equal(await after({ state: "live", ipv6Ports }), "served");
});

test("a new task that drains keeps its IPv6 connections until it is gone", async (t) => {
  const after = await startNode(t);
  await after({ state: "starting" }, { state: "ready", ipv6Ports });
  assert.equal(await after({ state: "starting" }, { state: "draining" }), "kept");
  assert.equal(await after({ state: "starting" }, { state: "gone" }), "disconnected");
});

test("a task without IPv6 ports gets no IPv6 route", async (t) => {
  const after = await startNode(t);
  await after({ state: "starting" }, { state: "ready", ipv6Ports: [] });
  assert.equal(await after({ state: "live" }), "disconnected");
});
