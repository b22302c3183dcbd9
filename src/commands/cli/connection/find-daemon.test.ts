/** Docker's real CLI connects to daemons with fixed answers. test/e2e/slow/laptop.test.ts has a real sshd. */
import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer, globalAgent, type Server } from "node:http";
import { type AddressInfo, connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { afterEach, beforeEach, describe, it, mock } from "node:test";
import { promisify } from "node:util";
import { dockerLine } from "../help/unknown-command.ts";
import { useOwnEnvironment } from "../testing/own-environment.ts";
import { type DaemonLink, send } from "./daemon-request.ts";
import { environmentFor } from "./docker-cli.ts";
import { findDaemon, findManagerSocket, socketPathOf } from "./find-daemon.ts";
import { stayOnThisHost } from "./local-commands.ts";

const { env } = process;
const skip = spawnSync("docker", ["--version"]).error !== undefined && "docker is not installed";

const servers: Server[] = [];
let directory: string;
let local: string;
let warnings: string;

/** Answers with its name. Resolves with its address. */
async function daemon(name: string, scheme: "unix" | "tcp"): Promise<string> {
  const server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
    if (name === "engine" && request.url?.startsWith("/weft/")) response.statusCode = 404;
    if (request.url === "/echo") request.pipe(response);
    else if (request.url === "/cut") response.write("half", () => response.destroy());
    else response.end(request.url === "/port" ? `${request.socket.remotePort}` : name);
  });
  servers.push(server);
  const path = join(directory, `${name}.sock`);
  await once(
    server.listen(scheme === "unix" ? { path } : { host: "127.0.0.1", port: 0 }),
    "listening",
  );
  return scheme === "unix"
    ? `unix://${path}`
    : `tcp://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function useContext(name: string, host: string): Promise<void> {
  // CLI 20.10 pings a daemon before every command.
  const context = (...words: string[]) =>
    promisify(execFile)("docker", ["-H", local, "context", ...words]);
  await context("create", name, "--docker", `host=${host}`);
  await context("use", name);
}

const get = async (link: DaemonLink, path = "/") => await text(await send(link, { path }));
const asked = async (host?: string) => await get(await findDaemon(host, local));

describe("the daemon that a command asks", { skip }, () => {
  useOwnEnvironment();
  beforeEach(async () => {
    directory = mkdtempSync(join(tmpdir(), "context-"));
    env["DOCKER_CONFIG"] = directory;
    local = await daemon("local", "unix");
    warnings = "";
    mock.method(process.stderr, "write", (line: string) => (warnings += line));
  });
  afterEach(() => {
    mock.restoreAll();
    for (const server of servers.splice(0)) server.close().closeAllConnections();
    rmSync(directory, { recursive: true });
  });

  it("is chosen by --host, DOCKER_HOST, DOCKER_CONTEXT and the current context, in this order", async () => {
    await useContext("named", await daemon("named", "unix"));
    await useContext("current", await daemon("current", "tcp"));
    assert.equal(await asked(), "current");
    assert.equal(dockerLine("secret", ["ls"]), "docker secret ls");
    env["DOCKER_CONTEXT"] = "default";
    assert.equal(await asked(), "local");
    env["DOCKER_CONTEXT"] = "named";
    assert.equal(await asked(), "named");
    env["DOCKER_HOST"] = await daemon("variable", "tcp");
    assert.equal(await asked(), "variable");
    assert.equal(await asked(local), "local");
    assert.equal(warnings, "");
  });

  it("needs Docker's CLI only for another machine", async () => {
    env["PATH"] = directory;
    assert.equal(await asked(), "local");
    env["DOCKER_HOST"] = await daemon("near", "unix");
    assert.equal(await asked(), "near");
    env["DOCKER_HOST"] = await daemon("far", "tcp");
    await assert.rejects(asked(), /Install Docker's CLI: 'brew install docker'/);
  });

  it("is never the local one in place of a plain Engine", async () => {
    for (const scheme of ["unix", "tcp"] as const) {
      env["DOCKER_HOST"] = await daemon("engine", scheme);
      await assert.rejects(asked(), /a Docker Engine, not Weft.*unset DOCKER_HOST.*start weft/s);
    }
    delete env["DOCKER_HOST"];
    await useContext("desktop-linux", `unix://${directory}/engine.sock`);
    await assert.rejects(asked(), /desktop-linux reaches a Docker Engine.*'docker context use /s);
  });

  it("is the local one for this host's own Docker socket", async () => {
    env["DOCKER_HOST"] = "unix:///var/run/docker.sock";
    assert.equal(await asked(), "local");
  });

  it("is the one at Docker's path in a container that lacks Weft's own socket", async () => {
    const mounted = socketPathOf(await daemon("mounted", "unix"));
    // Every request reaches the test's daemon, and none this machine's Engine.
    mock.method(globalAgent, "createConnection", () => connect(mounted));
    env["DOCKER_HOST"] = "unix:///var/run/docker.sock";
    const link = await findDaemon(undefined, `unix://${directory}/missing.sock`);
    assert.equal(link.socketPath, "/var/run/docker.sock");
  });

  it("is the one that a child docker reaches, whatever its variables name", async () => {
    await useContext("far", await daemon("far", "tcp"));
    const link = await findDaemon(undefined, local);
    Object.assign(env, { DOCKER_CONTEXT: "default", DOCKER_TLS_VERIFY: "1" });
    const child = promisify(execFile)("docker", ["system", "dial-stdio"], {
      env: environmentFor(link),
    });
    child.child.stdin?.write("GET / HTTP/1.0\r\n\r\n");
    assert.match((await child).stdout, /\r\n\r\nfar$/);
  });

  it("is never the local one in place of a setting that does not work", async () => {
    env["DOCKER_CONTEXT"] = "removed";
    await assert.rejects(asked(), /the Docker context removed does not exist/);
    for (const scheme of ["unix", "tcp"] as const) {
      env["DOCKER_HOST"] = await daemon("stopped", scheme);
      servers.pop()?.close();
      await assert.rejects(asked(), /DOCKER_HOST=\S+: .*(ENOENT|refused)/);
    }
  });

  it("keeps one connection, and stays the same after a broken one and another context", async () => {
    await useContext("first", await daemon("first", "tcp"));
    const link = await findDaemon(undefined, local);
    assert.equal(await get(link, "/port"), await get(link, "/port"));
    const large = "0123456789".repeat(300_000);
    assert.ok((await text(await send(link, { path: "/echo", method: "POST" }, large))) === large);
    await useContext("second", await daemon("second", "tcp"));
    await assert.rejects(get(link, "/cut"));
    assert.equal(await get(link), "first");
  });

  it("is not remote for a command that needs its host", async () => {
    stayOnThisHost(local);
    env["DOCKER_HOST"] = local;
    stayOnThisHost(local);
    assert.equal(warnings, "");
    env["DOCKER_HOST"] = await daemon("far", "tcp");
    stayOnThisHost(local);
    assert.match(warnings, /works on this host, .* ignores DOCKER_HOST=tcp:/);
    assert.throws(() => stayOnThisHost(["ssh://n1.invalid"]), /Type it on that host/);
    await assert.rejects(findManagerSocket(undefined), /Type it on a manager/);
  });
});
