/** The volumes that an undo gives to the earlier version. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Mount, TaskState } from "../../shared/cluster/objects.ts";
import { makeService } from "../../shared/cluster/testing/factories.ts";
import { UNNAMED_LABEL } from "../../shared/cluster/volumes/project-mounts.ts";
import { mountOf, nodeWith, storeWith, taskOf } from "../local-volumes/testing/stored-copies.ts";
import { putRelease, type Release } from "../store/records/releases.ts";
import { undoRelease } from "./undo.ts";

const NOW = "2023-11-14T22:13:20.000Z";
const ANONYMOUS: Mount = { type: "volume", target: "/data" };
const NAMED: Mount = {
  ...mountOf("shop_app_data"),
  volumeOptions: { labels: { [UNNAMED_LABEL]: "/data" } },
};

const version = (image: string, mounts: readonly Mount[]) =>
  makeService({
    id: "app",
    name: "shop_app",
    task: { containerSpec: { image, mounts } },
    spec: { labels: { "com.docker.stack.namespace": "shop" } },
  });

const GOOD = { kind: "good", at: NOW } as const;

function releaseOf(number: number, mounts: readonly Mount[], image = "app:1"): Release {
  const origin = { user: "ada@laptop", files: ["compose.yaml"] };
  const specs = [version(image, mounts).spec];
  return { ...origin, stack: "shop", number, createdAt: NOW, specs, choices: {}, state: GOOD };
}

/** The service's mounts after the undo of the release that follows `history`. Its task has reached `state`. */
function undone(
  history: readonly Release[],
  state: TaskState,
  earlier: readonly Mount[],
  later = [NAMED],
) {
  const [before, service] = [version("app:1", earlier), version("app:2", later)];
  const tasks = [taskOf(before, { nodeID: "n1" }), taskOf(service, { nodeID: "n1", state })];
  const tx = storeWith([nodeWith("n1")], [service], tasks);
  const way = { services: [{ name: "shop_app", before: before.spec }], payloads: [] };
  const number = (history.at(-1)?.number ?? 0) + 1;
  const release: Release = {
    ...releaseOf(number, later, "app:2"),
    state: { kind: "under way", way },
  };
  for (const each of [...history, release]) putRelease(tx, each);
  const failure = { service: "shop_app", reason: "its new version has failed" };
  assert.deepEqual(undoRelease(tx, { release, failure, now: NOW }, way), []);
  const container = tx.get("service", service.id)?.spec.taskTemplate.containerSpec;
  assert.equal(container?.image, "app:1");
  return container?.mounts;
}

test("an undone first release leaves the service the volume that has taken its anonymous files", () => {
  assert.deepEqual(undone([], "failed", [ANONYMOUS]), [NAMED]);
  assert.deepEqual(undone([], "ready", [{ ...ANONYMOUS, target: "/data/" }]), [NAMED]);
  assert.deepEqual(undone([], "failed", []), [NAMED], "only the image declares the volume");
});

test("a later release's undo keeps the files too, if it returns to a version of other commands", () => {
  const found = releaseOf(0, [ANONYMOUS]);
  const first = releaseOf(1, [NAMED], "app:2");
  const replaced = { kind: "replaced", at: NOW, by: { release: 2 } } as const;
  assert.deepEqual(undone([found, { ...first, state: replaced }], "failed", [ANONYMOUS]), [NAMED]);
  const rollback = { ...found, number: 2, repeats: 0 };
  assert.deepEqual(undone([found, first, rollback], "failed", [ANONYMOUS]), [NAMED]);
});

test("an undo keeps the anonymous volume if no task of the release was prepared", () => {
  assert.deepEqual(undone([], "preparing", [ANONYMOUS]), [ANONYMOUS]);
});

test("an undo returns to the earlier version's own source, and drops the release's other volumes", () => {
  const later = [NAMED, { ...mountOf("logs"), target: "/logs" }];
  for (const own of [
    mountOf("rows"),
    mountOf("/srv/rows"),
    { type: "tmpfs", target: "/data" } as const,
  ])
    assert.deepEqual(undone([], "failed", [own], later), [own]);
});

test("an undo to an earlier release drops the volume that the failed one has added", () => {
  assert.deepEqual(undone([releaseOf(1, [])], "failed", []), []);
});
