/** A project's paths, with real directories and Git. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { chmodSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterEach, beforeEach, it } from "node:test";
import { type Json, listOf, recordOf } from "../../base/data/decode.ts";
import { decodePack } from "../../shared/cluster/tasks/packs.ts";
import { DIRECTORY_LABEL, LAYOUT_LABEL } from "../../shared/cluster/volumes/project-mounts.ts";
import { convertProject } from "./convert.ts";
import { createdPathsOf, withExplicitCreation } from "./own-mounts.ts";
import { examine } from "./own-paths.ts";
import { withProjectFiles } from "./project-files.ts";
import { type PlacesInit, volumeNameOf } from "./project-places.ts";
import { NEWEST, valueAt } from "./testing/conversion.ts";

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "weft-project-"));
});
afterEach(() => rmSync(directory, { recursive: true }));

function write(files: Readonly<Record<string, string | Buffer>>, mode = 0o644): void {
  for (const [name, content] of Object.entries(files)) {
    const path = join(directory, name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, content);
    chmodSync(path, mode);
    for (let parent = dirname(path); parent.startsWith(directory); parent = dirname(parent))
      chmodSync(parent, 0o755);
  }
}

function track(...names: readonly string[]): void {
  execFileSync("git", ["init", "--quiet"], { cwd: directory });
  execFileSync("git", ["add", "--force", "--", ...names], { cwd: directory });
}

/** Each mount is "SERVICE SOURCE:TARGET[:ro]". */
async function converted(
  mounts: readonly string[],
  { stack = "shop", service: more = {}, ...init }: Partial<PlacesInit> & { service?: Json } = {},
) {
  const own = await Promise.all(
    mounts.map(async (mount) => {
      const [, service = "", name = "", target = "", ro] =
        /^(\w+) (.*?):(.*?)(:ro)?$/.exec(mount) ?? [];
      const source = join(directory, name);
      return {
        service,
        name,
        target,
        source,
        isReadOnly: ro !== undefined,
        found: await examine(source),
      };
    }),
  );
  const services = [...Map.groupBy(own, ({ service }) => service)].map(([key, list]) => {
    const volumes = list.map(({ source, target }) => ({ type: "bind", source, target }));
    return [key, { image: "app", volumes, ...more }];
  });
  const printed = { name: "shop", services: Object.fromEntries(services) };
  const result = await withProjectFiles(printed, own, {
    stack,
    directory: "/content",
    volumes: new Map(),
    copiesUntracked: false,
    ...init,
  });
  const { stack: json, findings } = convertProject(result.project, { ...NEWEST, stackName: stack });
  const short = (text: unknown) => String(text).replace(/-[0-9a-f]{6}/, "");
  const listAt = (path: string): readonly Json[] => listOf(valueAt(json, path)).map(recordOf);
  return {
    ...result,
    listAt,
    /** The modes and paths of the first volume's directories. */
    layout: String(
      recordOf(recordOf(Object.values(recordOf(json["volumes"]))[0])["labels"])[LAYOUT_LABEL],
    ).replaceAll(/\d+:\d+:(?=\D)/g, ""),
    lost: [...result.refused, ...findings.filter(({ kind }) => kind === "unconverted")].map(
      ({ text }) => text,
    ),
    mountsOf: (key: string) =>
      listAt(`services/${key}/volumes`).map(
        ({ source, target, read_only }) =>
          `${short(source)}:${String(target)}${read_only ? ":ro" : ""}`,
      ),
    packed: (name: string) =>
      decodePack(
        Buffer.concat(
          [...result.parts]
            .filter(([path]) => path.includes(`pack.${name}-`))
            .map(([, part]) => part),
        ),
      ),
  };
}

it("a file that Git tracks becomes one config with its mode", async () => {
  write({ "init.sql": "a", "app.conf": "b" }, 0o664);
  write({ "run.sh": "c" }, 0o755);
  track(".");
  const { listAt, lost, mountsOf } = await converted([
    "db ./init.sql:/a:ro",
    "db ./init.sql:/b:ro",
    "db ./app.conf:/c",
    "db ./run.sh:/d:ro",
  ]);
  const configs = listAt("services/db/configs");
  assert.deepEqual(
    configs.map(({ mode }) => mode),
    [0o644, 0o644, 0o644, 0o755],
  );
  assert.equal(new Set(configs.map(({ source }) => source)).size, 3);
  assert.deepEqual([lost, mountsOf("db")], [[], []]);
});

it("a file that others cannot read makes a secret, which the service's user owns", async () => {
  write({ "conf/open": "a" });
  write({ "app.env": "b", "conf/key": "c" }, 0o600);
  const mounts = ["web ./app.env:/app/.env:ro", "web ./conf:/conf:ro"];
  const { listAt } = await converted(mounts, { service: { user: "33:34" } });
  assert.deepEqual(listAt("services/web/configs"), []);
  assert.deepEqual(
    listAt("services/web/secrets").map(({ uid, gid, mode }) => [uid, gid, mode]),
    [
      ["33", "34", 0o600],
      ["33", "34", 0o444],
    ],
  );
});

it("a read-only directory is sent whole, with empty and large files, links and empty directories", async () => {
  const large = Buffer.alloc(2_500_000, Buffer.from([0, 10, 255]));
  write({ "site/empty": "", "site/sub/large": large, "site/.git/HEAD": "x", solo: "" });
  mkdirSync(join(directory, "site/void"), { mode: 0o755 });
  symlinkSync("sub/large", join(directory, "site/link"));
  const result = await converted(["web ./site:/www:ro", "web ./solo:/solo:ro"]);
  assert.deepEqual(result.packed("site"), [
    { kind: "directory", path: ".", mode: 0o755 },
    { kind: "file", path: "empty", mode: 0o644, data: Buffer.alloc(0) },
    { kind: "link", path: "link", target: "sub/large" },
    { kind: "directory", path: "sub", mode: 0o755 },
    { kind: "file", path: "sub/large", mode: 0o644, data: large },
    { kind: "directory", path: "void", mode: 0o755 },
  ]);
  assert.deepEqual(result.mountsOf("web"), [
    "/run/weft/packs/site:/www:ro",
    "/run/weft/packs/solo:/solo:ro",
  ]);
  assert.equal(result.listAt("services/web/secrets").length, 6);
});

it("a writable directory is one volume for its writers and readers, whatever a run has put there", async () => {
  const mounts = ["app ./data:/data", "web ./data:/www:ro"];
  const before = await converted(mounts);
  assert.deepEqual(
    [before.mountsOf("app"), before.mountsOf("web")],
    [["data:/data"], ["data:/www:ro"]],
  );
  write({ "data/base/1": "rows", "data/.gitkeep": "" });
  track("data/.gitkeep");
  const after = await converted(mounts);
  assert.deepEqual(after.project["services"], before.project["services"]);
  assert.deepEqual([after.parts.size, after.paths[0]?.volume?.others], [0, ["base/1"]]);
});

it("only the tracked files of a writable directory are sent", async () => {
  write({ "conf/sub/app.yml": "a", "conf/sub/state.db": "b", "conf/gone": "c" });
  track("conf/sub/app.yml", "conf/gone");
  rmSync(join(directory, "conf/gone"));
  const { packed, mountsOf, paths } = await converted(["app ./conf:/conf"]);
  assert.deepEqual(
    packed("conf").map(({ path }) => path),
    [".", "sub", "sub/app.yml"],
  );
  assert.deepEqual(mountsOf("app"), ["conf:/conf", "/run/weft/packs/conf:/conf/.:ro"]);
  assert.deepEqual(paths[0]?.volume?.others, ["sub/state.db"]);
});

it("a writable directory inside another mount is the same volume there, and is never sent", async () => {
  write({ "site/index": "a", "site/uploads/photo": "b" });
  const { packed, mountsOf } = await converted([
    "web ./site:/www:ro",
    "app ./site/uploads:/uploads",
    "cdn ./site/uploads/thumbs:/thumbs:ro",
  ]);
  assert.deepEqual(
    packed("site").map(({ path }) => path),
    [".", "index"],
  );
  assert.deepEqual(mountsOf("web").slice(1), [
    "uploads:/www/uploads:ro",
    "thumbs:/www/uploads/thumbs:ro",
  ]);
  assert.deepEqual(mountsOf("app"), ["uploads:/uploads", "thumbs:/uploads/thumbs"]);
});

it("a file that Git does not track is in no config, and a rollback can return a private one that it tracks", async () => {
  write({ "app/index": "a", "app/.env": "b", dump: "c" });
  write({ run: "d" }, 0o600);
  track("app/index", "run");
  const result = await converted(["web ./app:/app:ro", "web ./dump:/dump:ro", "web ./run:/run:ro"]);
  assert.deepEqual(result.listAt("services/web/configs"), []);
  assert.deepEqual(
    result.paths.map(({ untracked }) => untracked),
    [[".env"], ["."], []],
  );
  assert.deepEqual(result.packed("run"), [
    { kind: "file", path: ".", mode: 0o600, data: Buffer.from("d"), isTracked: true },
  ]);
});

it("a path whose volume exists stays that volume without its writer, also inside another mount", async () => {
  write({ "site/index": "a" });
  const known = (name: string) =>
    [volumeNameOf(name, "shop"), { hasFiles: true, labels: { [DIRECTORY_LABEL]: name } }] as const;
  const volumes = new Map([known("./certs"), known("./site/uploads")]);
  const { mountsOf } = await converted(["web ./certs:/certs:ro", "web ./site:/www:ro"], {
    volumes,
  });
  assert.deepEqual(mountsOf("web"), [
    "certs:/certs:ro",
    "/run/weft/packs/site:/www:ro",
    "uploads:/www/uploads:ro",
  ]);
});

it("a new volume gets the empty directories, and the untracked files only on request", async () => {
  const mounts = ["db ./data:/data"];
  mkdirSync(join(directory, "data/logs"), { recursive: true, mode: 0o700 });
  assert.equal((await converted(mounts)).layout, "700:. 700:logs");
  write({ "data/rows": "a" });
  assert.equal((await converted(mounts)).layout, "755:.");
  const copied = await converted(mounts, { copiesUntracked: true });
  assert.deepEqual(
    [copied.paths[0]?.untracked, copied.listAt("services/db/secrets").length],
    [["rows"], 1],
  );
  const volumes = new Map([
    [volumeNameOf("./data", "shop"), { hasFiles: true, labels: { [LAYOUT_LABEL]: "711:0:0:." } }],
  ]);
  const later = await converted(mounts, { copiesUntracked: true, volumes });
  assert.deepEqual([later.parts.size, later.layout], [0, "711:."]);
});

it("a pointer of Git LFS is not sent", async () => {
  write({ "site/logo": "version https://git-lfs.github.com/spec/v1\noid sha256:1\nsize 1\n" });
  await assert.rejects(
    converted(["web ./site:/www:ro"]),
    /site\/logo is only a pointer of Git LFS/,
  );
});

it("create_host_path: false holds in the output of each Compose", () => {
  for (const [byDefault, created, kept] of [
    [false, { create_host_path: true }, {}],
    [true, {}, { create_host_path: false }],
  ] as const) {
    const volumes = [created, kept].map((bind, at) => ({
      type: "bind",
      source: `/srv/${at}`,
      bind,
    }));
    const project = withExplicitCreation({ services: { web: { volumes } } }, byDefault);
    assert.deepEqual(createdPathsOf(project), ["/srv/0"]);
  }
});

it("any name gives valid objects", async () => {
  for (const name of [".env", "ü b$.conf", "x".repeat(200), "_"]) {
    write({ [`files/${name}`]: "a", [`${name}/file`]: "b" });
    const mounts = [`db ./files/${name}:/a:ro`, `db ./${name}:/b:ro`];
    assert.deepEqual((await converted(mounts, { stack: "s".repeat(50) })).lost, [], name);
  }
});

it("each other path is refused with its way out", async () => {
  write({ "app.db": "rows" });
  symlinkSync("/dev/null", join(directory, "device"));
  for (const [mount, text] of [
    ["db ./app.db:/app.db", /Git does not track it.*Add :ro/],
    ["db ./certs:/certs:ro", /does not exist/],
    ["db ./device:/device:ro", /no regular file/],
  ] as const) {
    const { lost, listAt } = await converted([mount]);
    assert.match(lost.join(), text);
    assert.deepEqual(listAt("services/db/configs"), []);
  }
});

it("a reader of an untracked file in a writable directory gets no stale copy", async () => {
  write({ "data/app.db": "rows" });
  const { lost } = await converted(["app ./data:/data", "backup ./data/app.db:/app.db:ro"]);
  assert.match(lost.join(), /app\.db lies in the writable directory \.\/data/);
});

it("only the writer of an untracked file is refused", async () => {
  write({ run: "a" });
  const { refused } = await converted(["a ./run:/run", "b ./run:/run:ro"]);
  assert.deepEqual(
    refused.map(({ path }) => path),
    ["services.a.volumes[/run]"],
  );
});

it("a directory whose last tracked file is gone is still in its repository", async () => {
  write({ readme: "a" });
  track("readme");
  assert.equal((await converted(["app ./gone/conf:/conf"])).paths[0]?.volume?.isInGit, true);
});

it("a project sends 1,000 files and 10 MB at most", async () => {
  write(Object.fromEntries(Array.from({ length: 1_000 }, (_, at) => [`many/${at}`, ""])));
  write({ one: "a", large: Buffer.alloc(10 * 2 ** 20) });
  for (const mount of ["a ./many:/many:ro", "a ./large:/large:ro"]) {
    assert.deepEqual((await converted([mount])).lost, []);
    await assert.rejects(converted([mount, "b ./one:/one:ro"]), /1000 files or 10 MB\. COPY/);
  }
});
