import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, mkdtempSync, readlinkSync, rmSync, symlinkSync } from "node:fs";
import { createServer, get, type IncomingMessage, type Server } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it, type TestContext } from "node:test";
import { ConflictError } from "../../base/errors.ts";
import { silentLogger } from "../../base/logger.ts";
import { engineSocketOf } from "../../base/net/engine-socket.ts";
import { pacedClock } from "../../base/testing/paced-clock.ts";
import { until } from "../../lab/until.ts";
import { EngineClient } from "../../node/engine/docker/engine-client.ts";
import { DockerSocket, DockerSocketGuard } from "./docker-socket.ts";

/** A host's /run, with a Docker Engine and Weft that answer with their names. */
class Run {
  readonly directory = mkdtempSync(join(tmpdir(), "weft-run-"));
  readonly path = join(this.directory, "docker.sock");
  readonly socket = new DockerSocket({
    path: this.path,
    apiSocket: join(this.directory, "weft.sock"),
    wantedFile: join(this.directory, "wanted"),
  });
  readonly #servers: Server[] = [];

  static async with(context: TestContext): Promise<Run> {
    const run = new Run();
    context.after(() => {
      for (const server of run.#servers) server.close();
      rmSync(run.directory, { recursive: true });
    });
    await run.listen("engine", "docker.sock");
    await run.listen("weft", "weft.sock");
    return run;
  }

  async listen(name: string, file: string): Promise<void> {
    const server = createServer((_request, response) => {
      response.setHeader("connection", "close").setHeader("api-version", name).end();
    });
    this.#servers.push(server);
    await once(server.listen(join(this.directory, file)), "listening");
  }

  /** The server that answers a client without DOCKER_HOST. */
  async answering(path = this.path): Promise<string> {
    const request = get({ socketPath: path, path: "/_ping", agent: false });
    const [response] = (await once(request, "response")) as [IncomingMessage];
    response.resume();
    return String(response.headers["api-version"]);
  }
}

it("Weft answers at the Engine's usual socket, and finds the Engine beside it", async (t) => {
  const run = await Run.with(t);
  const client = new EngineClient({ socketPath: run.path });
  t.after(() => client.close());
  assert.equal(await client.ping(), "engine");
  run.socket.take();
  run.socket.take();
  assert.equal(await run.answering(), "weft");
  assert.equal(await client.ping(), "engine");
  assert.equal(engineSocketOf(run.path), join(run.directory, "docker-engine.sock"));
  // A container that mounts the whole directory elsewhere can follow the link.
  assert.equal(readlinkSync(run.path), "weft.sock");
  run.socket.release();
  run.socket.release();
  assert.equal(await run.answering(), "engine");
  assert.equal(engineSocketOf(run.path), run.path);
  assert.equal(existsSync(join(run.directory, "docker-engine.sock")), false);
});

it("there is an API at the path at every moment of a change", async (t) => {
  const run = await Run.with(t);
  const answers = new Set<string>();
  let isChanging = true;
  const asking = (async () => {
    while (isChanging) answers.add(await run.answering());
  })();
  for (let round = 0; round < 50; round++) {
    run.socket.take();
    await run.answering();
    run.socket.release();
    await run.answering();
  }
  isChanging = false;
  await asking;
  assert.deepEqual([...answers].sort(), ["engine", "weft"]);
});

it("an Engine that creates its socket anew does not keep the path", async (t) => {
  const run = await Run.with(t);
  const guard = new DockerSocketGuard({
    socket: run.socket,
    clock: pacedClock,
    log: silentLogger,
  });
  t.after(() => guard.stop());
  guard.start();
  assert.equal(run.socket.isTaken, false, "nobody has asked for it");
  run.socket.choose("cluster");
  run.socket.take();
  rmSync(run.path);
  await run.listen("new engine", "docker.sock");
  await until(() => run.socket.isTaken, { what: "Weft to answer there again" });
  assert.equal(await run.answering(), "weft");
  assert.equal(await run.answering(engineSocketOf(run.path)), "new engine");
  run.socket.choose("engine");
  run.socket.release();
  assert.equal(await run.answering(), "new engine");
});

it("a link that the user has made at the path stays", async (t) => {
  const run = await Run.with(t);
  const socket = new DockerSocket({
    path: join(run.directory, "own.sock"),
    apiSocket: join(run.directory, "weft.sock"),
    wantedFile: join(run.directory, "wanted"),
  });
  symlinkSync("docker.sock", socket.path);
  assert.throws(() => socket.take(), ConflictError);
  assert.equal(readlinkSync(socket.path), "docker.sock");
  assert.equal(engineSocketOf(socket.path), socket.path);
});
