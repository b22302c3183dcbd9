import assert from "node:assert/strict";
import { it } from "node:test";
import { body, ReleasedStack } from "../../releases/testing/released-stack.ts";

it("a failed deploy takes one place in a full history, as a good one does", async () => {
  await using stack = await ReleasedStack.start();
  const images = () =>
    stack.cluster.store
      .view()
      .tasksOfService(stack.service("web").id)
      .map(({ spec }) => spec.containerSpec.image)
      .sort();
  for (const tag of [1, 2, 3, 4, 5]) await stack.deploy([body("web", `web:${tag}`)]);
  assert.equal((await stack.deploy([body("web", "crash")])).Result, "failed");
  assert.deepEqual(images(), ["crash", "crash", "web:2", "web:3", "web:4", "web:5", "web:5"]);
  for (const tag of [6, 7]) await stack.deploy([body("web", `web:${tag}`)]);
  assert.deepEqual(images(), ["web:4", "web:5", "web:5", "web:6", "web:7"]);
});
