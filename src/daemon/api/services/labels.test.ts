/** Labels that are meant for Weft and would have no effect. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Labels } from "../../../shared/cluster/objects.ts";
import { makeNode, makeService } from "../../../shared/cluster/testing/factories.ts";
import { testApi, textOf } from "../testing/test-api.ts";

const api = testApi();
const { get, post, put } = api;

const refusal = (path: string, body: object) =>
  api.refusal(path, { method: "POST", body: JSON.stringify(body) });

function specWith(Labels: Labels, ofContainers: Labels = {}) {
  const ContainerSpec = { Image: "nginx", Labels: ofContainers };
  return { Name: "web", Labels, TaskTemplate: { ContainerSpec } };
}

async function updatePath(object: string): Promise<string> {
  return `${object}/update?version=${textOf((await get(object))["Version"]?.["Index"])}`;
}

const ON_THE_SERVICE = "on the service, with --label or under deploy.labels in a stack file";
const MISTAKES: readonly (readonly [service: Labels, containers: Labels, message: string])[] = [
  [
    { "Weft.Publish.Allow": "10.0.0.0/8" },
    {},
    "label Weft.Publish.Allow has no effect: write weft.publish.allow",
  ],
  [
    { "weft.publish.allow": "10.0.0.1, 0.0.0.0" },
    {},
    "label weft.publish.allow: 0.0.0.0 matches no client. Write 0.0.0.0/0 for all IPv4 clients and ::/0 for all IPv6 clients, or 127.0.0.1 for only the hosts' own processes",
  ],
  [
    {},
    { "weft.publish.allow": "10.0.0.0/8" },
    `label weft.publish.allow has no effect on containers: set it ${ON_THE_SERVICE}`,
  ],
  [
    { "weft.publish.allow": "" },
    {},
    "label weft.publish.allow: the value is empty: name an address or a network, or remove it",
  ],
  [{ "weft.hold": "yes" }, {}, 'label weft.hold: "yes" is none of true, prepared, false'],
  [
    {},
    { weft_hold: "true" },
    `label weft_hold has no effect on containers: set weft.hold ${ON_THE_SERVICE}`,
  ],
];

it("quotes and empty values are stored as typed if the label's parser reads that", async () => {
  const kept = { "weft.balance.sticky": '"client"', "weft.after": "", team: '"a"' };
  const typed = { "weft.hold": '"true"', "weft.publish.allow": "'10.0.0.1'", "weft.schedule": "" };
  const ofContainers = { "weft.container.pid": '"host"', "weft.container.ipc": "" };
  const spec = specWith({ ...kept, ...typed }, ofContainers);
  await post("/services/create", spec);
  const created = (await get("/services/web"))["Spec"];
  assert.deepEqual(created?.["Labels"], {
    ...kept,
    "weft.hold": "true",
    "weft.publish.allow": "10.0.0.1",
  });
  assert.deepEqual(created?.["TaskTemplate"]?.["ContainerSpec"]?.["Labels"], {
    ...ofContainers,
    "weft.container.pid": "host",
  });
  await post(await updatePath("/services/web"), spec);
  assert.deepEqual((await get("/services/web"))["Spec"], created);
});

for (const [labels, ofContainers, message] of MISTAKES) {
  describe(`the labels ${JSON.stringify([labels, ofContainers])}`, () => {
    const spec = specWith(labels, ofContainers);

    it("are refused in a new service, and when an update adds them", async () => {
      assert.deepEqual(await refusal("/services/create", spec), [400, message]);
      await post("/services/create", specWith({}));
      assert.deepEqual(await refusal(await updatePath("/services/web"), spec), [400, message]);
    });

    it("cause a warning when a service that has them is updated or rolled back", async () => {
      const service = makeService({ id: "web", name: "web", ports: [] });
      const { taskTemplate } = service.spec;
      const containerSpec = { ...taskTemplate.containerSpec, labels: ofContainers };
      const stored = { ...service.spec, labels, taskTemplate: { ...taskTemplate, containerSpec } };
      await put({ ...service, spec: stored });
      const update = async (body: object) => await post(await updatePath("/services/web"), body);
      const scaled = { ...spec, Mode: { Replicated: { Replicas: 3 } } };
      assert.deepEqual(await update(scaled), { Warnings: [message] });
      assert.deepEqual(await update(specWith({})), { Warnings: null });
      assert.deepEqual(await update(scaled), { Warnings: [message] });
    });
  });
}

it("users' own labels, and containers' copies of the service's labels, cause no warning", async () => {
  const labels = { "weft-team": "a", "weft.publish.allow": "10.0.0.0/8" };
  const spec = specWith(labels, { ...labels, "weft.other": "1" });
  assert.equal((await post("/services/create", spec))["Warnings"], undefined);
});

it("a network cannot get a label that only services have", async () => {
  const network = { Name: "net", Driver: "overlay", Labels: { "weft.publish.allow": "10.0.0.1" } };
  assert.deepEqual(await refusal("/networks/create", network), [
    400,
    `label weft.publish.allow has no effect on networks: set it ${ON_THE_SERVICE}`,
  ]);
});

it("a node cannot get such a label, but a node that has one can be drained", async () => {
  const labels = { "weft.hold": "true" };
  await api.backend.store.update((tx) => tx.put("node", makeNode({ id: "n2", labels })));
  const drained = { Role: "worker", Availability: "drain", Labels: labels };
  await post(await updatePath("/nodes/n2"), drained);
  const added = { ...drained, Labels: { ...labels, "weft.publish.address": "eth1" } };
  const [status, message] = await refusal(await updatePath("/nodes/n2"), added);
  assert.equal(status, 400);
  assert.match(String(message), /no effect on nodes: .* --publish-default-address$/);
});
