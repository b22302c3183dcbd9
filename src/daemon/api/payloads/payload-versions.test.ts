/** Changed secrets and configs, with the requests that Docker's CLI sends for a stack. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, test } from "node:test";
import { FakeClock } from "../../../base/testing/fake-clock.ts";
import { pacedClock } from "../../../base/testing/paced-clock.ts";
import { diagnoser } from "../../../manager/causes/diagnosis.ts";
import { findService } from "../../../manager/store/queries/finders.ts";
import type { PayloadKind } from "../../../shared/cluster/objects.ts";
import { NO_PLUGINS } from "../../../shared/plugins/testing/no-plugins.ts";
import { ClusterEvents } from "../system/cluster-events.ts";
import { ask } from "../testing/fake-engine-api.ts";
import { LoopbackApi } from "../testing/loopback-api.ts";

let api: LoopbackApi;

beforeEach(async () => {
  api = await LoopbackApi.start();
});
afterEach(async () => {
  await api[Symbol.asyncDispose]();
});

interface Shown {
  readonly ID: string;
  readonly Version: { readonly Index: number };
  readonly Spec: Readonly<Record<string, unknown>>;
  readonly Warnings?: readonly string[] | null;
}

const STACK = { "com.docker.stack.namespace": "app" };

/** Rejects with the message of a refusal. */
async function send(method: string, path: string, body?: unknown): Promise<Shown> {
  const sent = body === undefined ? {} : { body: JSON.stringify(body) };
  const { status, json } = await ask(api.host, path, { method, ...sent });
  if (status >= 400) throw new Error((json as { message: string }).message);
  return json as Shown;
}

async function update(path: string, spec: unknown, query = ""): Promise<Shown> {
  const { Version } = await send("GET", path);
  return await send("POST", `${path}/update?version=${Version.Index}${query}`, spec);
}

async function listed(kind: PayloadKind): Promise<readonly string[]> {
  return ((await ask(api.host, `/${kind}s`)).json as Shown[]).map(({ ID }) => ID);
}

function specOf(text: string, more: object = {}) {
  return { Name: "site", Labels: STACK, Data: btoa(text), ...more };
}

/** Returns the ID that has the name afterwards. */
async function change(kind: PayloadKind, spec: unknown): Promise<string> {
  await update(`/${kind}s/site`, spec);
  return (await send("GET", `/${kind}s/site`)).ID;
}

function serviceSpec(kind: PayloadKind, Name: string, id: string, Labels: object = {}) {
  const File = { Name: "file", UID: "0", GID: "0", Mode: 0o444 };
  const references =
    kind === "secret"
      ? { Secrets: [{ SecretID: id, SecretName: "site", File }] }
      : { Configs: [{ ConfigID: id, ConfigName: "site", File }] };
  return { Name, Labels, TaskTemplate: { ContainerSpec: { Image: "nginx", ...references } } };
}

/** Creates the first version and a service outside the stack that uses it. */
async function createUsed(kind: PayloadKind): Promise<string> {
  const { ID } = await send("POST", `/${kind}s/create`, specOf("one"));
  await send("POST", "/services/create", serviceSpec(kind, "web", ID));
  return ID;
}

/** The content that a new task of the service gets. */
function contentOf(kind: PayloadKind, service: string): string {
  const view = api.backend.store.view();
  const { secrets, configs } = findService(view, service).spec.taskTemplate.containerSpec;
  const id = secrets?.[0]?.secretID ?? configs?.[0]?.configID ?? "";
  return atob(view.get(kind, id)?.spec.data ?? "");
}

function problemsOf(service: string): readonly string[] {
  const view = api.backend.store.view();
  const { causes, remarks } = diagnoser(view, 0)(findService(view, service));
  return [...causes.map(({ problem }) => problem), ...remarks];
}

for (const kind of ["secret", "config"] as const) {
  const set = (Name: string, text: string) =>
    send("POST", `/weft/${kind}s/set`, { Name, Data: btoa(text) });

  test(`a changed ${kind} has a new ID, and a rollback returns the old content`, async () => {
    const first = await createUsed(kind);
    const second = await change(kind, specOf("two"));
    assert.notEqual(second, first);
    assert.deepEqual(await listed(kind), [second]);
    assert.equal(contentOf(kind, "web"), "one");
    await update("/services/web", serviceSpec(kind, "web", second));
    assert.equal(contentOf(kind, "web"), "two");
    await update("/services/web", serviceSpec(kind, "web", second), "&rollback=previous");
    assert.equal(contentOf(kind, "web"), "one");
    assert.equal(await change(kind, specOf("two")), second, "a repeated deploy");
    assert.equal(await change(kind, specOf("one")), first, "the earlier content");
    assert.deepEqual(await listed(kind), [first]);
    assert.deepEqual(problemsOf("web"), []);
  });

  test(`a ${kind} keeps its ID when only labels change`, async () => {
    const first = await createUsed(kind);
    for (const spec of [
      specOf("one", { Labels: { a: "1" } }),
      specOf("", { Labels: { a: "2" } }),
    ]) {
      assert.equal(await change(kind, spec), first);
      assert.deepEqual((await send("GET", `/${kind}s/site`)).Spec["Labels"], spec.Labels);
    }
    assert.equal(contentOf(kind, "web"), "one");
  });

  test(`an old version of a ${kind} is found only by its full ID, and cannot be changed`, async () => {
    const first = await createUsed(kind);
    const path = `/${kind}s/${first}`;
    const { Version } = await send("GET", path);
    await change(kind, specOf("two"));
    const { Data, ...rest } = specOf("one");
    assert.deepEqual((await send("GET", path)).Spec, kind === "secret" ? rest : { ...rest, Data });
    for (const reference of [first.slice(0, 20), `site~${first}`]) {
      await assert.rejects(send("GET", `/${kind}s/${reference}`), /not found/);
    }
    const late = send("POST", `${path}/update?version=${Version.Index}`, specOf("three"));
    await assert.rejects(late, /update out of sequence/);
    await assert.rejects(update(path, specOf("three")), /is an old version: .* by its name, site$/);
    const names = api.backend.store
      .view()
      .list(kind)
      .map(({ spec }) => spec.name);
    assert.deepEqual(names.sort(), ["site", `site~${first}`], "the store has each name once");
  });

  test(`a ${kind} is removed with its old versions, unless a service uses one`, async () => {
    const first = await createUsed(kind);
    const second = await change(kind, specOf("two"));
    const inUse = /'site' is in use by the following service: web$/;
    for (const id of [first, second])
      await assert.rejects(send("DELETE", `/${kind}s/${id}`), inUse);
    await send("DELETE", "/services/web");
    const third = await change(kind, specOf("three"));
    await send("DELETE", `/${kind}s/${first}`);
    assert.deepEqual(await listed(kind), [third]);
    await send("DELETE", `/${kind}s/site`);
    assert.deepEqual(api.backend.store.view().list(kind), []);
  });

  test(`a deploy names a replaced ${kind}, and the services outside the stack that keep the old one`, async () => {
    const first = await createUsed(kind);
    for (const name of ["app_a", "app_b"]) {
      await send("POST", "/services/create", serviceSpec(kind, name, first, STACK));
    }
    const spec = serviceSpec(kind, "app_a", await change(kind, specOf("two")), STACK);
    assert.deepEqual((await update("/services/app_a", spec)).Warnings, [
      `app_a gets new content in the ${kind} site`,
      `services outside the stack keep an old version of the ${kind} site: web. 'weft ${kind} set site FILE' updates them`,
    ]);
    assert.equal((await update("/services/app_a", spec)).Warnings, null);
    assert.equal((await update("/services/app_a", spec, "&rollback=previous")).Warnings, null);
    const without = { ...spec, Name: "app_b", TaskTemplate: { ContainerSpec: { Image: "nginx" } } };
    assert.equal((await update("/services/app_b", without)).Warnings, null);
    await update("/services/web", serviceSpec(kind, "web", first, { still: "works" }));
    assert.deepEqual(problemsOf("web"), [`the service uses an old version of the ${kind} site`]);
    assert.deepEqual(problemsOf("app_a"), []);
  });

  test(`setting a ${kind} updates the services that have other content`, async () => {
    const none = { Updated: [], Refused: [] };
    const created = await set("site", "one");
    assert.deepEqual(created, { ID: created.ID, Result: "created", ...none });
    await change(kind, specOf("one"));
    for (const name of ["web", "db"]) {
      await send("POST", "/services/create", serviceSpec(kind, name, created.ID));
    }
    const replaced = await set("SITE", "two");
    const { ID, Spec } = await send("GET", `/${kind}s/site`);
    assert.deepEqual(replaced, { ...none, ID, Result: "replaced", Updated: ["db", "web"] });
    assert.deepEqual([Spec["Name"], Spec["Labels"]], ["site", STACK]);
    assert.equal(contentOf(kind, "web"), "two");
    const { revision } = api.backend.store.view();
    assert.deepEqual(await set("site", "two"), { ...none, ID, Result: "unchanged" });
    assert.equal(api.backend.store.view().revision, revision);
    await update("/services/web", serviceSpec(kind, "web", ID), "&rollback=previous");
    assert.equal(contentOf(kind, "web"), "one");
    assert.deepEqual(await set("site", "two"), {
      ...none,
      ID,
      Result: "unchanged",
      Updated: ["web"],
    });
    assert.notEqual((await set(ID.slice(0, 5), "x")).ID, ID, "a name is no ID's prefix");
  });
}

test("a deploy names a replaced secret that only a label refers to", async (t) => {
  await send("POST", "/secrets/create", specOf("one"));
  const Labels = {
    ...STACK,
    "weft.http.host": "a.example",
    "weft.http.port": "80",
    "weft.http.tls": "site",
  };
  const spec = { Name: "app_a", Labels, TaskTemplate: { ContainerSpec: { Image: "nginx" } } };
  await send("POST", "/services/create", spec);
  const laterMs = pacedClock.now() + 60_000;
  t.mock.method(pacedClock, "now", () => laterMs);
  await change("secret", specOf("two"));
  assert.deepEqual((await update("/services/app_a", spec)).Warnings, [
    "app_a gets new content in the secret site",
  ]);
  await change("secret", specOf("two"));
  assert.equal((await update("/services/app_a", spec)).Warnings, null);
});

test("a service that cannot be updated does not keep the others from a new config", async () => {
  const first = await createUsed("config");
  const secret = await send("POST", "/secrets/create", specOf("lost"));
  const { TaskTemplate, ...spec } = serviceSpec("config", "broken", first);
  const { ContainerSpec } = serviceSpec("secret", "", secret.ID).TaskTemplate;
  const both = { ContainerSpec: { ...TaskTemplate.ContainerSpec, ...ContainerSpec } };
  await send("POST", "/services/create", { ...spec, TaskTemplate: both });
  await api.backend.store.update((tx) => tx.delete("secret", secret.ID));
  const answer = await send("POST", "/weft/configs/set", specOf("two"));
  const Message = "rpc error: code = InvalidArgument desc = secret not found: site";
  const Refused = [{ Name: "broken", Message }];
  assert.deepEqual(answer, { ID: answer.ID, Result: "replaced", Updated: ["web"], Refused });
});

test("new content has the limits of a new object, and a refusal changes nothing", async () => {
  const first = await createUsed("secret");
  const large = specOf("x".repeat(512_001));
  await assert.rejects(update("/secrets/site", large), /less than 512000 bytes$/);
  for (const spec of [large, specOf("")]) {
    await assert.rejects(send("POST", "/weft/secrets/set", spec), /less than 512000 bytes$/);
  }
  await assert.rejects(
    send("POST", "/weft/secrets/set", specOf("x", { Name: `site~${first}` })),
    /invalid name/,
  );
  assert.deepEqual(await listed("secret"), [first]);
});

test("templating is part of the content, and setting the data keeps it", async () => {
  const Templating = { Name: "golang" };
  const plain = await createUsed("config");
  const template = await change("config", specOf("one", { Templating }));
  assert.notEqual(template, plain);
  assert.equal(await change("config", specOf("")), template);
  await assert.rejects(send("POST", "/weft/configs/set", specOf("\xff")), /text in UTF-8$/);
  await send("POST", "/weft/configs/set", specOf("two"));
  assert.deepEqual((await send("GET", "/configs/site")).Spec, specOf("two", { Templating }));
});

test("a secret cannot get, change or lose a driver", async () => {
  api.backend.plugins = { ...NO_PLUGINS, find: () => Promise.resolve({ call: async () => ({}) }) };
  const of = (Name: string) => specOf("", { Driver: { Name } });
  const { ID } = await send("POST", "/secrets/create", of("vault"));
  assert.equal(await change("secret", of("vault")), ID);
  const fixed = /site gets its data from vault, which cannot change/;
  await assert.rejects(change("secret", of("other")), fixed);
  await assert.rejects(change("secret", specOf("one")), fixed);
  await assert.rejects(send("POST", "/weft/secrets/set", specOf("one")), fixed);
  await send("DELETE", "/secrets/site");
  await createUsed("secret");
  await assert.rejects(change("secret", of("vault")), /site has no driver, which cannot change/);
});

test("events show what enters and leaves the list", async () => {
  const events = new ClusterEvents(api.backend, new FakeClock());
  events.follow();
  const { ID: first } = await send("POST", "/secrets/create", specOf("one"));
  const second = await change("secret", specOf("two"));
  await change("secret", specOf("one"));
  await change("secret", specOf("one"));
  await send("DELETE", "/secrets/site");
  events.stop();
  assert.deepEqual(
    events.remembered().map(({ Action, Actor }) => [Action, Actor.ID, Actor.Attributes]),
    [
      ["create", first],
      ["remove", first],
      ["create", second],
      ["remove", second],
      ["create", first],
      ["update", first],
      ["remove", first],
    ].map((row) => [...row, { name: "site" }]),
  );
});
