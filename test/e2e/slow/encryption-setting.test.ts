/**
 * Real clients and the previous release meet `weft encryption on`. A node refuses that setting on a kernel without WireGuard,
 * so the API and its store run without a node here. test/machines/machines.test.ts reads the packets.
 */
import assert from "node:assert/strict";
import { cpSync, existsSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, it } from "node:test";
import { systemClock } from "../../../src/base/clock.ts";
import { silentLogger } from "../../../src/base/logger.ts";
import type { LoopbackApi } from "../../../src/daemon/api/testing/loopback-api.ts";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import { labEnvironment, runOk } from "../../../src/lab/process.ts";
import { EarlierVersion, PREVIOUS_RELEASE } from "../../support/earlier-version.ts";
import { ANSIBLE, TOFU, tofuSettings } from "../../support/tools.ts";

const DEPLOY = "docker stack deploy --resolve-image never -c stack.yml shop";
const OF_STACK = '{"label":{"com.docker.stack.namespace=shop":true}}';
/** A process can configure Koffi only once, so both versions share this module. */
const KOFFI = "src/kernel/system/koffi.ts";
/** Each tool creates these networks, and shop_plain, which opts out. */
const ENCRYPTED = ["ingress", "shop_asked", "shop_default", "shop_small"];

const missing = [TOFU, ANSIBLE].find((path) => !existsSync(path));
const skip =
  (await EarlierVersion.unavailable(PREVIOUS_RELEASE)) ??
  (missing && `${missing} is missing: run 'scripts/setup.sh slow'`);

let home: string;
let api: LoopbackApi;

describe("a cluster that encrypts its networks", { skip: skip ?? false }, () => {
  beforeEach(async () => {
    home = mkdtempSync(join(tmpdir(), "weft-tools-"));
    cpSync(join(REPOSITORY, "test/e2e/tools/networks"), home, { recursive: true });
    await startManager(REPOSITORY);
    await api.backend.populate();
    const encryption = { keys: [], sendsWith: 0 };
    await api.backend.store.update((tx) => {
      for (const { description = assert.fail(), ...node } of tx.list("node"))
        tx.put("node", { ...node, description: { ...description, encryption } });
    });
  });
  afterEach(async () => {
    await stopManager();
    rmSync(home, { recursive: true });
  });

  it("Ansible's second run changes nothing", async () => {
    assert.match(await sh(`weft encryption on; ${ANSIBLE} playbook.yml`), /ok=1 +changed=1/);
    assert.match(await sh(`${ANSIBLE} playbook.yml`), /ok=1 +changed=0/);
    await listsEncrypted();
  });

  it("OpenTofu's second run changes nothing", async () => {
    writeFileSync(join(home, ".tofurc"), tofuSettings());
    await sh(`weft encryption on; ${TOFU} apply -auto-approve`);
    assert.match(await sh(`${TOFU} plan -no-color`), /No changes/);
    await listsEncrypted();
  });

  it("a stack's second deploy changes no network, and gives no reason to replace a task", async () => {
    const state = () => {
      const snapshot = api.backend.store.view();
      return [snapshot.list("network"), snapshot.list("service").map(({ spec }) => spec)];
    };
    await sh(`weft encryption on; ${DEPLOY}`);
    const first = state();
    await sh(DEPLOY);
    assert.deepEqual(state(), first);
    await listsEncrypted();
  });

  it("the printed steps encrypt an existing stack, whose network another service uses", async () => {
    await sh(`${DEPLOY}; docker service create -d --no-resolve-image --network shop_default nginx`);
    const report = await sh("weft encryption on");
    await sh(/On a manager, run '(.+?)'/.exec(report)?.[1] ?? assert.fail(report));
    await sh(DEPLOY);
    await listsEncrypted();
  });

  it("the previous release keeps the networks encrypted, and its writes keep the setting", async () => {
    await using previous = await EarlierVersion.extract(PREVIOUS_RELEASE);
    rmSync(previous.pathOf(KOFFI));
    symlinkSync(join(REPOSITORY, KOFFI), previous.pathOf(KOFFI));
    await sh(`weft encryption on; ${DEPLOY}`);
    await stopManager();
    await startManager(previous.pathOf("."));
    await sh(`docker swarm update --task-history-limit 2; weft volume policy stay; ${DEPLOY}`);
    const old = await import(previous.pathOf("src/manager/store/queries/encryption.ts"));
    const networks = api.backend.store.view().list("network").filter(old.hasEncryption);
    assert.deepEqual(networks.map(({ spec }) => spec.name).sort(), ENCRYPTED);
    await stopManager();
    await startManager(REPOSITORY);
    await listsEncrypted();
  });
});

/** Runs the API and the store of the version in this directory. */
async function startManager(root: string): Promise<void> {
  const { openStore } = await import(join(root, "src/manager/store/open-store.ts"));
  const { FakeBackend } = await import(join(root, "src/daemon/api/testing/fake-manager.ts"));
  const loopback = await import(join(root, "src/daemon/api/testing/loopback-api.ts"));
  const store = await openStore({ dataDir: home, clock: systemClock, log: silentLogger });
  api = await loopback.LoopbackApi.start({ backend: Object.assign(new FakeBackend(), { store }) });
  api.engine.answers.set("GET /_ping", [200, "OK"]);
  api.engine.answers.set("GET /v1.41/info", [200, "{}"]);
  for (const query of ["", `?filters=${encodeURIComponent(OF_STACK)}`])
    api.engine.answers.set(`GET /v1.41/networks${query}`, [200, "[]"]);
}

async function stopManager(): Promise<void> {
  await api[Symbol.asyncDispose]();
  await api.backend.store.close();
}

function sh(commands: string): Promise<string> {
  const env = {
    PATH: `${REPOSITORY}/bin:${labEnvironment()["PATH"]}`,
    HOME: home,
    ANSIBLE_REMOTE_TMP: home,
    WEFT_HOST: api.host,
    DOCKER_HOST: api.host,
    DOCKER_CONTEXT: "",
    DOCKER_API_VERSION: "1.41",
  };
  return runOk(["sh", "-ec", `cd; ${commands}`], { env });
}

async function listsEncrypted(): Promise<void> {
  assert.deepEqual((await sh("weft encryption")).trim().split("\n").slice(-3), [
    "Encryption of new networks: on",
    `Encrypted networks:         ${ENCRYPTED.join(", ")}`,
    "Unencrypted networks:       shop_plain",
  ]);
}
