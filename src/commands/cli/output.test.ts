/** What commands print, beside a daemon with fixed answers. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtempDisposableSync, readdirSync } from "node:fs";
import { createServer, type RequestListener } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";

/** More than a pipe holds. */
const ARCHIVE = "0123456789".repeat(50_000);
const archive: RequestListener = (_request, response) => void response.end(ARCHIVE);
const empty: RequestListener = (_request, response) => void response.end("{}");

/** Runs a line of bash in an empty directory. */
async function shell(line: string, answer: RequestListener) {
  using directory = mkdtempDisposableSync(join(tmpdir(), "output-"));
  const asked: string[] = [];
  await using server = createServer(answer);
  server.on("request", ({ method, url }) => asked.push(`${method} ${url}`));
  const socket = join(directory.path, "api.sock");
  await once(server.listen(socket), "listening");
  const env = {
    ...process.env,
    NODE_NO_WARNINGS: "1",
    NODE: process.execPath,
    MAIN: join(import.meta.dirname, "main.ts"),
    SHELL: "/bin/sh",
    WEFT_HOST: `unix://${socket}`,
  };
  const { promise, resolve } = Promise.withResolvers<{ stdout: string; stderr: string }>();
  const argv = ["--norc", "-o", "pipefail", "-c", line.replace("weft", '"$NODE" "$MAIN"')];
  const child = execFile("bash", argv, { cwd: directory.path, env }, (_error, stdout, stderr) =>
    resolve({ stdout, stderr }),
  );
  const output = await promise;
  assert.deepEqual(readdirSync(directory.path), ["api.sock"]);
  return { ...output, status: child.exitCode, asked };
}

test("'weft backup -' writes the archive and nothing else, to a pipe or a file", async () => {
  for (const line of ["weft backup - | cat", "weft backup - > file && cat file && rm file"]) {
    const { status, stdout, stderr } = await shell(line, archive);
    assert.deepEqual([status, stderr, stdout === ARCHIVE], [0, "", true], line);
  }
});

test("'weft backup -' asks for no secrets at a terminal", async () => {
  const { status, stdout, asked } = await shell("script -qec 'weft backup -' /dev/null", archive);
  assert.match(stdout, /standard output is a terminal/);
  assert.deepEqual([status, asked], [2, []]);
});

test("'weft backup -' fails if the archive is incomplete", async () => {
  const cut: RequestListener = (_request, response) =>
    void response.write("half", () => response.destroy());
  for (const [line, answer, message] of [
    ["weft backup - | true", archive, /cannot write the output/],
    ["weft backup - > /dev/full", archive, /the disk is full/],
    ["weft backup -", cut, /^weft backup: the daemon ended the backup early/],
  ] as const) {
    const { status, stderr } = await shell(line, answer);
    assert.match(stderr, message);
    assert.equal(status, 1);
  }
});

test("keys are rotated, and both names select the plain format", async () => {
  const json = await shell("weft gossip rotate-key --format json", empty);
  assert.deepEqual([json.stdout, json.asked[0]], ["{}\n", "POST /weft/gossip/rotate-key"]);
  const plain = await shell("weft encryption rotate-keys --format text", empty);
  assert.deepEqual([plain.status, plain.asked], [0, ["POST /weft/encryption/rotate-keys"]]);
  const other = await shell("weft gossip rotate-keys", empty);
  assert.deepEqual([other.status, other.asked], [2, []]);
  assert.match(other.stderr, /Did you mean 'weft gossip rotate-key'/);
});

test("a command warns of a flag without effect, and does its work", async () => {
  const { status, stderr, asked } = await shell("weft acme retry --format json", empty);
  assert.equal(stderr, "weft: warning: --format has no effect in 'weft acme retry'\n");
  assert.deepEqual([status, asked], [0, ["POST /weft/acme/retry"]]);
});

test("a refusal is printed without the words of gRPC", async () => {
  const message =
    'n2: rpc error: code = Unavailable desc = connection error: desc = "transport: Error while dialing refused"';
  const { stderr } = await shell("weft encryption on", (_request, response) => {
    response.writeHead(503).end(JSON.stringify({ message }));
  });
  assert.equal(stderr, "weft encryption: n2: refused\n");
});
