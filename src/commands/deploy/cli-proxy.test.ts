import assert from "node:assert/strict";
import { join } from "node:path";
import { it, type TestContext } from "node:test";
import { ask, startFakeEngineApi } from "../../daemon/api/testing/fake-engine-api.ts";
import { startCliProxy, type Writes } from "./cli-proxy.ts";

async function stage(t: TestContext) {
  const writes: Writes = { networks: [], secrets: [], configs: [], services: [], logins: {} };
  const daemon = await startFakeEngineApi();
  const socketPath = join(daemon.directory, "cli.sock");
  const daemonSocketPath = daemon.host.slice("unix://".length);
  const proxy = await startCliProxy({
    socketPath,
    daemonSocketPath,
    heldBack: writes,
    needsLogin: (name) => name !== "built",
  });
  t.after(async () => {
    await proxy[Symbol.asyncDispose]();
    await daemon.stop();
  });
  const send = (method: string, path: string, body?: object, login: object = {}) =>
    ask(`unix://${socketPath}`, path, {
      method,
      ...(body && { body: JSON.stringify(body) }),
      headers: { "X-Registry-Auth": Buffer.from(JSON.stringify(login)).toString("base64url") },
    });
  return { daemon, send, writes };
}

it("a rehearsal passes only reads, and lists the secrets that it has held back", async (t) => {
  const { daemon, send, writes } = await stage(t);
  daemon.answers.set("GET /v1.41/secrets?filters=x", [200, "[]"]);
  await send("POST", "/v1.41/secrets/create", { Name: "key" });
  await send("POST", "/v1.41/services/abc/update?version=1", { Name: "web" });
  assert.equal((await send("DELETE", "/v1.41/services/abc")).status, 503);
  assert.equal((await send("POST", "/v1.41/volumes/create", {})).status, 503);
  assert.match((await send("GET", "/v1.41/secrets?filters=x")).text, /"Spec":\{"Name":"key"\}/);
  assert.deepEqual([writes.secrets, writes.services], [[{ Name: "key" }], [{ Name: "web" }]]);
  assert.deepEqual(
    daemon.seen.map(({ method }) => method),
    ["GET"],
  );
});

it("a rehearsal shows the CLI no network, so that it sends those that exist too", async (t) => {
  const { daemon, send } = await stage(t);
  daemon.answers.set("GET /v1.41/networks?filters=x", [200, '[{"Name":"shop_default"}]']);
  assert.deepEqual((await send("GET", "/v1.41/networks?filters=x")).json, []);
});

it("the cluster gets no empty login, and none for a built image", async (t) => {
  const { send, writes } = await stage(t);
  const login = { username: "ada", password: "x" };
  await send("POST", "/services/create", { Name: "password" }, login);
  await send("POST", "/services/create", { Name: "token" }, { identitytoken: "x" });
  await send("POST", "/services/create", { Name: "empty" }, { serveraddress: "registry.test" });
  await send("POST", "/services/create", { Name: "built" }, login);
  assert.deepEqual(Object.keys(writes.logins), ["password", "token"]);
});
