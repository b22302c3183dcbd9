import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { pacedClock } from "../../../base/testing/paced-clock.ts";
import { FakeEngineSocket } from "../testing/fake-engine-socket.ts";
import { FakePlugin, secretAnswer } from "../testing/fake-plugin.ts";
import { DockerPlugins } from "./docker-plugins.ts";

const HUSH = "hush-hush";
const INFO = '{"DockerRootDir":"/data/docker"}';
const METHOD = "SecretProvider.GetSecret";

/** A host with these managed plugins, and with empty plugin directories. */
async function hostWith(t: TestContext, managed: Readonly<Record<string, unknown>> = {}) {
  const directory = mkdtempSync(join(tmpdir(), "weft-plugins-"));
  const engine = await FakeEngineSocket.serve((request, response) => {
    const name = /\/plugins\/(.*)\/json$/.exec(request.url ?? "")?.[1] ?? "";
    if (request.url?.endsWith("/info")) return void response.end(INFO);
    const found = managed[decodeURIComponent(name)];
    if (found === undefined) response.statusCode = 404;
    response.end(JSON.stringify(found ?? { message: `plugin "${name}" not found` }));
  });
  t.after(async () => {
    await engine[Symbol.asyncDispose]();
    rmSync(directory, { recursive: true });
  });
  const directories = { sockets: join(directory, "run"), specs: [join(directory, "etc")] };
  for (const path of [directories.sockets, ...directories.specs]) mkdirSync(path);
  const plugins = new DockerPlugins({ engine: engine.client, clock: pacedClock, directories });
  const call = async (name: string) =>
    (await plugins.find(name, "secretprovider")).call(METHOD, { SecretName: "key" });
  return { directories, plugins, call, specs: directories.specs[0] as string };
}

test("a legacy plugin is found by its socket, its .spec file or its .json file", async (t) => {
  const { directories, call, specs } = await hostWith(t);
  const answer = () => secretAnswer(HUSH);
  await using plugin = await FakePlugin.listen(join(directories.sockets, "vault.sock"), answer);
  await using remote = await FakePlugin.listen(0, answer);
  writeFileSync(join(specs, "remote.spec"), `tcp://127.0.0.1:${remote.port}\n`);
  mkdirSync(join(specs, "inner"));
  const file = { Name: "inner", Addr: `http://127.0.0.1:${remote.port}` };
  writeFileSync(join(specs, "inner", "inner.json"), JSON.stringify(file));
  for (const name of ["vault", "remote", "inner"]) {
    assert.deepEqual(await call(name), secretAnswer(HUSH), name);
  }
  assert.deepEqual(plugin.requests, [{ SecretName: "key" }]);
  assert.equal(remote.requests.length, 2);
});

test("a managed plugin answers at its own socket, unless it is disabled", async (t) => {
  const managed = (Enabled: boolean, type: string) => ({
    Id: "0a1b",
    Enabled,
    Config: { Interface: { Types: [type], Socket: "plugin.sock" } },
  });
  const { directories, call } = await hostWith(t, {
    "example/vault:1": managed(true, "docker.secretprovider/1.0"),
    off: managed(false, "docker.secretprovider/1.0"),
    volumes: managed(true, "docker.volumedriver/1.0"),
  });
  mkdirSync(join(directories.sockets, "0a1b"));
  const path = join(directories.sockets, "0a1b", "plugin.sock");
  await using _ = await FakePlugin.listen(path, () => secretAnswer(HUSH));
  assert.deepEqual(await call("example/vault:1"), secretAnswer(HUSH));
  await assert.rejects(call("off"), /^ConflictError: plugin off found but disabled$/);
  await assert.rejects(call("volumes"), /plugin does not provide "secretprovider" capability/);
});

test("a managed plugin with a protocol of its own is located, with the host's names for its paths", async (t) => {
  const Interface = { Types: ["docker.csinode/1.0"], Socket: "csi.sock" };
  const Config = { Interface, PropagatedMount: "/data/published" };
  const { plugins, directories } = await hostWith(t, {
    disks: { Id: "0a1b", Enabled: true, Config },
  });
  const disks = await plugins.locate("disks", "csinode");
  assert.equal(disks.socketPath, join(directories.sockets, "0a1b", "csi.sock"));
  assert.equal(
    disks.hostPath("/data/published/v1"),
    "/data/docker/plugins/0a1b/propagated-mount/v1",
  );
  assert.equal(
    disks.hostPath("/data/published/..v1"),
    "/data/docker/plugins/0a1b/propagated-mount/..v1",
  );
  assert.equal(disks.hostPath("/data"), "/data/docker/plugins/0a1b/rootfs/data");
  assert.equal(
    disks.hostPath("/data/staged/v1"),
    "/data/docker/plugins/0a1b/rootfs/data/staged/v1",
  );
  await assert.rejects(plugins.locate("disks", "csicontroller"), /does not provide/);
  await assert.rejects(plugins.locate("none", "csinode"), /plugin "none" not found/);
});

test("a missing plugin has Docker's error, and a wrong file the way to repair it", async (t) => {
  const { call, plugins, specs } = await hostWith(t);
  await assert.rejects(call("none"), /^NotFoundError: plugin "none" not found$/);
  await assert.rejects(call("../etc/x"), /^NotFoundError: plugin "..\/etc\/x" not found$/);
  writeFileSync(join(specs, "bare.spec"), "localhost:8080");
  await assert.rejects(call("bare"), /bare\.spec has no address of a plugin, such as unix:/);
  await using volumes = await FakePlugin.listen(0, () => ({}));
  writeFileSync(join(specs, "volumes.spec"), `tcp://127.0.0.1:${volumes.port}`);
  const found = plugins.find("volumes", "VolumeDriver");
  await assert.rejects(found, /plugin does not implement the requested driver/);
});

test("an error never quotes the plugin's answer", async (t) => {
  const { directories, call } = await hostWith(t);
  await using _ = await FakePlugin.listen(join(directories.sockets, "raw.sock"), () => HUSH);
  await assert.rejects(call("raw"), (error: Error) => {
    assert.equal(error.message, "the plugin's answer is not JSON");
    assert.equal(error.cause, undefined);
    return true;
  });
});
