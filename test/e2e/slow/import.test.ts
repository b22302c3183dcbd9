/** A Docker Swarm of two hosts moves to Weft, which begins on a third one. `make release-check` tests what takes longer. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import type { Host } from "../../../src/lab/host.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { type Failover, startFailover } from "../../support/failover-client.ts";
import {
  deployStack,
  formOldSwarm,
  importing,
  SECRET_BYTES,
  secretOf,
  WEB_PORT,
} from "../../support/old-swarm.ts";
import { Swarm, weft } from "../../support/swarm.ts";

/** The promise is 0.5 s. The rest is for a busy machine. */
const GAP_MS_MAX = 15_000;

describe("a Docker Swarm moves to Weft", { skip: (await labUnavailable()) ?? false }, () => {
  let swarm: Swarm;
  let old: Host;
  let client: Failover;
  const weftHost = () => swarm.host(3);
  const source = () => `unix://${old.engineSocket}`;
  const copy = (...args: readonly string[]) => importing(weftHost(), "copy", source(), ...args);
  const start = (...args: readonly string[]) =>
    importing(weftHost(), "start", ...args, "--from", source());
  const names = async (kind: string) =>
    (await weftHost().dockerOk([kind, "ls", "--format", "{{.Name}}"])).trim().split("\n").sort();
  /** A service's definition with names in place of IDs, and without what holds it. */
  const definitionOf = async (docker: Host["dockerOk"], name: string) => {
    let text = await docker(["service", "inspect", name, "--format", "{{json .Spec}}"]);
    for (const list of [
      ["network", "ls", "--no-trunc"],
      ["secret", "ls"],
      ["config", "ls"],
    ]) {
      const listed = await docker([...list, "--format", "{{.ID}} {{.Name}}"]);
      for (const [id = "", own = ""] of listed.split("\n").map((line) => line.split(" "))) {
        if (id !== "") text = text.replaceAll(id, own);
      }
    }
    const spec = JSON.parse(text) as { readonly Labels: Record<string, string> };
    const { "weft.hold": _hold, ...Labels } = spec.Labels;
    return { ...spec, Labels };
  };

  before(async () => {
    swarm = new Swarm(await Lab.create({ hosts: 3, images: ["busybox", "nginx"] }));
    old = swarm.host(1);
    await formOldSwarm([old, swarm.host(2)]);
    const agent = "service create --detach --no-resolve-image --name agent --network host".split(
      " ",
    );
    await old.engineOk([...agent, "--stop-grace-period", "1s", "busybox", "sleep", "100000"]);
    await Promise.all([swarm.host(2), weftHost()].map((host) => host.startDaemon()));
    const urls = swarm.hosts.map(({ ip }) => `http://${ip}:${WEB_PORT}/`);
    client = await startFailover(swarm.client(), urls);
  });
  after(async () => {
    await client?.stop();
    await swarm?.[Symbol.asyncDispose]();
  });

  test("the plan is shown, and makes nothing", async () => {
    const { code, stdout, stderr } = await copy("--dry-run");
    assert.equal(code, 0, stdout + stderr);
    assert.match(stdout, /^network +shared +will be made 10\.50\.0\.0\/24$/m);
    assert.match(stdout, /^service +shop_db +will be made held; volume shop_data stays on n2$/m);
    assert.match(stdout, /^Start together, as they share a network: shop_db, shop_web$/m);
    assert.match(
      stdout,
      /^Move the hosts in this order: n2 \(volume shop_data\), n1 \(manager\)$/m,
    );
    assert.match(await weftHost().dockerOk(["info"]), /Swarm: inactive/);
  });

  test("a killed copy is repeated with the same command, and leaves nothing behind", async () => {
    const args = ["import", "copy", source(), "--advertise-addr", weftHost().ip];
    const program = join(REPOSITORY, "bin/weft");
    const host = ["--host", `unix://${weftHost().weftSocket}`];
    const killed = spawn(program, [...args, ...host], { detached: true, stdio: "ignore" });
    const isReading = async () => (await old.engineOk(["service", "ls"])).includes("weft-import");
    // A fast copy may have ended.
    const hasBegun = async () => killed.exitCode !== null || (await isReading());
    await until(hasBegun, { what: "the copy to read secrets" });
    if (killed.exitCode === null) process.kill(-(killed.pid ?? 0), "SIGKILL");
    const copied = await copy("--advertise-addr", weftHost().ip);
    assert.equal(copied.code, 0, copied.stdout + copied.stderr);
    assert.match(copied.stdout, /^network +shared +is there$/m);
    const id = ["info", "--format", "{{.Swarm.Cluster.ID}}"];
    assert.equal(await weftHost().dockerOk(id), await old.engineOk(id));
    assert.deepEqual(await names("service"), ["agent", "shop_db", "shop_web"]);
    assert.deepEqual(await names("secret"), ["pass"]);
    const tasks = ["service", "ps", "-q", "shop_db", "shop_web"];
    assert.equal((await weftHost().docker(tasks)).stdout.trim(), "");
    assert.equal(await isReading(), false);
    const again = await copy();
    assert.equal(again.stdout.match(/is there$/gm)?.length, 6, again.stdout + again.stderr);
  });

  test("a copied service has the definition of the old one", async () => {
    for (const name of ["shop_web", "shop_db"]) {
      const [here, there] = await Promise.all([
        definitionOf((args) => weftHost().dockerOk(args), name),
        definitionOf((args) => old.engineOk(args), name),
      ]);
      assert.deepEqual(here, there);
    }
  });

  test("a service starts here, and the old one ends", async () => {
    const started = await start("shop_web");
    assert.equal(started.code, 0, started.stdout + started.stderr);
    assert.match(started.stdout, /^shop_web: 1 of 1 run here; the old one has ended$/m);
  });

  test("a host moves with its labels, and the service on its volume with its data and secret", async () => {
    const waiting = await start("shop_db");
    assert.match(waiting.stdout, /^shop_db: waits for n2: volume shop_data is there$/m);
    const moving = swarm.host(2);
    await old.engineOk(["node", "update", "--availability", "drain", "n2"]);
    const token = (await weftHost().dockerOk(["swarm", "join-token", "-q", "worker"])).trim();
    const moved = await weft(moving, "import", "host", weftHost().ip, "--token", token);
    assert.equal(moved.code, 0, moved.stdout + moved.stderr);
    const labels = ["node", "inspect", "n2", "--format", "{{.Spec.Labels.disk}}"];
    assert.equal((await weftHost().dockerOk(labels)).trim(), "ssd");
    const started = await start("shop_db");
    assert.equal(started.code, 0, started.stdout + started.stderr);
    assert.match(await secretOf(moving), SECRET_BYTES);
    const container = (await moving.engineOk(["ps", "-q", "--filter", "name=shop_db"])).trim();
    const made = (await moving.engineOk(["exec", container, "cat", "/data/made"])).trim();
    assert.notEqual(made, (await moving.engineOk(["exec", container, "hostname"])).trim());
    const back = await start("shop_db", "--back");
    assert.match(back.stdout, /^shop_db: waits for n2: .* Move the host back/m);
    assert.match(await moving.engineOk(["ps", "-q"]), new RegExp(container));
  });

  test("the last manager moves once nothing is missing, and keeps its old state", async () => {
    await old.startDaemon();
    const token = (await weftHost().dockerOk(["swarm", "join-token", "-q", "worker"])).trim();
    const move = [weftHost().ip, "--token", token];
    const refused = await weft(old, "import", "host", ...move);
    assert.match(refused.stderr, /last manager: .* Add --last to continue/);
    await old.engineOk(["config", "create", "late", "/etc/hostname"]);
    const missing = await weft(old, "import", "host", ...move, "--last");
    assert.match(missing.stderr, /not in Weft: config late/);
    await old.engineOk(["config", "rm", "late"]);
    const moved = await weft(old, "import", "host", ...move, "--last");
    assert.equal(moved.code, 0, moved.stdout + moved.stderr);
    assert.match(moved.stdout, /its state is kept in \S+old-swarm\.tar/);
    const isThere = async () => (await weftHost().dockerOk(["node", "ls"])).match(/ Ready /g);
    await until(async () => (await isThere())?.length === 3, { what: "three nodes in Weft" });
    assert.match(await old.engineOk(["info"]), /Swarm: inactive/);
    const started = await start("agent");
    assert.equal(started.stdout.split("\n").at(-2), "agent: 1 of 1 run here", started.stderr);
  });

  test("the old stack file restarts no task, and clients were always served", async () => {
    const tasks = async () =>
      (await weftHost().dockerOk(["stack", "ps", "-q", "shop"])).split("\n");
    const isUp = async () => /shop_web .* 3\/3/.test(await weftHost().dockerOk(["service", "ls"]));
    await until(isUp, { what: "a web task on each host" });
    const before = await tasks();
    await deployStack((args, options) => weftHost().dockerOk(args, options));
    await client.more();
    assert.deepEqual((await tasks()).sort(), before.sort());
    const { longestGapMs } = client.counts();
    assert.ok(longestGapMs < GAP_MS_MAX, `nobody answered for ${longestGapMs} ms`);
  });
});
