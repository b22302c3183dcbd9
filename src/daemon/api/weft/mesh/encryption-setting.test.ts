import assert from "node:assert/strict";
import { beforeEach, it } from "node:test";
import type { NetworkID, NodeID } from "../../../../base/ids.ts";
import { hasEncryption } from "../../../../manager/store/queries/encryption.ts";
import type { NodeDescription } from "../../../../shared/cluster/objects.ts";
import {
  makeAttachment,
  makeNode,
  makePort,
  makeService,
} from "../../../../shared/cluster/testing/factories.ts";
import { testApi, textOf } from "../../testing/test-api.ts";

const api = testApi();
const POST = { method: "POST" };
const ABLE = { encryption: { keys: [], sendsWith: 0 } };

beforeEach(() =>
  api.backend.store.update((tx) => {
    for (const { description = assert.fail(), ...node } of tx.list("node"))
      tx.put("node", { ...node, description: { ...description, ...ABLE } });
  }),
);

async function addNode(id: string, addr: string, facts: Partial<NodeDescription> = {}) {
  const { description = assert.fail(), ...node } = makeNode({ id, hostname: id, role: "manager" });
  await api.backend.store.update((tx) =>
    tx.put("node", {
      ...node,
      status: { ...node.status, addr },
      description: { ...description, ...ABLE, ...facts },
    }),
  );
}

const create = (Name: string, Options = {}) =>
  api.post("/networks/create", { Name, Driver: "overlay", Options });
const switchTo = (choice: string) => api.get(`/weft/encryption/${choice}`, POST);
const remarks = async () => textOf((await api.get("/weft/why"))["Remarks"]);

/** As the dispatcher of this and of the previous release decides it. */
function encrypted(): string {
  const networks = api.backend.store.view().list("network").filter(hasEncryption);
  return networks
    .map(({ spec }) => spec.name)
    .sort()
    .join(" ");
}

it("encrypts the ingress network and later networks, but no earlier one and none that opts out", async () => {
  await create("earlier");
  await switchTo("on");
  await create("shop_default");
  await create("fast", { encrypted: "false" });
  await api.post("/networks/create", { Name: "lan", Driver: "bridge", Scope: "swarm" });
  assert.equal(encrypted(), "ingress shop_default");
  await switchTo("off");
  await create("later");
  assert.equal(encrypted(), "ingress shop_default");
});

it("takes back the encryption of the ingress network only while nothing uses it", async () => {
  await switchTo("on");
  await switchTo("off");
  assert.equal(encrypted(), "");
  await switchTo("on");
  await api.backend.store.update((tx) => tx.put("service", makeService({ ports: [makePort()] })));
  await switchTo("off");
  assert.equal(encrypted(), "ingress");
});

it("encrypts an ingress network that replaces the first one", async () => {
  await switchTo("on");
  await api.backend.store.update((tx) => {
    for (const { id } of tx.list("network")) tx.delete("network", id);
  });
  await api.post("/networks/create", { Name: "entry", Driver: "overlay", Ingress: true });
  assert.equal(encrypted(), "entry");
});

it("shows a network with the options that its creator gave, which OpenTofu compares", async () => {
  await switchTo("on");
  const shownOptions = async (name: string, options: Record<string, string>) => {
    await create(name, options);
    const shown = (await api.get(`/networks/${name}`))["Options"] ?? {};
    return Object.keys(shown).filter((key) => !key.endsWith("vxlanid_list"));
  };
  const mtu = "com.docker.network.driver.mtu";
  assert.deepEqual(await shownOptions("small", { [mtu]: "1300" }), [mtu]);
  assert.deepEqual(await shownOptions("asked", { encrypted: "" }), ["encrypted"]);
  assert.equal(encrypted(), "asked ingress small");
});

it("leaves an ingress network in use as it is, and names the steps that encrypt it", async () => {
  const web = makeService({ name: "web", ports: [makePort()] });
  await api.backend.store.update((tx) => tx.put("service", web));
  const answer = await switchTo("on");
  assert.deepEqual(answer["Unencrypted"], ["ingress"]);
  assert.match(textOf(answer["Steps"]), /&& docker service rm web && weft encryption on'/);
  await api.backend.store.update((tx) => tx.delete("service", web.id));
  assert.deepEqual(await switchTo("on"), { IsOn: true, Encrypted: ["ingress"], Unencrypted: [] });
});

const serve = (Name: string, Target: string) =>
  api.post("/services/create", {
    Name,
    TaskTemplate: { ContainerSpec: { Image: "nginx" }, Networks: [{ Target }] },
  });

it("leaves the ingress network as it is beside a service in an encrypted network, whose MTU would change", async () => {
  await create("private", { encrypted: "" });
  await serve("db", "private");
  assert.match(textOf((await switchTo("on"))["Steps"]), /service rm db && weft encryption on'/);
  assert.equal(encrypted(), "private");
});

it("beside an encrypted ingress network, the steps name only the users of unencrypted networks", async () => {
  const networkID = textOf((await create("earlier"))["Id"]) as NetworkID;
  await switchTo("on");
  await create("later");
  await serve("old", "earlier");
  await serve("new", "later");
  await addNode("n2", "10.0.0.2");
  const attachment = makeAttachment({ networkID, nodeID: "n2" as NodeID, containerName: "proxy" });
  await api.backend.store.update((tx) => tx.put("attachment", attachment));
  assert.deepEqual(textOf((await switchTo("on"))["Steps"]).match(/On [\w ]+, run '.+?'/g), [
    "On n2, run 'docker network disconnect earlier proxy'",
    "On a manager, run 'weft encryption on >/dev/null && docker service rm old && docker network rm earlier && weft encryption on'",
  ]);
});

it("is refused beside a node without WireGuard", async () => {
  const refusal = async () => (await api.refusal("/weft/encryption/on", POST))[1];
  await addNode("n2", "10.0.0.2", {
    encryption: { keys: [], sendsWith: 0, problem: "has no WireGuard" },
  });
  assert.match(await refusal(), /n2 has no WireGuard/);
  await create("later");
  assert.equal(encrypted(), "");
});

it("weft why names the unencrypted networks only beside a public address", async () => {
  await create("shop_default");
  await create("fast", { encrypted: "false" });
  // Two managers would get a remark of their own.
  await addNode("n3", "10.0.0.3");
  await addNode("n2", "10.0.0.2");
  assert.equal(await remarks(), "");
  await addNode("n2", "203.0.113.2");
  assert.match(await remarks(), /n2 has a public address.*: ingress, shop_default\. To encrypt/);
  await switchTo("on");
  assert.match(await remarks(), /nodes: shop_default\. To encrypt .* network rm shop_default &&/);
});
