/** The command line as a user meets it: help texts, and one clear line with exit status 2 after a typing mistake. */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

const MAIN = join(import.meta.dirname, "main.ts");

function weft(...words: readonly string[]) {
  const { status, stdout, stderr } = spawnSync(process.execPath, [MAIN, ...words], {
    encoding: "utf8",
    env: { ...process.env, NODE_NO_WARNINGS: "1", DOCKER_HOST: "", DOCKER_CONTEXT: "default" },
    timeout: 120_000,
  });
  return { status, stdout, stderr };
}

test("'weft help COMMAND' is 'weft COMMAND --help'", () => {
  const asked = weft("help", "version");
  assert.match(asked.stdout, /^Usage: weft version$/m);
  assert.deepEqual(asked, weft("version", "--help"));
});

test("a reader that closes the pipe early, as `head` does, causes no error", async () => {
  const child = spawn(process.execPath, [MAIN, "help"], {
    env: { ...process.env, NODE_NO_WARNINGS: "1" },
    stdio: ["ignore", "pipe", "pipe"],
  });
  child.stdout.destroy();
  let errors = "";
  child.stderr.setEncoding("utf8").on("data", (text: string) => (errors += text));
  const [status] = await once(child, "close");
  assert.deepEqual({ status, errors }, { status: 0, errors: "" });
});

test("'weft secret' refuses unusable input before it asks a daemon", () => {
  for (const [words, status, message] of [
    ["set key /dev/null", 1, /\/dev\/null is empty: a secret has 1 to 512000 bytes/],
    ["set key /dev/zero", 1, /\/dev\/zero is too large/],
    ["set key", 2, /expected set, a name, and a file or -/],
    ["ls -q", 2, /Docker's CLI does that:\n {2}docker -H \S+ secret ls -q/],
  ] as const) {
    const result = weft("secret", ...words.split(" "));
    assert.match(result.stderr, message);
    assert.equal(result.status, status);
  }
});

test("a keeper that cannot start exits with an error", () => {
  const { status, stderr } = weft("keeper", "--data-dir", "/dev/null/nosuch");
  assert.equal(status, 1);
  assert.match(stderr, /^weft keeper: /m);
});

test("a full disk behind the output is reported in one line", () => {
  const full = openSync("/dev/full", "w");
  const { status, stderr } = spawnSync(process.execPath, [MAIN, "help"], {
    encoding: "utf8",
    env: { ...process.env, NODE_NO_WARNINGS: "1" },
    stdio: ["ignore", full, "pipe"],
  });
  closeSync(full);
  const message = "weft: cannot write the output: the disk is full, make room\n";
  assert.deepEqual({ status, stderr }, { status: 1, stderr: message });
});

test("a wrong path is reported with the cause and the fix, without a stack trace", () => {
  const directory = import.meta.dirname;
  for (const [command, verb] of [
    ["backup", "write"],
    ["restore", "read"],
  ] as const) {
    const stderr = `weft ${command}: cannot ${verb} ${directory}: it is a directory, name a file\n`;
    assert.deepEqual(weft(command, directory), { status: 1, stdout: "", stderr });
  }
});

const MISTAKES: readonly (readonly [words: readonly string[], message: string])[] = [
  [["help", "nosuch"], "weft: 'nosuch' is not a weft command\nSee 'weft help'\n"],
  [
    ["gossip", "rotate"],
    "weft gossip: unknown argument 'rotate'. Did you mean 'weft gossip rotate-key'?\nSee 'weft gossip --help'\n",
  ],
  [["version", "x"], "weft version: unexpected argument 'x'\nSee 'weft version --help'\n"],
  [
    ["daemon", "--host", "foo"],
    "weft daemon: invalid host \"foo\": expected unix:///absolute/path or tcp://address:port\nSee 'weft daemon --help'\n",
  ],
];
for (const [words, message] of MISTAKES) {
  test(`weft ${words.join(" ")}`, () => {
    assert.deepEqual(weft(...words), { status: 2, stdout: "", stderr: message });
  });
}
