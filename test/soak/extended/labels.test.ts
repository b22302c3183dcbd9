import assert from "node:assert/strict";
import { test } from "node:test";
import { seededRandom } from "../../../src/base/testing/seeded-random.ts";
import { CONTAINER_LABELS } from "../../../src/shared/cluster/container-labels.ts";
import {
  SERVICE_LABELS,
  validateServiceLabels,
} from "../../../src/shared/cluster/service-labels.ts";
import { drawApps } from "../stacks/apps.ts";
import { ALL_FEATURES } from "../stacks/features.ts";
import { LabelDraws } from "../stacks/labels.ts";
import { type ServiceEntry, STACKS, stackFile } from "../stacks/stack-files.ts";

const SEEDS = 20;

const services = Array.from({ length: SEEDS }, (_, seed) => servicesOf(seed)).flat();

test("the soak draws every label of the product", () => {
  const drawn = new Set(
    services.flatMap(({ labels, deploy }) => Object.keys({ ...labels, ...deploy.labels })),
  );
  const names = [...SERVICE_LABELS, ...CONTAINER_LABELS].map(({ name }) =>
    name.replace("[.PORT]", ""),
  );
  const missing = names.filter((name) => !drawn.has(name));
  assert.deepEqual(missing, [], "add these labels to test/soak/stacks/labels.ts");
});

test("the product accepts every drawn value of a service label", () => {
  for (const { deploy } of services)
    assert.doesNotThrow(() => validateServiceLabels(deploy.labels));
});

function servicesOf(seed: number): readonly ServiceEntry[] {
  const random = seededRandom(seed);
  const [apps, draws] = [drawApps(random, ALL_FEATURES), new LabelDraws(random, ALL_FEATURES)];
  const deploy = { version: 1, apps, draws, directory: "/secrets", migrationSeconds: 1 };
  return STACKS.flatMap((stack) => Object.values(stackFile(stack, deploy).services));
}
