import assert from "node:assert/strict";
import { test } from "node:test";
import { pacedClock } from "../../../base/testing/paced-clock.ts";
import { isTerminal, type Service, type TaskState } from "../../../shared/cluster/objects.ts";
import { makeTask } from "../../../shared/cluster/testing/factories.ts";
import { ask } from "../testing/fake-engine-api.ts";
import { testApi } from "../testing/test-api.ts";

const api = testApi();
const idOf = (digit: string) => `sha256:${digit.repeat(64)}`;
const stored = () => api.backend.store.view().list("service")[0] as Service;
const pin = () => stored().spec.taskTemplate.pinnedImage?.id;

function build(digit: string, Created = "2000-01-01T00:00:00Z", RepoDigests: string[] = []): void {
  const RootFS = { Layers: [digit] };
  const image = JSON.stringify({ Id: idOf(digit), Created, RepoDigests, RootFS });
  for (const name of ["app:1", "app%3A1"])
    api.engine.answers.set(`GET /images/${name}/json`, [200, image]);
}

/** Writes the service as the CLI does. `isNamed`: the user has named the image. */
async function write({
  isNamed = false,
  Image = "app:1",
  Replicas = 1,
  ForceUpdate = 0,
  query = "",
  RestartPolicy = undefined as object | undefined,
} = {}) {
  if (isNamed) await ask(api.host, `/distribution/${Image.split("@")[0]}/json`);
  const [known] = api.backend.store.view().list("service");
  const path = known
    ? `/services/app/update?version=${known.version.index}${query}`
    : "/services/create";
  const TaskTemplate = { ContainerSpec: { Image }, ForceUpdate, RestartPolicy };
  return await api.post(path, { Name: "app", TaskTemplate, Mode: { Replicated: { Replicas } } });
}

test("naming the image pins its present ID, other updates keep it, and a rollback returns the old one", async () => {
  build("1");
  await write({ isNamed: true });
  assert.equal(pin(), idOf("1"));
  build("2");
  await write({ Replicas: 2 });
  assert.equal(pin(), idOf("1"));
  await write({ isNamed: true });
  assert.equal(pin(), idOf("2"));
  await write({ query: "&rollback=previous" });
  assert.equal(pin(), idOf("1"));
  await write({ ForceUpdate: 1 });
  assert.equal(pin(), idOf("2"));
  assert.doesNotMatch(JSON.stringify(await api.get("/services/app")), /sha256/);
});

test("CLI 29 makes no lookup, so its update takes the image if it changes the name or nothing", async () => {
  const update = async (Replicas: number, query = "&registryAuthFrom=spec") => {
    const body = JSON.stringify({
      Name: "app",
      TaskTemplate: { ContainerSpec: { Image: "app:1" } },
      Mode: { Replicated: { Replicas } },
    });
    const headers = { "user-agent": "Docker-Client/29.5.2 (linux)" };
    await api.get(`/services/app/update?version=${stored().version.index}${query}`, {
      method: "POST",
      body,
      headers,
    });
    return pin();
  };
  await write({ Image: "nginx:1" });
  build("1");
  assert.equal(await update(1), idOf("1"));
  build("2");
  assert.equal(await update(2), idOf("1"));
  assert.equal(await update(2, ""), idOf("1"));
  assert.equal(await update(2), idOf("2"));
});

test("a manager without the tag keeps the pin, and another name drops it", async () => {
  build("1");
  await write({ isNamed: true });
  api.engine.answers.clear();
  await write({ isNamed: true, ForceUpdate: 1 });
  assert.equal(pin(), idOf("1"));
  await write({ isNamed: true, Image: "app:2" });
  assert.equal(pin(), undefined);
});

/** Writes the service as `stack deploy --resolve-image never` and `service scale` do. Returns its pin. */
async function deployUnresolved(Replicas = 1) {
  const [known] = api.backend.store.view().list("service");
  const path = known ? `/services/app/update?version=${known.version.index}` : "/services/create";
  const body = JSON.stringify({
    Name: "app",
    Labels: { "com.docker.stack.namespace": "shop" },
    TaskTemplate: { ContainerSpec: { Image: "app:1" } },
    Mode: { Replicated: { Replicas } },
  });
  const headers = { "user-agent": "Docker-Client/20.10.24 (linux)" };
  await api.get(path, { method: "POST", body, headers });
  return stored().spec.taskTemplate.pinnedImage;
}

test("without resolving, a built image is a spare that follows each deploy, and not a scaling", async () => {
  build("1");
  assert.partialDeepStrictEqual(await deployUnresolved(), { id: idOf("1"), isSpare: true });
  build("2");
  assert.equal((await deployUnresolved(3))?.id, idOf("1"));
  assert.partialDeepStrictEqual(await deployUnresolved(3), { id: idOf("2"), isSpare: true });
});

test("without resolving, an image from a registry gets no pin", async () => {
  build("1", undefined, [`app@${idOf("9")}`]);
  assert.equal(await deployUnresolved(), undefined);
  assert.equal(await deployUnresolved(), undefined);
});

test("a registry's digest and a program's write without a lookup get no pin", async () => {
  build("1");
  await write({ isNamed: true, Image: `app:1@${idOf("9")}` });
  assert.equal(pin(), undefined);
  await write();
  await write({ ForceUpdate: 1 });
  assert.equal(pin(), undefined);
});

const RESOLVED = `app:1@${idOf("9")}`;
const storedImage = () => stored().spec.taskTemplate.containerSpec.image;

for (const hasTag of [true, false]) {
  test(`a refused lookup keeps the digest, on a manager ${hasTag ? "with" : "without"} an old tag`, async () => {
    if (hasTag) build("1");
    await write({ Image: RESOLVED });
    for (const status of [429, 403, 500]) {
      api.engine.answers.set("GET /distribution/app:1/json", [status, "{}"]);
      const answer = await write({ isNamed: true, ForceUpdate: status });
      assert.deepEqual(
        [storedImage(), pin(), stored().spec.taskTemplate.forceUpdate],
        [RESOLVED, undefined, status],
      );
      assert.match(JSON.stringify(answer), /app keeps its image app:1@sha256:9/);
    }
    await write({ isNamed: true, Image: "app:2" });
    assert.equal(storedImage(), "app:2");
  });
}

test("a service that pulls its tag gets a local build after a refusal, and not an earlier pull", async () => {
  await write();
  api.engine.answers.set("GET /distribution/app:1/json", [429, "{}"]);
  build("1", undefined, [`app@${idOf("9")}`]);
  await write({ isNamed: true, ForceUpdate: 1 });
  assert.equal(pin(), undefined);
  build("2");
  await write({ isNamed: true, ForceUpdate: 2 });
  assert.equal(pin(), idOf("2"));
});

test("an update by CLI 29 keeps the digest if the registry refuses the service's login", async () => {
  const path = "/distribution/app%3A1/json";
  const update = async (status: number, login = {}) => {
    api.engine.answers.set(`GET ${path}`, [status, "{}"]);
    await api.get(`/services/app/update?version=${stored().version.index}&registryAuthFrom=spec`, {
      method: "POST",
      body: JSON.stringify({ Name: "app", TaskTemplate: { ContainerSpec: { Image: "app:1" } } }),
      headers: { "user-agent": "Docker-Client/29.5.2 (linux)", ...login },
    });
    const lookup = api.engine.seen.findLast(({ url }) => url === path);
    return [storedImage(), pin(), lookup?.headers["x-registry-auth"]];
  };
  build("1");
  await write({ Image: RESOLVED });
  assert.deepEqual(await update(429, { "x-registry-auth": "e30=" }), [RESOLVED, undefined, "e30="]);
  assert.deepEqual(await update(200), ["app:1", undefined, "e30="]);
});

test("a client that drops the digest without a refusal gets the tag, and not the manager's image", async () => {
  build("1");
  api.engine.answers.set("GET /distribution/app:1/json", [200, "{}"]);
  for (const drop of [() => write({ isNamed: true }), () => deployUnresolved()]) {
    await write({ Image: RESOLVED });
    await drop();
    assert.deepEqual([storedImage(), pin()], ["app:1", undefined]);
  }
});

/** Stores a task of the present spec in each slot. Ended ones are not restarted. */
async function putTasks(states: readonly TaskState[]): Promise<void> {
  const { id: serviceID, spec } = stored();
  await api.backend.store.update((tx) => {
    for (const [at, state] of states.entries()) {
      const desiredState = isTerminal(state) ? "shutdown" : "running";
      const init = { id: `t${at}`, slot: at + 1, serviceID, spec: spec.taskTemplate };
      tx.put("task", makeTask({ ...init, state, desiredState }));
    }
  });
}

const RestartPolicy = { Condition: "none" };

for (const states of [
  ["running"],
  ["complete"],
  ["failed"],
  ["running", "pending"],
  ["complete", "starting"],
] as const) {
  test(`${states.join(" and ")} tasks without a pin are replaced only for a newer image`, async () => {
    await write({ RestartPolicy });
    await putTasks(states);
    build("1");
    await write({ RestartPolicy, isNamed: true });
    assert.equal(pin(), undefined);
    build("2", "2999-01-01T00:00:00Z");
    await write({ RestartPolicy, isNamed: true });
    assert.equal(pin(), idOf("2"));
  });
}

for (const states of [[], ["pending"], ["running", "rejected"]] as const) {
  test(`the first pin is taken with the tasks [${states.join()}], which may need a copy`, async () => {
    await write({ RestartPolicy });
    await putTasks(states);
    build("1");
    await write({ RestartPolicy, isNamed: true });
    assert.equal(pin(), idOf("1"));
  });
}

test("a forced update waits for a slow Engine, and takes its new image", async (t) => {
  build("1");
  await write({ isNamed: true });
  build("2");
  // Every time limit is over at once.
  t.mock.method(AbortSignal, "timeout", () => AbortSignal.abort());
  await write({ ForceUpdate: 1 });
  assert.equal(pin(), idOf("2"));
});

test("a write takes the local image after a lookup that has failed slowly", async (t) => {
  build("1");
  api.engine.server.on("request", ({ url = "" }) => {
    const laterMs = pacedClock.monotonic() + 60_000;
    if (url.startsWith("/distribution/")) t.mock.method(pacedClock, "monotonic", () => laterMs);
  });
  await write({ isNamed: true });
  assert.equal(pin(), idOf("1"));
});

test("every spelling of an image's name keeps its pin", async () => {
  build("1");
  await ask(api.host, "/distribution/app:1/json");
  for (const Image of ["docker.io/app:1", "index.docker.io/library/app:1", "library/app:1"]) {
    await write({ Image });
    assert.equal(pin(), idOf("1"), Image);
  }
  await write({ Image: "lan:5000/library/app:1" });
  assert.equal(pin(), undefined);
});
