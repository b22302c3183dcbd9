import assert from "node:assert/strict";
import { test } from "node:test";
import { present } from "../../base/data/defined.ts";
import type { NodeCSIInfo, Task, VolumeAccessMode } from "../../shared/cluster/objects.ts";
import {
  makeNode,
  makeTask,
  makeVolume,
  type VolumeInit,
} from "../../shared/cluster/testing/factories.ts";
import { createMemoryStore } from "../store/testing/memory-store.ts";
import { HomeWaits } from "./home-waits.ts";
import { inOrder, isPending, planSchedule } from "./plan-schedule.ts";
import { RecentFailures } from "./recent-failures.ts";

interface Use {
  readonly source?: string;
  readonly readOnly?: true;
  /** The node of a task that runs already. */
  readonly on?: string;
  /** That node is down, and the task waits for it or not. */
  readonly away?: "waits" | "is given up";
}

const MOUNT = { mountVolume: {} } as const;
const SHARED: VolumeAccessMode = { scope: "multi", sharing: "all", ...MOUNT };

/** A task for each use, named t1, t2 … */
async function scheduled(
  volumes: readonly VolumeInit[],
  uses: readonly Use[],
  plugins: Readonly<Record<string, Partial<NodeCSIInfo>>> = { n1: {}, n2: {} },
) {
  const store = createMemoryStore();
  await store.update((tx) => {
    for (const id of ["n1", "n2"]) {
      const info = plugins[id];
      const csi = info === undefined ? [] : [{ pluginName: "csi:latest", nodeID: id, ...info }];
      tx.put("node", makeNode({ id, description: { csi } }));
    }
    for (const volume of volumes) tx.put("volume", makeVolume(volume));
    for (const [index, { source = "data", readOnly, on, away }] of uses.entries()) {
      const mount = {
        type: "cluster",
        source,
        target: "/data",
        ...present({ readOnly }),
      } as const;
      const id = `t${index + 1}`;
      const node = tx.get("node", on ?? "");
      if (node && away) tx.put("node", { ...node, status: { ...node.status, state: "down" } });
      tx.put(
        "task",
        makeTask({
          id,
          serviceID: id,
          state: on === undefined ? "pending" : "running",
          spec: { containerSpec: { image: "nginx", mounts: [mount] } },
          ...(away === "is given up" ? { orchestration: { isGivenUp: true } } : {}),
          ...(on === undefined
            ? {}
            : { nodeID: on, volumes: [{ id: "v1" as never, source, target: "/data" }] }),
        }),
      );
    }
  });
  const pending = inOrder(store.view().list("task").filter(isPending));
  const { tasks } = planSchedule(store.view(), pending, {
    failures: new RecentFailures(),
    waits: new HomeWaits(),
    lookWaits: new HomeWaits(),
    nowMs: 0,
    monotonicMs: 0,
    isOutOfTime: () => false,
    onFailure: (_task, error) => {
      throw error;
    },
  });
  return tasks;
}

const placeOf = ({ nodeID, volumes, status }: Task) =>
  nodeID === undefined ? status.err : `${nodeID} ${volumes?.map(({ id }) => id).join()}`;

test("tasks share a volume as far as its access mode allows", async () => {
  const none = "no suitable node (cannot fulfill requested CSI volume mounts on 2 nodes)";
  const both = (mode: Partial<VolumeAccessMode>, ...uses: readonly Use[]) =>
    scheduled(
      [{ id: "v1", spec: { accessMode: { ...SHARED, ...mode } } }],
      [{ on: "n1" }, ...uses],
    );
  const cases: readonly (readonly [Partial<VolumeAccessMode>, Use, string])[] = [
    [{}, {}, "n2 v1"],
    [{ scope: "single" }, {}, "n1 v1"],
    [{ sharing: "none" }, {}, none],
    [{ sharing: "onewriter" }, {}, none],
    [{ sharing: "onewriter" }, { readOnly: true }, "n2 v1"],
    [{ sharing: "readonly" }, {}, none],
    [{ sharing: "readonly" }, { readOnly: true }, "n2 v1"],
  ];
  for (const [mode, use, place] of cases) {
    const [task] = await both(mode, use);
    assert.equal(task && placeOf(task), place, JSON.stringify([mode, use]));
  }
});

test("a task on an absent node keeps its volume until it is given up", async () => {
  const single = { id: "v1", spec: { accessMode: { ...SHARED, scope: "single" } } } as const;
  const [refused] = await scheduled([single], [{ on: "n1", away: "waits" }, {}]);
  const [placed] = await scheduled([single], [{ on: "n1", away: "is given up" }, {}]);
  assert.deepEqual([refused?.nodeID, placed?.nodeID], [undefined, "n2"]);
});

test("tasks of one pass get the volumes of a group, and the rest waits", async () => {
  const group = (id: string) => ({ id, spec: { name: id, group: "disks" } });
  const uses = [1, 2, 3].map(() => ({ source: "group:disks" }));
  const tasks = await scheduled([group("v1"), group("v2")], uses);
  const chosen = tasks.map(({ volumes }) => volumes?.[0]?.id);
  assert.deepEqual(new Set(chosen), new Set(["v1", "v2", undefined]));
});

test("a task runs where its volume can be reached, and where there is room for it", async () => {
  const near = { info: { volumeID: "d", accessibleTopology: [{ segments: { zone: "b" } }] } };
  const zone = (name: string) => ({ accessibleTopology: { segments: { zone: name } } });
  const [there] = await scheduled([{ id: "v1", ...near }], [{}], { n1: zone("a"), n2: zone("b") });
  assert.equal(there && placeOf(there), "n2 v1");
  const [installed] = await scheduled([{ id: "v1" }], [{}], { n2: {} });
  assert.equal(installed && placeOf(installed), "n2 v1");
  const other = { id: "v2", spec: { name: "other" } };
  const full = { n1: { maxVolumesPerNode: 1 }, n2: { maxVolumesPerNode: 1 } };
  const uses = [{ on: "n1" }, { source: "other" }];
  const [free] = await scheduled([{ id: "v1" }, other], uses, full);
  assert.equal(free && placeOf(free), "n2 v2");
});

test("a waiting task names what is wrong with its volume", async () => {
  const reasonFor = async (volume: VolumeInit, source = "data") => {
    const [task] = await scheduled([volume], [{ source }]);
    return /on 2 nodes: (.*)\)$/.exec(task?.status.err ?? "")?.[1];
  };
  assert.equal(await reasonFor({}, "date"), "no volume date");
  assert.equal(
    await reasonFor({ spec: { availability: "pause" } }),
    "volume data has the availability pause",
  );
  assert.equal(await reasonFor({ pendingDelete: true }), "volume data is being removed");
});
