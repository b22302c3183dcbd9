import assert from "node:assert/strict";
import { afterEach, beforeEach, test } from "node:test";
import type { NetworkID } from "../../base/ids.ts";
import { silentLogger } from "../../base/logger.ts";
import { FakeClock } from "../../base/testing/fake-clock.ts";
import type { Mesh } from "../../shared/mesh/mesh.ts";
import { makeOverlay, withOverlays } from "../../shared/mesh/testing/mesh-parts.ts";
import type { AssignedAttachment, AttachmentClient } from "../../shared/protocol/assignment.ts";
import { FakeEngine } from "../engine/testing/fake-engine.ts";
import { NodeAttachments } from "./attachments.ts";
import { FactTable } from "./facts.ts";
import { makeMesh } from "./testing/fakes.ts";

const PLACE = {
  attachmentID: "a1",
  networkID: "lan-id",
  networkName: "lan",
  addresses: ["10.7.0.5"],
};
const REQUEST = { network: "lan", containerName: "mine", aliases: [] };

/** The mesh after the address was assigned, and whether this node has it. */
function meshWith(...ids: readonly string[]): Mesh {
  const container = (taskID: string, nodeIndex: number) => ({
    taskID,
    taskName: "mine",
    aliases: ["container-1"],
    address: "10.7.0.5",
    nodeIndex,
    state: "live" as const,
  });
  const containers = [container("other", 2), ...ids.map((id) => container(id, 1))];
  return withOverlays(makeMesh(1), makeOverlay({ subnets: ["10.7.0.0/24"], containers }));
}

let facts: FactTable;
let clock: FakeClock;
let engine: FakeEngine;
let released: string[];
let attachments: NodeAttachments;

beforeEach(() => {
  facts = new FactTable({ mesh: meshWith() });
  clock = new FakeClock();
  engine = new FakeEngine();
  released = [];
  attachments = new NodeAttachments({
    facts,
    nodeID: "node-1",
    engine,
    clock,
    log: silentLogger,
  });
});
afterEach(() => attachments.stop());

const client = (answer: () => Promise<AssignedAttachment>): AttachmentClient => ({
  attach: answer,
  detach: (ids) => void released.push(...ids),
  reportContainer: (id, { name, containerID }) =>
    void released.push(`${id} is ${name}, ${containerID}`),
});

async function settled(): Promise<readonly string[]> {
  await attachments.idle();
  return released;
}

test("a network that each node makes by itself is made for a user's container", async () => {
  const localNetwork = {
    id: "vlan-id" as NetworkID,
    name: "vlan",
    driver: "ipvlan",
    driverOptions: {},
    labels: {},
    internal: false,
    ipv6Enabled: false,
  };
  const place = { ...PLACE, networkName: "vlan", addresses: [], localNetwork };
  attachments.setClient(client(async () => place));
  assert.deepEqual(await attachments.attach(REQUEST), place);
  assert.deepEqual([...engine.networks.keys()], ["vlan"]);
});

test("a place is kept until its container could be there, and given back when none is", async () => {
  attachments.setClient(client(async () => PLACE));
  facts.set("mesh", meshWith("a1"));
  assert.deepEqual(await attachments.attach(REQUEST), PLACE);
  assert.deepEqual([...engine.networks.keys()], ["lan"]);
  attachments.markDirty();
  assert.deepEqual(await settled(), []);
  attachments.settle("a1");
  assert.deepEqual(await settled(), ["a1"], "another node's is left alone");
});

test("a place that the mesh knows before its answer has come is not given back", async () => {
  const answer = Promise.withResolvers<typeof PLACE>();
  attachments.setClient(client(() => answer.promise));
  const asked = attachments.attach(REQUEST);
  facts.set("mesh", meshWith("a1"));
  attachments.markDirty();
  assert.deepEqual(await settled(), []);
  answer.resolve(PLACE);
  await asked;
  assert.deepEqual(await settled(), []);
});

test("a container that has the address keeps the place, running or not, until it is removed", async () => {
  attachments.setClient(client(async () => PLACE));
  facts.set("mesh", meshWith("a1"));
  await attachments.attach(REQUEST);
  const networks = [{ name: "lan", addresses: ["10.7.0.5"] }];
  const config = { name: "mine", taskID: "t", image: "nginx", labels: {}, env: [], mounts: [] };
  const containerID = await engine.create({ ...config, stopGraceMs: 0, networks });
  attachments.settle("a1");
  assert.deepEqual(await settled(), []);
  const container = engine.containers.get(containerID);
  assert.ok(container);
  engine.containers.set(containerID, { ...container, config: { ...container.config, name: "b" } });
  clock.advance(10_000);
  assert.deepEqual(await settled(), ["a1 is b, container-1"]);
  await engine.remove(containerID);
  clock.advance(10_000);
  assert.deepEqual(await settled(), ["a1 is b, container-1", "a1"]);
});

test("an attachment whose container was never confirmed is checked as well", async () => {
  attachments.setClient(client(async () => PLACE));
  facts.set("mesh", meshWith("a1"));
  await attachments.attach(REQUEST);
  clock.advance(60_000);
  assert.deepEqual(new Set(await settled()), new Set(["a1"]));
});

test("networks are known by name, id and the beginning of an id", () => {
  assert.equal(attachments.localName("lan"), "lan");
  assert.equal(attachments.localName("lan-id"), "lan");
  assert.equal(attachments.localName("lan-"), "lan");
  assert.equal(attachments.localName("wan"), undefined);
});

test("a network that was pruned while its container was stopped is there when that starts again", async () => {
  facts.set("mesh", meshWith("a1"));
  const config = { name: "mine", taskID: "x", image: "nginx", labels: {}, env: [], mounts: [] };
  const networks = [{ name: "lan", addresses: ["10.7.0.5"] }];
  await engine.ensureNetwork({ name: "lan", subnets: ["10.7.0.0/24"] });
  await engine.create({ ...config, stopGraceMs: 0, networks });
  engine.networks.delete("lan");
  attachments.markDirty();
  await settled();
  assert.ok(engine.networks.has("lan"));
});
