import assert from "node:assert/strict";
import { it } from "node:test";
import { InvalidParameterError } from "../../base/errors.ts";
import { releasesOf } from "../store/records/releases.ts";
import { planImageRelease, takersOf } from "./image-release.ts";
import { changesOf } from "./release-changes.ts";
import { asRelease } from "./stack-writes.ts";
import { body, ReleasedStack } from "./testing/released-stack.ts";

const JOB = { Mode: { ReplicatedJob: {} } };

async function deployImages(stack: ReleasedStack, ...named: readonly string[]) {
  const { store, clock } = stack.cluster;
  const images = takersOf(store.view(), "shop", named).map(({ spec, image }) => ({
    service: spec.name,
    image,
  }));
  const now = new Date(clock.now()).toISOString();
  const { Services } = await store.update((tx) =>
    asRelease(tx, planImageRelease(tx, { stack: "shop", images, user: "ci", now })),
  );
  await stack.wait(60);
  return Services.map(({ Name, Action }) => `${Name} ${Action}`);
}

it("gives an image to all services of its repository, as a release with its jobs, undo and rollback", async () => {
  await using stack = await ReleasedStack.start();
  stack.cluster.fates.set("web:bad", "failed");
  await stack.deploy([
    body("web", "web:1"),
    body("worker", "docker.io/library/web:1"),
    body("other", "web2:1"),
    body("job", "done:1", JOB),
  ]);
  assert.deepEqual(await deployImages(stack, "web:2"), [
    "shop_job run",
    "shop_other keep",
    "shop_web change",
    "shop_worker change",
  ]);
  await deployImages(stack, "web:3");
  await deployImages(stack, "web:bad");
  assert.equal(stack.results, "4 failed, 3 good *, 2 good, 1 good");
  await stack.rollBack();
  assert.deepEqual(stack.running, { web: "web:2", worker: "web:2", other: "web2:1", job: "" });
});

it("refuses other repositories, IDs, and two tags of one repository", async () => {
  await using stack = await ReleasedStack.start();
  await stack.deploy([body("web", "example/web:1")]);
  for (const images of [
    ["web:2"],
    ["evil.test/example/web:2"],
    ["example/web/x"],
    ["a".repeat(64)],
    ["example/web:2", "example/web:3"],
    ["example/web:2", "x"],
    [],
  ])
    assert.throws(
      () => takersOf(stack.cluster.store.view(), "shop", images),
      InvalidParameterError,
      images.join(),
    );
});

it("takes nothing from an undone release, which is also no base for a comparison", async () => {
  await using stack = await ReleasedStack.start();
  await stack.deploy([body("web", "web:1"), body("job", "done:1", JOB)]);
  const container = { Env: ["PASSWORD=hunter2"] };
  await stack.deploy([
    body("web", "crash", { container }),
    body("job", "done:1", { ...JOB, container }),
  ]);
  await deployImages(stack, "web:2");
  const kept = releasesOf(stack.cluster.store.view(), "shop");
  const [first, second, third] = kept.map((release) => changesOf(release, kept));
  assert.deepEqual(
    first?.Services.map(({ Action }) => Action),
    ["create", "create"],
  );
  assert.deepEqual(second?.Services.at(-1)?.Fields, ["environment", "image"]);
  assert.deepEqual(third, {
    Since: 1,
    Services: [
      { Name: "shop_job", Action: "keep" },
      { Name: "shop_web", Action: "change", Fields: ["image"] },
    ],
  });
  assert.equal(changesOf(kept[2] ?? assert.fail(), kept.slice(1)), undefined);
});
