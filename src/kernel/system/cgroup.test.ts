import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { cgroupUsage, hadMemoryKill } from "./cgroup.ts";

type Files = Readonly<Record<string, string>>;

const ID = "c0ffee".repeat(10);
const SCOPE = `system.slice/docker-${ID}.scope`;
const V2 = {
  "proc/7/cgroup": `0::/${SCOPE}/init.scope\n`,
  [`sys/fs/cgroup/${SCOPE}/cpu.stat`]: "usage_usec 1500\nuser_usec 1000\n",
  [`sys/fs/cgroup/${SCOPE}/memory.current`]: "9000\n",
  [`sys/fs/cgroup/${SCOPE}/memory.stat`]: "active_file 1\ninactive_file 2000\n",
};

function readIn<T>(files: Files, read: (root: string) => T): T {
  const root = mkdtempSync(join(tmpdir(), "weft-cgroup-"));
  try {
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), text);
    }
    return read(root);
  } finally {
    rmSync(root, { recursive: true });
  }
}

const usageIn = (files: Files, containerID = ID) =>
  readIn(files, (root) => cgroupUsage(7, containerID, root));
const hadKillIn = (files: Files, containerID = ID) =>
  readIn(files, (root) => hadMemoryKill(7, containerID, root));

test("cgroup v2 gives the whole container's usage, also for a process in a group below it", () => {
  assert.deepEqual(usageIn(V2), { cpuNanoseconds: 1_500_000, memoryBytes: 7_000 });
});

test("cgroup v1 is read where it has the controllers, beside an empty v2", () => {
  const usage = usageIn({
    "proc/7/cgroup": `4:memory:/docker/${ID}\n2:cpu,cpuacct:/docker/${ID}\n0::/docker/${ID}\n`,
    [`sys/fs/cgroup/cpuacct/docker/${ID}/cpuacct.usage`]: "123456\n",
    [`sys/fs/cgroup/memory/docker/${ID}/memory.usage_in_bytes`]: "9000\n",
    [`sys/fs/cgroup/memory/docker/${ID}/memory.stat`]: "inactive_file 1\ntotal_inactive_file 500\n",
  });
  assert.deepEqual(usage, { cpuNanoseconds: 123_456, memoryBytes: 8_500 });
});

test("an ended process and a process of another container have no usage", () => {
  assert.equal(usageIn({}), undefined);
  assert.equal(usageIn(V2, "other"), undefined);
});

test("only the container's own kills for lack of memory count, with cgroup v1 and v2", () => {
  const v1 = (kills: number) => ({
    "proc/7/cgroup": `4:memory:/docker/${ID}\n0::/docker/${ID}\n`,
    [`sys/fs/cgroup/memory/docker/${ID}/memory.oom_control`]: `oom_kill_disable 1\nunder_oom 1\noom_kill ${kills}\n`,
  });
  const v2 = (kills: number) => ({
    ...V2,
    [`sys/fs/cgroup/${SCOPE}/memory.events`]: `max 9\noom 3\noom_kill ${kills}\noom_group_kill 0\n`,
  });
  for (const filesWith of [v1, v2]) {
    assert.equal(hadKillIn(filesWith(2)), true);
    assert.equal(hadKillIn(filesWith(0)), false);
    assert.equal(hadKillIn(filesWith(2), "other"), false);
  }
  assert.equal(hadKillIn({}), false);
});
