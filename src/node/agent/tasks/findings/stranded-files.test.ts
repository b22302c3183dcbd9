import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { pacedClock } from "../../../../base/testing/paced-clock.ts";
import { makeTask } from "../../../../shared/cluster/testing/factories.ts";
import { DirectoryLooks } from "../../../engine/docker/directory-looks.ts";
import { strandedAmong, suspectsOf } from "./stranded-files.ts";

/** The image declares /db/pg. The files lie in the directory `image` of its anonymous volume, or in `mount`. */
const CASES: readonly (readonly [string, target: string, files: string[], isStranded: boolean])[] =
  [
    ["above, and the program writes its VOLUME", "/db", ["image/rows"], true],
    ["above, and the program writes the mount", "/db", ["mount/other/rows"], false],
    ["below, and the program writes beside it", "/db/pg/data", ["image/18/rows"], true],
    ["below, and the program writes nothing", "/db/pg/data", [], false],
    ["below, and the program writes both", "/db/pg/data", ["image/lock", "mount/rows"], false],
    ["deep below, as for uploads", "/db/pg/content/uploads", ["image/index.php"], false],
    ["at the path", "/db/pg/", ["image/rows"], false],
    ["at a path with the same beginning", "/db/p", ["image/rows"], false],
  ];

for (const [place, target, files, isStranded] of CASES) {
  test(`a mount ${place}: the files are ${isStranded ? "" : "not "}stranded`, async (t) => {
    const root = mkdtempSync(join(tmpdir(), "weft-stranded-"));
    t.after(() => rmSync(root, { recursive: true }));
    const [image, mount] = [join(root, "image"), join(root, "mount")];
    for (const path of [image, mount]) mkdirSync(path);
    if (target.startsWith("/db/pg/")) mkdirSync(join(image, target.slice(7)), { recursive: true });
    for (const file of files.map((name) => join(root, name))) {
      mkdirSync(dirname(file), { recursive: true });
      writeFileSync(file, "");
    }
    const mounts = [{ type: "volume", source: "data", target } as const];
    const suspects = suspectsOf(makeTask({ spec: { containerSpec: { image: "db", mounts } } }), {
      containerID: "c1",
      taskID: "t1",
      phase: "running",
      health: "none",
      imageVolumes: ["/db/pg"],
      mountSources: { "/db/pg": image, [target]: mount },
    });
    const looks = new DirectoryLooks(pacedClock);
    const found = await strandedAmong(suspects, { lookInto: (paths) => looks.at(paths) });
    assert.equal(found, isStranded ? "/db/pg" : undefined);
  });
}
