import assert from "node:assert/strict";
import { it } from "node:test";
import { UnavailableError } from "../../../../base/errors.ts";
import { makeNode, makeService } from "../../../../shared/cluster/testing/factories.ts";
import { testApi } from "../../testing/test-api.ts";
import type { StackVolumesAnswer } from "./removal-answers.ts";

const api = testApi();
const labelsOf = (stack: string) => ({ "com.docker.stack.namespace": stack });

function mounting(stack: string, own: readonly string[], external: readonly string[] = []) {
  const mounts = [...own, ...external].map((source) => ({
    type: "volume" as const,
    source,
    target: `/${source}`,
    ...(own.includes(source) && { volumeOptions: { labels: labelsOf(stack) } }),
  }));
  const task = { containerSpec: { image: "app", mounts } };
  return makeService({
    name: `${stack}_app`,
    replicas: 0,
    task,
    spec: { labels: labelsOf(stack) },
  });
}

/** Gives the nodes these volumes, each with the stack in its label. */
function haveVolumes(stacks: Readonly<Record<string, string>>): void {
  api.backend.nodeVolumes.list = async ({ status }, wanted, names) => {
    if (status.state !== "ready") throw new UnavailableError("the node does not answer");
    return Object.entries(stacks)
      .filter(([name, stack]) => stack === wanted || names.includes(name))
      .map(([name, stack]) => ({ name, stack, hasDevice: false }));
  };
}

const listed = async () =>
  (await api.get("/weft/stacks/shop/volumes")) as unknown as StackVolumesAnswer;

it("offers only the stack's own volumes, also after its removal", async () => {
  await api.put(
    mounting("shop", ["adopted", "lent", "part-{{.Task.Slot}}", "pool-1", "taken"], ["guarded"]),
    mounting("shop2", ["shop2_data", "pool-{{.Task.Slot}}"], ["lent"]),
  );
  haveVolumes({
    adopted: "",
    former: "shop",
    guarded: "shop",
    lent: "shop",
    "part-1": "shop",
    "pool-1": "shop",
    shop2_data: "shop2",
    taken: "old",
  });
  const before = await listed();
  assert.deepEqual(Object.fromEntries(before.Volumes.map(({ Name, Stays }) => [Name, Stays])), {
    adopted: undefined,
    former: undefined,
    guarded: "it is external",
    lent: "it is used by shop2_app",
    "part-1": undefined,
    "pool-1": "it is used by shop2_app",
    taken: "stack old has created it",
  });
  assert.deepEqual(await api.post("/weft/stacks/shop/remove", {}), {
    Removed: ["service shop_app"],
    Kept: [],
  });
  await api.post("/weft/stacks/shop/remove", {});
  assert.deepEqual(await listed(), before);
});

it("names a node that does not answer, and refuses a name that no stack has", async () => {
  await api.put(mounting("shop", []));
  await api.backend.store.update((tx) =>
    tx.put("node", makeNode({ hostname: "n2", state: "down" })),
  );
  haveVolumes({});
  assert.deepEqual((await listed()).Silent, [
    { Hostname: "n2", Reason: "the node does not answer" },
  ]);
  for (const name of ["sho", "Shop", "shop_app"])
    assert.equal((await api.refusal(`/weft/stacks/${name}/volumes?required=true`))[0], 404);
});

it("deletes no single copy that a stopped service needs, no external one, and no bind mount", async () => {
  await api.put(mounting("shop", ["data"], ["guarded"]));
  const reasons = {
    data: /may have the data of shop_app/,
    guarded: /external/,
    "/srv/files": /bind mount/,
  };
  for (const [volume, reason] of Object.entries(reasons)) {
    const [, message] = await api.refusal(`/weft/volumes/rm?volume=${volume}&node=n1`, {
      method: "POST",
    });
    assert.match(message, reason);
  }
  assert.deepEqual(api.backend.calls, []);
  await api.post("/weft/volumes/rm?volume=unused&node=n1", {});
  assert.match(api.backend.calls.join(), /^delete unused on/);
});
