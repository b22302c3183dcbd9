import assert from "node:assert/strict";
import type { IncomingMessage, ServerResponse } from "node:http";
import { it, type TestContext } from "node:test";
import { NotFoundError, UnavailableError } from "../../../base/errors.ts";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { FakeEngineSocket } from "../testing/fake-engine-socket.ts";
import { ImagePulls } from "./image-pulls.ts";

const DIGEST = `sha256:${"0".repeat(64)}`;

/** An Engine without local images. A pull answers with these lines. */
const pulling =
  (...lines: readonly unknown[]) =>
  (request: IncomingMessage, response: ServerResponse) => {
    if (request.method === "GET") return void response.writeHead(404).end('{"message":"none"}');
    for (const line of lines) response.write(`${JSON.stringify(line)}\r\n`);
    return void response.end();
  };

/** An Engine that has every image. `pull` answers the pulls. */
const having =
  (pull: (response: ServerResponse) => void) =>
  (request: IncomingMessage, response: ServerResponse) =>
    request.method === "GET" ? void response.end("{}") : pull(response);

const callsOf = (engine: FakeEngineSocket) => engine.asked.map(({ call }) => call);
const pullsOf = (engine: FakeEngineSocket) =>
  callsOf(engine).filter((call) => call.startsWith("POST"));

function imagePulls(engine: FakeEngineSocket, clock = new FakeClock()): ImagePulls {
  return new ImagePulls(engine.client, clock);
}

it("pulls a missing image with the user's credentials and reports the progress", async () => {
  let auth: unknown;
  await using engine = await FakeEngineSocket.serve((request, response) => {
    auth ??= request.headers["x-registry-auth"];
    const layer = { id: "a1", status: "Downloading", progressDetail: { current: 1, total: 4 } };
    pulling(layer, { status: "Status: done" })(request, response);
  });
  const progress: string[] = [];
  await imagePulls(engine).ensure("lan:5000/web:2", {
    registryAuth: "c2VjcmV0",
    onProgress: (text) => progress.push(text),
  });
  assert.equal(auth, "c2VjcmV0");
  assert.equal(engine.asked[1]?.call, "POST /images/create");
  assert.equal(engine.asked[1]?.query.get("fromImage"), "lan:5000/web");
  assert.equal(engine.asked[1]?.query.get("tag"), "2");
  assert.deepEqual(progress, ["a1: Downloading 25%", "Status: done"]);
});

it("pulls a missing image by its digest", async () => {
  await using engine = await FakeEngineSocket.serve(pulling());
  await imagePulls(engine).ensure(`nginx:latest@${DIGEST}`, {});
  assert.equal(engine.asked[1]?.query.get("fromImage"), "nginx");
  assert.equal(engine.asked[1]?.query.get("tag"), DIGEST);
});

for (const image of ["nginx", "lan:5000/web:2"]) {
  it(`pulls ${image} again although a local image has that tag`, async () => {
    await using engine = await FakeEngineSocket.serve(
      having((response) => void response.end("{}")),
    );
    await imagePulls(engine).ensure(image, {
      onPullFailed: (reason) => assert.fail(`the pull failed: ${reason}`),
    });
    assert.deepEqual(pullsOf(engine), ["POST /images/create"]);
  });
}

for (const image of [`nginx@${DIGEST}`, `nginx:1@${DIGEST}`, DIGEST, DIGEST.slice(7)]) {
  it(`does not pull ${image} when it is local: its content cannot change`, async () => {
    await using engine = await FakeEngineSocket.serve(having(() => assert.fail("pulled")));
    await imagePulls(engine).ensure(image, {});
    assert.equal(engine.asked.length, 1);
  });
}

it("does not pull an image ID that is missing: no registry knows it", async () => {
  await using engine = await FakeEngineSocket.serve(pulling());
  await assert.rejects(imagePulls(engine).ensure(DIGEST, {}), /^NotFoundError: No such image: sha/);
  assert.deepEqual(pullsOf(engine), []);
});

it("does not pull again for a task that has its image", async () => {
  await using engine = await FakeEngineSocket.serve(having(() => assert.fail("pulled")));
  await imagePulls(engine).ensure("nginx", { acceptLocal: true });
});

it("uses the local image when the registry refuses, and reports the reason", async () => {
  const refuse = (response: ServerResponse) => {
    response.end(`${JSON.stringify({ error: "pull access denied for web" })}\n`);
  };
  await using engine = await FakeEngineSocket.serve(having(refuse));
  const reasons: string[] = [];
  await imagePulls(engine).ensure("web", { onPullFailed: (reason) => reasons.push(reason) });
  assert.deepEqual(reasons, ["pull access denied for web"]);
});

/** Pulls of local images, whose answers the test writes line by line. */
async function slowPulls(t: TestContext) {
  const clock = new FakeClock();
  let asked = Promise.withResolvers<ServerResponse>();
  const engine = await FakeEngineSocket.serve(having((response) => asked.resolve(response)));
  t.after(() => engine[Symbol.asyncDispose]());
  const pulls = imagePulls(engine, clock);
  const begin = async (image: string) => {
    let seen = Promise.withResolvers<void>();
    let failure: string | undefined;
    asked = Promise.withResolvers();
    const ensured = pulls.ensure(image, {
      onProgress: () => seen.resolve(),
      onPullFailed: (reason) => (failure = reason),
    });
    const answer = await asked.promise;
    return {
      async report(id: string, status: string): Promise<void> {
        seen = Promise.withResolvers();
        answer.write(`${JSON.stringify({ id, status })}\n`);
        await Promise.race([seen.promise, ensured]);
      },
      /** Resolves with the reason for which the local image is used. */
      async end(): Promise<string | undefined> {
        answer.end();
        await ensured;
        return failure;
      },
    };
  };
  return { clock, begin };
}

const HOUR_MS = 3_600_000;

it("waits for a slow download as long as it makes progress", async (t) => {
  const { clock, begin } = await slowPulls(t);
  const pull = await begin("web");
  clock.advance(9_000);
  for (let line = 0; line < 4; line += 1) {
    await pull.report("a1", "Downloading");
    clock.advance(290_000);
  }
  assert.equal(await pull.end(), undefined);
});

for (const status of ["Pulling fs layer", "Waiting", "Download complete", "Extracting"]) {
  it(`waits without a limit while the only missing layer is at "${status}"`, async (t) => {
    const { clock, begin } = await slowPulls(t);
    const pull = await begin("web");
    await pull.report("latest", "Pulling from library/web");
    await pull.report("a1", "Downloading");
    await pull.report("b2", status);
    await pull.report("a1", "Pull complete");
    clock.advance(HOUR_MS);
    assert.equal(await pull.end(), undefined);
  });
}

for (const [what, layers] of [
  ["before it names the layers", []],
  ["within a layer", ["Downloading", "Waiting"]],
] as const) {
  it(`uses the local image when the registry falls silent ${what}`, async (t) => {
    const { clock, begin } = await slowPulls(t);
    const pull = await begin("web");
    await pull.report("latest", "Pulling from library/web");
    for (const [at, status] of layers.entries()) await pull.report(`layer${at}`, status);
    clock.advance(300_000);
    assert.equal(await pull.end(), "the download makes no progress");
  });
}

it("waits for a registry's slow first answer, and asks it again after a silence", async (t) => {
  const { clock, begin } = await slowPulls(t);
  const silent = await begin("lan:5000/web");
  clock.advance(300_000);
  assert.equal(await silent.end(), "the download makes no progress");
  const slow = await begin("lan:5000/web");
  clock.advance(60_000);
  await slow.report("a1", "Downloading");
  assert.equal(await slow.end(), undefined);
});

for (const [what, image, RepoDigests, hasSubstitute, expected] of [
  ["a built image", "me/web", [], false, true],
  ["a built image with its full name", "docker.io/me/web", [], false, true],
  ["a pulled image", "me/web", ["me/web@sha256:manifest"], true, false],
  ["a name with a registry", "lan:5000/web", [], true, false],
  ["a pinned image in containerd's store", "web", [`web@${DIGEST}`], true, true],
  ["another image in containerd's store", "web", [`web@${DIGEST}`], false, true],
] as const) {
  it(`expects a failed pull of ${what}: ${expected}`, async () => {
    await using engine = await FakeEngineSocket.serve((request, response) => {
      const failure = { errorDetail: { message: "denied" } };
      response.end(
        JSON.stringify(request.method === "GET" ? { Id: DIGEST, RepoDigests } : failure),
      );
    });
    const failures: unknown[] = [];
    const onPullFailed = (...all: unknown[]) => failures.push(all);
    await imagePulls(engine).ensure(image, { hasSubstitute, onPullFailed });
    assert.deepEqual(failures, [["denied", expected]]);
  });
}

it("fails when the Engine ends during a pull: the local image may be an old one", async () => {
  await using engine = await FakeEngineSocket.serve(
    having((response) => {
      response.write('{"status":"Pulling"}\n', () => response.destroy());
    }),
  );
  await assert.rejects(imagePulls(engine).ensure("web", {}), UnavailableError);
});

it("reports a missing image with Docker's message and the registry's reason", async () => {
  await using engine = await FakeEngineSocket.serve(
    pulling({ error: "pull access denied for web" }),
  );
  await assert.rejects(imagePulls(engine).ensure("web", {}), (error) => {
    assert.ok(error instanceof NotFoundError);
    assert.equal(error.message, "No such image: web:latest (pull access denied for web)");
    return true;
  });
});

it("does not call an image missing if its registry refuses the login", async () => {
  for (const error of ["unauthorized: authentication required", "HEAD request: 401 Unauthorized"]) {
    await using engine = await FakeEngineSocket.serve(pulling({ error }));
    const message = `No access to image: web:latest (${error})`;
    await assert.rejects(imagePulls(engine).ensure("web", {}), { message });
  }
});

it("ends a pull when its task is to stop", async () => {
  const reading = new AbortController();
  await using engine = await FakeEngineSocket.serve((request, response) => {
    if (request.method === "GET") return void response.writeHead(404).end();
    response.write('{"status":"Pulling"}\n');
    return reading.abort(new Error("not wanted"));
  });
  await assert.rejects(
    imagePulls(engine).ensure("web", { signal: reading.signal }),
    /not wanted|aborted/,
  );
});

for (const [what, withLogin, without, pulls, error] of [
  ["repeats a refused pull without the login", "unauthorized: bad password", "", 2, undefined],
  ["repeats it after the status 403 too", "failed to authorize: 403 Forbidden", "", 2, undefined],
  ["reports the refusal of the login", "unauthorized: expired", "name unknown", 2, /expired/],
  ["reports another failure of the second pull", "denied", "no space left", 2, /no space/],
  ["does not repeat a pull that fails otherwise", "i/o timeout", "", 1, /timeout/],
] as const) {
  it(what, async () => {
    await using engine = await FakeEngineSocket.serve((request, response) => {
      const text = request.headers["x-registry-auth"] === undefined ? without : withLogin;
      pulling(text === "" ? {} : { error: text })(request, response);
    });
    let isAdded = false;
    const init = { registryAuth: "b2xk", onAdded: () => (isAdded = true) };
    const pull = imagePulls(engine).ensure("nginx", init);
    await (error === undefined ? pull : assert.rejects(pull, error));
    assert.deepEqual([pullsOf(engine).length, isAdded], [pulls, error === undefined]);
  });
}
