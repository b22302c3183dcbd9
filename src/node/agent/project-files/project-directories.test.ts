import assert from "node:assert/strict";
import { mkdirSync, mkdtempDisposableSync, readdirSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import type { Labels, Mount, Task } from "../../../shared/cluster/objects.ts";
import { INTO_VOLUME, packSource } from "../../../shared/cluster/tasks/packs.ts";
import { makeTask, makeTaskSpec } from "../../../shared/cluster/testing/factories.ts";
import {
  COMPOSE_SERVICE_LABEL,
  DIRECTORY_LABEL,
} from "../../../shared/cluster/volumes/project-mounts.ts";
import { ProjectDirectories, type ProjectDirectoriesComponents } from "./project-directories.ts";

const VOLUME: Mount = {
  type: "volume",
  source: "shop_html",
  target: "/html",
  volumeOptions: { labels: { [DIRECTORY_LABEL]: "./html" } },
};
const PACK: Mount = { type: "bind", source: packSource("html"), target: `/html${INTO_VOLUME}` };

function taskOf(labels: Labels, mounts: readonly Mount[]): Task {
  const spec = makeTaskSpec({ containerSpec: { image: "app", mounts } });
  return { ...makeTask({ spec }), serviceAnnotations: { name: "shop_app", labels } };
}

it("a task from outside the project, such as a move's sender, deletes no tracked file", async () => {
  using top = mkdtempDisposableSync(join(tmpdir(), "weft-volume-"));
  const path = join(top.path, "_data");
  mkdirSync(path);
  const entries = [{ kind: "file", path: "page", mode: 0o644, data: Buffer.from("1") }];
  const directories = new ProjectDirectories({
    facts: { now: { tasks: new Map() } },
    engine: {
      inspectVolume: async () => ({ files: { path } }),
      containerRoot: async () => ({ uid: process.getuid?.(), gid: process.getgid?.() }),
    },
    files: { packOf: async () => ({ entries }) },
  } as unknown as ProjectDirectoriesComponents);
  for (const task of [
    taskOf({ [COMPOSE_SERVICE_LABEL]: "app" }, [VOLUME, PACK]),
    taskOf({}, [VOLUME]),
  ]) {
    await directories.prepare(task);
    await directories.copy(task, async () => []);
    assert.deepEqual(readdirSync(path), ["page"]);
  }
});

it("the advice for conflicts moves each file, in all of the task's directories", async () => {
  using top = mkdtempDisposableSync(join(tmpdir(), "weft-volume-"));
  const pathOf = (volume: string) => join(top.path, volume, "_data");
  const files = { shop_html: ["a", "b"], shop_conf: ["a"] };
  for (const [volume, names] of Object.entries(files)) {
    mkdirSync(pathOf(volume), { recursive: true });
    for (const name of names) writeFileSync(join(pathOf(volume), name), "the program's");
  }
  const entries = ["a", "b"].map((path) => ({
    kind: "file",
    path,
    mode: 0o644,
    data: Buffer.from("1"),
  }));
  const directories = new ProjectDirectories({
    facts: { now: { tasks: new Map() } },
    engine: {
      inspectVolume: async (name: string) => ({ files: { path: pathOf(name) } }),
      containerRoot: async () => ({ uid: process.getuid?.(), gid: process.getgid?.() }),
    },
    files: { packOf: async () => ({ entries }) },
  } as unknown as ProjectDirectoriesComponents);
  const conf = [
    { ...VOLUME, source: "shop_conf", target: "/conf" },
    { ...PACK, target: `/conf${INTO_VOLUME}` },
  ];
  const volumes = [VOLUME, ...conf].filter(({ type }) => type === "volume");
  await directories.copy(taskOf({ [COMPOSE_SERVICE_LABEL]: "app" }, volumes), async () => []);
  const moves = ["/html/a", "/html/b", "/conf/a"].map(
    (it) => `weft run shop_app mv ${it} ${it}.old`,
  );
  await assert.rejects(
    directories.prepare(taskOf({ [COMPOSE_SERVICE_LABEL]: "app" }, [VOLUME, PACK, ...conf])),
    {
      message: `the release would replace or delete /html/a, /html/b, /conf/a, which the program has made or changed. To keep the program's version, revert your change of each file. To get the release's, run '${moves.join("; ")}', and try again`,
    },
  );
});
