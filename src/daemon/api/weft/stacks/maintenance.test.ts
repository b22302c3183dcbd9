import assert from "node:assert/strict";
import { it } from "node:test";
import { servedRoutesOf } from "../../../../manager/store/queries/maintenance.ts";
import { makeNode, makeService } from "../../../../shared/cluster/testing/factories.ts";
import { testApi, textOf } from "../../testing/test-api.ts";

const api = testApi();
const PATH = "/weft/stacks/shop/maintenance";

function routed(stack: string, host?: string) {
  const route = host && { "weft.http.host": host, "weft.http.port": "80" };
  return makeService({ spec: { labels: { "com.docker.stack.namespace": stack, ...route } } });
}
const pageOf = ({ spec }: ReturnType<typeof routed>) =>
  servedRoutesOf(api.backend.store.view(), spec)[0]?.options?.maintenance;
const refusal = async (request: object, path = PATH) =>
  (await api.refusal(path, { method: "POST", body: JSON.stringify(request) }))[1];

it("covers the stack's present and later host names, and no others", async () => {
  const [web, later, other] = [
    routed("shop", "a.test"),
    routed("shop", "b.test"),
    routed("shop2", "c.test"),
  ];
  await api.put(web, other);
  await api.post(PATH, { On: true, Message: "Back at noon" });
  await api.put(later);
  await api.post(PATH, { On: true });
  assert.deepEqual([web, later, other].map(pageOf), ["Back at noon", "Back at noon", undefined]);
  assert.match(textOf((await api.get("/weft/why?name=shop"))["Remarks"]), /shop is in maintenance/);
  assert.doesNotMatch(textOf(await api.get("/weft/why?name=shop2")), /maintenance/);
  await api.post(PATH, { On: false });
  assert.equal(pageOf(web), undefined);
});

it("refuses a page that some clients would not see", async () => {
  const web = routed("shop", "a.test");
  await api.put(web, routed("ports"));
  assert.match(await refusal({ On: true }, "/weft/stacks/shpo/maintenance"), /not found.*shop/);
  assert.match(await refusal({ On: true }, "/weft/stacks/ports/maintenance"), /no host name/);
  for (const Message of [" ", "\0", "ä".repeat(1_001)])
    assert.match(await refusal({ On: true, Message }), /1 to 2000 bytes/);
  const old = makeNode({ hostname: "n2", state: "down", description: { features: [] } });
  await api.backend.store.update((tx) => tx.put("node", old));
  assert.match(await refusal({ On: true }), /upgrade n2/);
  assert.equal(pageOf(web), undefined);
});

it("names the nodes that have not confirmed the page", async () => {
  await api.put(routed("shop", "a.test"));
  api.backend.lateNodes = [makeNode({ hostname: "n2" })];
  assert.deepEqual((await api.post(PATH, { On: true }))["Late"], ["n2"]);
});
