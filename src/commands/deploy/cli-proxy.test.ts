import assert from "node:assert/strict";
import { join } from "node:path";
import { it, type TestContext } from "node:test";
import { ask, startFakeEngineApi } from "../../daemon/api/testing/fake-engine-api.ts";
import { startCliProxy, type Writes } from "./cli-proxy.ts";
import { RegistryLookups } from "./registry-lookups.ts";

async function stage(t: TestContext) {
  const writes: Writes = { networks: [], secrets: [], configs: [], services: [], logins: {} };
  const daemon = await startFakeEngineApi();
  const socketPath = join(daemon.directory, "cli.sock");
  const daemonSocketPath = daemon.host.slice("unix://".length);
  const proxy = await startCliProxy({
    socketPath,
    daemonSocketPath,
    lookups: new RegistryLookups(daemonSocketPath),
    heldBack: writes,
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

const ADA = { username: "ada", password: "x" };

for (const [what, image, login, [anonymous, withLogin], stored, logins] of [
  ["a public image gets no login, and loses a stored one", "nginx", ADA, [200, 401], "", 0],
  ["a private image gets the login", "lan:5000/app:1", ADA, [401, 200], "login", 1],
  ["a token counts as a login", "lan/app", { identitytoken: "x" }, [403, 200], "login", 1],
  ["a refused login replaces no stored one", "lan/app", ADA, [401, 401], undefined, 1],
  ["an empty login is never sent", "lan/app", { serveraddress: "lan" }, [401, 200], undefined, 0],
  ["a build gets no login", "weft.invalid/shop/web:1", ADA, [404, 404], "", 1],
] as const) {
  it(what, async (t) => {
    const { daemon, send, writes } = await stage(t);
    const path = `/v1.41/distribution/${image === "nginx" ? "nginx:latest" : image}/json`;
    const sent = () => daemon.seen.filter(({ headers }) => "x-registry-auth" in headers).length;
    t.mock.method(daemon.answers, "get", () => [sent() > 0 ? withLogin : anonymous, "{}"]);
    await send("GET", path, undefined, login);
    const Labels = { "com.docker.stack.image": image };
    await send("POST", "/services/create", { Name: "web", Labels }, login);
    const header = Buffer.from(JSON.stringify(login)).toString("base64url");
    assert.deepEqual([writes.logins["web"], sent()], [stored && header, logins]);
  });
}

it("the services of one image share its lookups, and so its digest", async (t) => {
  const { daemon, send, writes } = await stage(t);
  const hasLogin = () => "x-registry-auth" in (daemon.seen.at(-1)?.headers ?? {});
  t.mock.method(daemon.answers, "get", () => [hasLogin() ? 200 : 401, `${daemon.seen.length}`]);
  const answers: string[] = [];
  for (const [Name, image] of Object.entries({ a: "app:1", b: "app:2", c: "docker.io/app:1" })) {
    answers.push((await send("GET", `/v1.41/distribution/${image}/json`, undefined, ADA)).text);
    await send("POST", "/services/create", { Name, Labels: { "com.docker.stack.image": image } });
  }
  assert.deepEqual([answers, daemon.seen.length], [["2", "4", "2"], 4]);
  assert.equal(new Set(Object.values(writes.logins)).size, 1);
  assert.notEqual(writes.logins["c"] ?? "", "");
});
