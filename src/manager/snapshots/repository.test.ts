/** These tests run the real restic. */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  createReadStream,
  mkdtempDisposableSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { after, before, describe, it, test } from "node:test";
import type { SnapshotHead } from "./catalog.ts";
import { ResticRepository, resticFailure, shownRepository } from "./repository.ts";

const skip = spawnSync("restic", ["version"]).error ? "restic is missing" : false;
const DAY_MS = 86_400_000;

test("no text has the password of a URL, or a variable's value", () => {
  const repository = "rest:https://me:p@ss/w0rd@example.com/a";
  assert.equal(shownRepository(repository), "rest:https://me:***@example.com/a");
  const access = { repository, password: "Kx3-Zq8-Jy7", variables: { KEY: "AKIA0123456789" } };
  const { message } = resticFailure(
    `Fatal: ${repository} refuses AKIA0123456789\nIs there…`,
    access,
  );
  assert.equal(message, "restic: rest:https://me:***@example.com/a refuses ***");
});

test("a restic that retries its opening is ended, and its reason is shown", async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "weft-restic-"));
  // The output of restic 0.18.1.
  const fake = `#!/bin/sh
trap 'echo "Fatal: unable to open config file: context canceled" >&2; exit 1' INT
for _ in $(seq 300); do
  echo 'Stat(<config/>) returned error, retrying after 1.3s: Stat: Access Denied.' >&2; sleep 0.1
done`;
  writeFileSync(join(directory.path, "restic"), fake, { mode: 0o755 });
  const variables = { PATH: `${directory.path}:${process.env["PATH"]}` };
  const access = { repository: "s3:example.com/backups", password: "Kx3-Zq8-Jy7", variables };
  const repository = new ResticRepository(access, "", new AbortController().signal);
  await assert.rejects(repository.list(), { message: "restic: Stat: Access Denied." });
});

describe("a repository", { skip }, () => {
  const directory = mkdtempSync(join(tmpdir(), "weft-restic-"));
  const access = { repository: join(directory, "store"), password: "a", variables: {} };
  const repository = new ResticRepository(access, directory, new AbortController().signal);
  const head = (id: string, day: number, more?: Partial<SnapshotHead>): SnapshotHead => ({
    id,
    kind: "regular",
    cluster: "own",
    timeMs: Date.UTC(2026, 0, 1) + day * DAY_MS,
    ...more,
  });
  const archive = { file: "data@db.1.tar", bytes: 1, expected: [] };
  const stored = () => readdirSync(join(access.repository, "snapshots"));

  before(() => repository.prepare());
  after(() => rmSync(directory, { recursive: true }));

  it("stores nothing of a stream that fails", async () => {
    async function* cut() {
      yield Buffer.alloc(1_000_000);
      throw new Error("cut");
    }
    await assert.rejects(repository.upload(head("a", 0), archive).save(cut()), /^Error: cut$/);
    assert.deepEqual(stored(), []);
  });

  it("stores nothing of an upload without content", async () => {
    await repository.upload(head("a", 0), archive)[Symbol.asyncDispose]();
    assert.deepEqual(stored(), []);
  });

  it("does not end restic's input with a killed daemon", async () => {
    const script = `import { ResticRepository } from ${JSON.stringify(import.meta.resolve("./repository.ts"))};
      const [access, head, archive] = JSON.parse(process.argv[1]);
      async function* endless() { yield Buffer.alloc(1000); process.kill(process.pid, "SIGKILL"); }
      await new ResticRepository(access, "", new AbortController().signal).upload(head, archive).save(endless());`;
    // In place of setpriv, so no signal can come first. Its status is 124 if its input stays open.
    const fake = `#!/bin/sh\nexec >${directory}/pipe 2>&1\ntimeout 1 cat >/dev/null; echo $?\n`;
    writeFileSync(join(directory, "setpriv"), fake, { mode: 0o755 });
    spawnSync("mkfifo", [join(directory, "pipe")]);
    const values = JSON.stringify([access, head("a", 0), archive]);
    const env = { PATH: `${directory}:${process.env["PATH"]}` };
    const daemon = spawn(process.execPath, ["--input-type=module", "-e", script, values], { env });
    const status = text(createReadStream(join(directory, "pipe")));
    assert.deepEqual(await once(daemon, "exit"), [null, "SIGKILL"]);
    assert.equal(await status, "124\n");
  });

  it("expires only this cluster's regular archives that newer ones have replaced", async () => {
    const save = (it: SnapshotHead, file = archive.file) =>
      repository.upload(it, { ...archive, file }).save(ReadableStream.from([Buffer.from(it.id)]));
    await Promise.all([
      save(head("expired", 0.15)),
      save(head("morning", 0.1)),
      save(head("morning", 0.1), "failing@db.1.tar"),
      save(head("old", 0, { cluster: "old" })),
      save(head("replaced", 0.3, { kind: "replaced" })),
      save(head("noon", 0.2)),
      save(head("last", 9)),
    ]);
    await repository.expire("own");
    const left = await repository.list();
    assert.deepEqual(
      left.map(({ id }) => id),
      ["old", "morning", "noon", "replaced", "last"],
    );
    assert.ok(left[1]?.copies.some(({ volume }) => volume === "failing"));
  });
});
