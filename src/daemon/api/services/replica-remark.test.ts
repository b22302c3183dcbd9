/** The remark that each replica has its own data. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { diagnoser } from "../../../manager/causes/diagnosis.ts";
import { testApi, textOf } from "../testing/test-api.ts";

const api = testApi();
const REMARK = /each replica of db has its own data in volume data,/;

function specOf(Replicas: number, mount: object = {}, Labels: object = {}) {
  const Mounts = [{ Type: "volume", Source: "data", Target: "/data", ...mount }];
  const TaskTemplate = { ContainerSpec: { Image: "postgres", Mounts } };
  return { Name: "db", Labels, TaskTemplate, Mode: { Replicated: { Replicas } } };
}

async function warningsOf(path: string, spec: object): Promise<string> {
  return JSON.stringify((await api.post(path, spec))["Warnings"] ?? []);
}

async function scale(replicas: number): Promise<string> {
  const version = textOf((await api.get("/services/db"))["Version"]?.["Index"]);
  return warningsOf(`/services/db/update?version=${version}`, specOf(replicas));
}

it("only the update that grows a service beyond one replica has the remark", async () => {
  assert.equal(await warningsOf("/services/create", specOf(1)), "[]");
  assert.match(await scale(2), REMARK);
  assert.equal(await scale(3), "[]");
  assert.equal(await scale(1), "[]");
});

it("a new service has the remark in 'weft why' too, because a stack's first deploy prints none", async () => {
  assert.match(await warningsOf("/services/create", specOf(2)), REMARK);
  const snapshot = api.backend.store.view();
  const { remarks } = diagnoser(snapshot, 0)(snapshot.list("service")[0] ?? assert.fail());
  assert.match(remarks.join(), REMARK);
});

const NFS = { DriverConfig: { Name: "local", Options: { type: "nfs", device: ":/data" } } };
for (const [what, spec] of Object.entries({
  "a volume for each slot": specOf(2, { Source: "data-{{ .Task.Slot }}" }),
  "a read-only volume": specOf(2, { ReadOnly: true }),
  "a volume on NFS": specOf(2, { VolumeOptions: NFS }),
  "a cache": specOf(2, {}, { "weft.failover.after": "0" }),
})) {
  it(`${what} gets no remark`, async () => {
    assert.equal(await warningsOf("/services/create", spec), "[]");
  });
}
