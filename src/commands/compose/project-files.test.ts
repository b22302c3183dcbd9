import assert from "node:assert/strict";
import { it } from "node:test";
import { convertProject } from "./convert.ts";
import { type OwnMount, withProjectFiles } from "./project-files.ts";
import { NEWEST, valueAt } from "./testing/conversion.ts";

const FILE = { kind: "file", bytes: 10, isExecutable: false } as const;

function converted(
  stack: string,
  ...mounts: readonly (Partial<OwnMount> & { readonly isWritable?: true })[]
) {
  const own = mounts.map((mount, at) => ({
    service: "db",
    target: `/${at}`,
    typed: "./init.sql",
    source: "/shop/init.sql",
    found: FILE,
    ...mount,
  }));
  const volumes = [
    { type: "bind", source: "/etc/localtime", target: "/etc/localtime", read_only: true },
    ...own.map(({ source, target, isWritable }) => ({
      type: "bind",
      source,
      target,
      read_only: !isWritable,
    })),
  ];
  const { project, refused } = withProjectFiles(
    { name: "shop", services: { db: { image: "postgres", volumes } } },
    own,
    stack,
  );
  const conversion = convertProject(project, { ...NEWEST, stackName: stack });
  return {
    at: (path: string) => valueAt(conversion.stack, path),
    lost: [...refused, ...conversion.findings.filter(({ kind }) => kind === "unconverted")].map(
      ({ text }) => text,
    ),
  };
}

it("a read-only file becomes one config, and a script stays executable", () => {
  const script = {
    typed: "../init.sql",
    source: "/init.sql",
    found: { ...FILE, isExecutable: true },
  };
  const { at, lost } = converted("shop", {}, {}, script);
  const [first = "", second = ""] = Object.keys(at("configs") as object);
  assert.deepEqual(at("configs"), {
    [first]: { file: "/shop/init.sql" },
    [second]: { file: "/init.sql" },
  });
  assert.deepEqual(at("services/db/configs"), [
    { source: first, target: "/0", mode: 0o444 },
    { source: first, target: "/1", mode: 0o444 },
    { source: second, target: "/2", mode: 0o555 },
  ]);
  assert.equal((at("services/db/volumes") as unknown[]).length, 1);
  assert.deepEqual(lost, []);
});

it("any file's name gives a valid config", () => {
  for (const typed of ["./.env", "./ü b$.conf", `./${"x".repeat(200)}`, "./_"])
    assert.deepEqual(converted("s".repeat(50), { typed }).lost, [], typed);
});

it("each other path is listed with its way out", () => {
  for (const [mount, text] of [
    [{ isWritable: true }, /Add :ro/],
    [{ found: { kind: "directory" } }, /is a directory.* named volume/],
    [{ found: { kind: "missing" } }, /does not exist/],
    [{ found: { kind: "other" } }, /no regular file/],
    [{ found: { ...FILE, bytes: 0 } }, /is empty/],
    [{ found: { ...FILE, bytes: 1_024_001 } }, /1024000 at most. COPY/],
  ] as const) {
    const { lost, at } = converted("shop", mount);
    assert.match(lost.join(), text);
    assert.equal(at("configs"), undefined);
  }
  assert.deepEqual(converted("shop", { found: { ...FILE, bytes: 1_024_000 } }).lost, []);
});
