import assert from "node:assert/strict";
import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import { duplexPair } from "node:stream";
import { test } from "node:test";
import { createLogger } from "../../../base/logger.ts";
import { accountWith } from "../../../manager/acme/account.ts";
import {
  putAcmeAccount,
  putDNSZones,
  putHostRecord,
} from "../../../manager/store/records/acme-records.ts";
import { NotLeaderError } from "../../../shared/cluster/not-leader.ts";
import { ask } from "../testing/fake-engine-api.ts";
import { LoopbackApi } from "../testing/loopback-api.ts";

const VALUE = "s3cr3t";
const WEB = { Name: "web", TaskTemplate: { ContainerSpec: { Image: "nginx" } } };

/** An API whose `logged` sends a request, and returns its lines in the log from the field `request` on. */
async function start() {
  const lines: string[] = [];
  const log = createLogger({
    write: (line) => void (line.includes("room=changes") && lines.push(line)),
  });
  const api = await LoopbackApi.start({ log });
  const logged = async (method: string, path: string, body?: unknown, headers = {}) => {
    await ask(api.host, path, { method, headers, body: JSON.stringify(body) ?? "" });
    const text = lines.splice(0).join("");
    assert.ok(!text.includes(VALUE), text);
    return text
      .replace(new RegExp(`.* client="uid \\d+, pid ${process.pid}" program=.*? request=`), "")
      .trim();
  };
  const update = async (path: string, body: unknown, query = "") => {
    const { Version } = (await ask(api.host, path)).json as { Version: { Index: number } };
    lines.length = 0;
    return await logged("POST", `${path}/update?version=${Version.Index}${query}`, body);
  };
  return Object.assign(api, { lines, logged, update });
}

test("a service's lines have its name and the changed fields, and no value", async () => {
  await using api = await start();
  assert.equal(
    await api.logged("POST", "/v1.41/services/create", WEB),
    '"POST /services/create" status=201 object="service web"',
  );
  const ContainerSpec = { Image: VALUE, Env: [`KEY=${VALUE}`], DNSConfig: {} };
  const next = { ...WEB, Labels: { "a\nü": VALUE }, TaskTemplate: { ContainerSpec } };
  const change =
    'status=200 object="service web" fields="labels.a\\nü taskTemplate.containerSpec.image taskTemplate.containerSpec.env"';
  assert.equal(await api.update("/services/web", next), `"POST /services/web/update" ${change}`);
  assert.equal(
    await api.update("/services/web", next, "&rollback=previous"),
    `"POST /services/web/update rollback=previous" ${change}`,
  );
  assert.match(
    await api.logged("POST", "/services/web/update?version=0", next),
    /status=500 object="service web"$/,
  );
  const Labels = Object.fromEntries(Array.from({ length: 3_000 }, (_, at) => [`ü${at}`, VALUE]));
  assert.match(await api.update("/services/web", { ...WEB, Labels }), /status=200 .*…"$/);
  assert.match(await api.logged("DELETE", "/services/web"), /status=200 object="service web"$/);
});

test("secrets, nodes, networks and the swarm have their names too", async () => {
  await using api = await start();
  const secret = { Name: "key", Data: `${VALUE}AA` };
  assert.match(await api.logged("POST", "/weft/secrets/set", secret), /object="secret key"$/);
  assert.match(
    await api.update("/secrets/key", { ...secret, Data: `${VALUE}BB` }),
    /object="secret key" fields=data$/,
  );
  const node = { Role: "manager", Availability: "drain", Labels: { a: "b" } };
  assert.match(await api.update("/nodes/n1", node), /object="node n1" fields=availability$/);
  assert.match(
    await api.logged("POST", "/networks/create", { Name: "front", Driver: "overlay" }),
    /object="network front"$/,
  );
  assert.match(
    await api.update(
      "/swarm",
      { Name: "default" },
      "&rotateWorkerToken=true&rotateManagerToken=false",
    ),
    /^"POST \/swarm\/update rotateWorkerToken=true" status=200 object="swarm default" fields="?labels.a/,
  );
});

test("the proxies' settings, zones and certificates have their names too", async () => {
  await using api = await start();
  await api.backend.store.update((tx) => {
    putAcmeAccount(tx, accountWith({ email: "me@example.com", directory: "" }));
    putDNSZones(tx, [
      {
        name: "a.test",
        provider: "",
        secret: "",
        resolvers: [],
        skipsCheck: false,
        hasWildcard: true,
      },
    ]);
    const issued = {
      id: "",
      pem: VALUE,
      directory: "",
      notBeforeMs: 0,
      notAfterMs: 0,
      renewAtMs: 0,
    };
    putHostRecord(tx, { host: "*.a.test", issued });
  });
  for (const [path, body, change] of [
    ["http", { AccessLog: true }, '"http settings" fields=accessLog'],
    ["acme/renew", { All: true, Revoke: true }, '"certificate *.a.test" fields="key revoke"'],
    ["acme/dns", { Zones: ["a.test"], Remove: true }, '"zone a.test" fields=remove'],
    ["acme/disable", {}, '"acme account"'],
  ] as const)
    assert.equal(
      await api.logged("POST", `/weft/${path}`, body),
      `"POST /weft/${path}" status=200 object=${change}`,
    );
});

test("the Engine's changes and reads of keys are logged, and other reads are not", async () => {
  await using api = await start();
  assert.match(
    await api.logged("POST", `/build?buildargs=${VALUE}`),
    /^"POST \/build" status=\d+$/,
  );
  assert.equal(await api.logged("GET", "/v1.41/sw%61rm?a"), '"GET /swarm" status=200');
  assert.match(
    await api.logged("GET", "/weft/backup", undefined, { "X-Weft-Forwarded": "1" }),
    /backup/,
  );
  assert.equal(await api.logged("GET", "/services"), "");
  assert.equal(await api.logged("GET", "/swarm"), "", "a repeated read");
  assert.equal(await api.logged("POST", "/weft/volumes/moves/a1?phase=copy"), "");
});

test("a change through another manager is logged once, where the client is", async () => {
  await using leader = await start();
  await using other = await start();
  other.backend.refresh = () => Promise.reject(new NotLeaderError());
  other.backend.askLeader = async ({ method, path, body }) => {
    const [near, far] = duplexPair();
    leader.server.adopt(far, "manager");
    const sent = request({ method, path, createConnection: () => near }).end(body);
    return ((await once(sent, "response")) as [IncomingMessage])[0];
  };
  await other.logged("POST", "/services/create", WEB);
  const scaled = { ...WEB, Mode: { Replicated: { Replicas: 2 } } };
  assert.match(
    await other.update("/services/web", scaled),
    /object="service web" fields=mode.replicated.replicas$/,
  );
  assert.deepEqual(leader.lines, []);
});
