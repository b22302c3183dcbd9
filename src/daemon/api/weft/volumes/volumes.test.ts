import assert from "node:assert/strict";
import { it } from "node:test";
import { makeNode, makeTask } from "../../../../shared/cluster/testing/factories.ts";
import { testApi, textOf } from "../../testing/test-api.ts";
import type { VolumesAnswer } from "./volumes-answer.ts";

const api = testApi();
const POST = { method: "POST" };

/** db.1 has left its data on n2, and runs on n3. The service old.1 is removed. */
async function moved(): Promise<void> {
  const [n2, n3] = ["n2", "n3"].map((id) => makeNode({ id, hostname: id }));
  assert.ok(n2?.description && n3?.description);
  const { description } = n2;
  const claim = { volume: "data-1", service: "db", slot: 1 };
  const mounts = [{ type: "volume", source: "data-{{.Task.Slot}}", target: "/data" }] as const;
  const task = makeTask({
    nodeID: "n3",
    slot: 1,
    state: "running",
    spec: { containerSpec: { image: "db", mounts } },
  });
  await api.backend.store.update((tx) => {
    tx.put("node", {
      ...n2,
      description: { ...description, localVolumes: ["data-1", "logs", "spare"] },
      volumeClaims: [{ volume: "logs", service: "old", slot: 1 }],
    });
    tx.put("node", { ...n3, volumeClaims: [{ ...claim, left: [{ nodeID: n2.id, name: "n2" }] }] });
    tx.put("task", { ...task, serviceAnnotations: { name: "db", labels: {} } });
  });
}

async function copies(): Promise<readonly string[]> {
  const { Volumes } = (await api.get("/weft/volumes")) as unknown as VolumesAnswer;
  return Volumes.map(
    (it) =>
      `${it.Name} ${it.Hostname} ${it.NodeState}: ${[it.Users, it.KeptFor, it.LeftBy].join("|")}`,
  );
}

it("lists each node's volumes with their users, also those of a node without a list", async () => {
  await moved();
  assert.deepEqual(await copies(), [
    "data-1 n2 ready: ||db.1",
    "data-1 n3 ready: db.1||",
    "logs n2 ready: |old.1|",
    "spare n2 ready: ||",
  ]);
  assert.deepEqual((await api.get("/weft/volumes"))["Unlisted"], ["n1", "n3"]);
});

it("remembers the data of a removed node until a user gives it up", async () => {
  await moved();
  await api.get("/nodes/n2?force=true", { method: "DELETE" });
  const used = "data-1 n3 ready: db.1||";
  assert.deepEqual(await copies(), ["data-1 n2 removed: ||db.1", used, "logs n2 removed: |old.1|"]);
  await api.get("/weft/volumes/forget?volume=logs&node=n2", POST);
  assert.deepEqual(await copies(), ["data-1 n2 removed: ||db.1", used]);
  await api.get("/weft/volumes/forget?volume=data-1&node=n2", POST);
  assert.deepEqual(await copies(), [used]);
});

it("refuses to forget a copy that is in use or unknown", async () => {
  await moved();
  assert.deepEqual(await api.refusal("/weft/volumes/forget?volume=data-1&node=n3", POST), [
    409,
    "a task uses volume data-1 on n3: name the copy to give up",
  ]);
  assert.equal((await api.refusal("/weft/volumes/forget?volume=logs&node=n3", POST))[0], 404);
});

const START_FIRST = { Order: "start-first" };

for (const [what, service, mount, warning] of [
  ["an update", { UpdateConfig: START_FIRST }, {}, /^with the update order .* volume data at/],
  ["a rollback", { RollbackConfig: START_FIRST }, {}, /^with the rollback order/],
  ["stop-first", {}, {}, /^$/],
  ["a reader", { UpdateConfig: START_FIRST }, { ReadOnly: true }, /^$/],
  ["a volume for each task", { UpdateConfig: START_FIRST }, { Source: "{{.Task.ID}}" }, /^$/],
] as const) {
  it(`warns of start-first only if two tasks would write to one volume: ${what}`, async () => {
    const Mounts = [{ Type: "volume", Source: "data", Target: "/data", ...mount }];
    const spec = { Name: "db", TaskTemplate: { ContainerSpec: { Image: "db", Mounts } } };
    const { Warnings } = await api.post("/services/create", { ...spec, ...service });
    assert.match(textOf(Warnings?.["0"] ?? ""), warning);
  });
}

it("refuses an unknown policy", async () => {
  const set = async (name: string) =>
    (await api.refusal(`/weft/volumes/policy?name=${name}`, POST)).join();
  assert.match(await set("keep"), /must be stay or leave/);
  assert.deepEqual(await api.get("/weft/volumes/policy"), {
    Policy: "stay",
    IsChosen: false,
  });
});
