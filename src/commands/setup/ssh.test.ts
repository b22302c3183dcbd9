/** Scripts take the place of ssh, sudo and docker. test/release/setup.test.ts has the real ones. */
import assert from "node:assert/strict";
import { createReadStream, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, test } from "node:test";
import { remoteHost } from "./remote-host.ts";
import { isDestination, quoted, Ssh } from "./ssh.ts";

const { PATH } = process.env;
const ssh = new Ssh("admin@n1", "unused");
let directory: string;

const read = (name: string) => readFileSync(join(directory, name), "utf8");
function program(name: string, script: string): void {
  const text = `#!/bin/sh\ncd ${quoted(directory)}; echo ${name} "$@" >>arguments\n${script}\n`;
  writeFileSync(join(directory, name), text, { mode: 0o755 });
}

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "ssh-"));
  process.env["PATH"] = `${directory}:${PATH}`;
  program("ssh", 'echo banner >&2; printf welcome; shift $(($# - 1)); exec sh -c "$1"');
  program("id", "echo 1000");
  program("sudo", 'shift; exec "$@"');
});
afterEach(() => {
  process.env["PATH"] = PATH;
  rmSync(directory, { recursive: true });
});

test("a host's name cannot be an option or a command", () => {
  for (const word of ["n1", "a.b@corp@n-1.example", "root@fd00::1", "ssh://me@[fd00::1]:2222"])
    assert.ok(isDestination(word), word);
  for (const word of ["", "-v", "root@-v", "ssh://-v", "n1;true", "$(true)", "n1 n2", "n1\n"])
    assert.ok(!isDestination(word), word);
});

test("a quoted word arrives unchanged, and the login's greetings are left out", async () => {
  const word = `it's "$HOME" \`true\` \\ *\n}`;
  assert.equal(await ssh.script(`printf %s ${quoted(word)}`), word);
  await assert.rejects(ssh.script("echo token; echo cause >&2; false; true"), { message: "cause" });
});

test("a script ignores the Docker settings of its login", async () => {
  program("sudo", 'shift; DOCKER_HOST=ssh://other DOCKER_CONTEXT=other exec "$@"');
  assert.equal(await ssh.script('echo "$DOCKER_HOST,$DOCKER_CONTEXT"'), ",default");
});

test("only other users than root need sudo", async () => {
  program("sudo", "echo 'sudo: a password is required' >&2; exit 1");
  await assert.rejects(ssh.script("true"), /NOPASSWD/);
  program("id", "echo 0");
  assert.equal(await ssh.script("echo done"), "done");
});

test("a login that runs no command is a failure with the server's words", async () => {
  program("ssh", "echo 'Please log in as debian'");
  await assert.rejects(ssh.script("true"), /as debian\n.*'ssh admin@n1'/);
});

test("a file that cannot be read fails its upload", async () => {
  await assert.rejects(ssh.run(["cat"], createReadStream(join(directory, "missing"))), /ENOENT/);
});

test("the token and the unlock key are in no argument list", async () => {
  const host = remoteHost(ssh);
  program("docker", "cat >input");
  await host.unlock("SWMKEY-1-a/b+c");
  assert.equal(read("input"), "SWMKEY-1-a/b+c\n");
  program(
    "docker",
    `dd bs=4096 count=1 of=input; printf 'HTTP/1.1 503 No\\r\\n\\r\\n{"message":"closed"}'`,
  );
  await assert.rejects(host.join("10.0.0.2", "10.0.0.1:2377", "SWMTKN-1-a"), { message: "closed" });
  assert.match(read("input"), /"JoinToken":"SWMTKN-1-a"/);
  assert.doesNotMatch(read("arguments"), /SWM/);
});
