/**
 * A Docker Swarm of three managers moves to Weft under requests, and returns from the last stage. Its last host then moves
 * alone, as a Swarm of one host does.
 */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import type { Host } from "../../src/lab/host.ts";
import { Lab } from "../../src/lab/lab.ts";
import { labUnavailable } from "../../src/lab/requirements.ts";
import { until } from "../../src/lab/until.ts";
import { type Failover, startFailover } from "../support/failover-client.ts";
import { formOldSwarm, importing, SECRET_BYTES, secretOf, WEB_PORT } from "../support/old-swarm.ts";
import { Swarm, weft } from "../support/swarm.ts";

const SAVED = "/var/lib/weft/swarm.json";
/** The promise is 0.5 s. The rest is for a busy machine. */
const GAP_MS_MAX = 5_000;

describe("a Docker Swarm of three managers", { skip: (await labUnavailable()) ?? false }, () => {
  let swarm: Swarm;
  let client: Failover;
  const host = (number: number) => swarm.host(number);
  const source = () => `unix://${host(1).engineSocket}`;
  const succeeds = async (running: ReturnType<typeof weft>) => {
    const { code, stdout, stderr } = await running;
    assert.equal(code, 0, stdout + stderr);
    return stdout;
  };
  const start = (...args: readonly string[]) =>
    succeeds(importing(host(3), "start", ...args, "--from", source()));
  const hasNoTask = (moving: Host) =>
    until(async () => (await moving.engineOk(["ps", "-q"])).trim() === "", {
      what: `${moving.name} to have no task`,
      timeoutMs: 60_000,
    });
  const move = async (moving: Host, ...args: readonly string[]) => {
    const token = (await host(3).dockerOk(["swarm", "join-token", "-q", "worker"])).trim();
    return await succeeds(weft(moving, "import", "host", host(3).ip, "--token", token, ...args));
  };

  before(async () => {
    swarm = new Swarm(await Lab.create({ hosts: 3, images: ["busybox", "nginx"] }));
    await formOldSwarm(swarm.hosts, 3);
    await Promise.all(swarm.hosts.map((each) => each.startDaemon()));
    const urls = swarm.hosts.map(({ ip }) => `http://${ip}:${WEB_PORT}/`);
    client = await startFailover(swarm.client(), urls);
  });
  after(async () => {
    await client?.stop();
    await swarm?.[Symbol.asyncDispose]();
  });

  test("moves host by host, while some host always answers", async () => {
    await host(1).engineOk(["node", "update", "--availability", "drain", "n3"]);
    await host(1).engineOk(["node", "demote", "n3"]);
    await hasNoTask(host(3));
    await host(3).engineOk(["swarm", "leave"]);
    await succeeds(importing(host(3), "copy", source(), "--advertise-addr", host(3).ip));
    await start("shop_web");
    assert.match(
      await move(host(2)),
      /the other managers of the old Swarm continue without this one/,
    );
    assert.match(await host(1).engineOk(["node", "ls"]), /n1 .* Leader/);
    await start("shop");
    assert.match(await secretOf(host(2)), SECRET_BYTES);
    await move(host(1), "--last");
    await client.more();
    const { longestGapMs } = client.counts();
    assert.ok(longestGapMs < GAP_MS_MAX, `nobody answered for ${longestGapMs} ms`);
    console.log(`the longest time without an answer: ${longestGapMs} ms`);
  });

  test("returns from the state that its last manager has kept", async () => {
    const last = host(1);
    await host(3).dockerOk(["node", "update", "--availability", "drain", "n1"]);
    await hasNoTask(last);
    await last.dockerOk(["swarm", "leave"]);
    await last.stopDaemon();
    await succeeds(weft(last, "reset", "--force"));
    await last.stopEngine();
    await last.execOk(["tar", "-xf", "/var/lib/weft/old-swarm.tar", "-C", "/var/lib/docker"]);
    await last.startEngine();
    const isLeader = async () => (await last.engine(["node", "ls"])).stdout.includes("Leader");
    await until(isLeader, { what: "the old Swarm", timeoutMs: 60_000 });
    await last.engineOk(["node", "update", "--availability", "active", "n1"]);
    const { stdout } = await importing(host(3), "start", "shop", "--back", "--from", source());
    assert.match(stdout, /^shop_db: waits for n2: volume shop_data is there/m);
    assert.match(await secretOf(host(2)), SECRET_BYTES);
    await start("shop_web", "--back");
    // `service ls` may still count the last task of a host that has left.
    const wanted = ["--filter", "desired-state=running", "--format", "{{.Node}} {{.CurrentState}}"];
    assert.match(await last.engineOk(["service", "ps", ...wanted, "shop_web"]), /^n1 Running.*\n$/);
  });

  test("takes a host back from Weft, and then the service with its volume", async () => {
    const moving = host(2);
    await host(3).dockerOk(["node", "update", "--availability", "drain", "n2"]);
    await hasNoTask(moving);
    await moving.dockerOk(["swarm", "leave"]);
    await moving.stopDaemon();
    await succeeds(weft(moving, "reset", "--force"));
    const token = (await host(1).engineOk(["swarm", "join-token", "-q", "worker"])).trim();
    await moving.engineOk(["swarm", "join", "--token", token, `${host(1).ip}:2377`]);
    const runs = () => host(1).engineOk(["service", "ls", "--filter", "name=shop_web"]);
    await until(async () => / 2\/2 /.test(await runs()), { what: "a task on the returned host" });
    const returned = await moving.engineOk(["info", "--format", "{{.Swarm.NodeID}}"]);
    await host(1).engineOk(["node", "update", "--label-add", "disk=ssd", returned.trim()]);
    await start("shop_db", "--back");
    assert.match(await secretOf(moving), SECRET_BYTES);
  });

  test("of one host moves from a file, with labels and secrets", async () => {
    const [only] = swarm.hosts;
    assert.ok(only);
    await only.engineOk(["node", "update", "--label-add", "disk=ssd", "n1"]);
    await host(2).engineOk(["swarm", "leave"]);
    await until(async () => SECRET_BYTES.test(await secretOf(only)), {
      what: "the database on n1",
    });
    await only.startDaemon();
    await succeeds(weft(only, "import", "copy", "unix:///var/run/docker.sock", "--save", SAVED));
    assert.equal((await only.execOk(["stat", "-c", "%a", SAVED])).trim(), "600");
    await only.engineOk(["swarm", "leave", "--force"]);
    const copy = ["import", "copy", SAVED, "--advertise-addr", only.ip, "--run"];
    await succeeds(weft(only, ...copy));
    const isUp = async () =>
      (await only.dockerOk(["service", "ls"])).match(/ 1\/1 /g)?.length === 2;
    await until(isUp, { what: "both services", timeoutMs: 60_000 });
    assert.match(await secretOf(only), SECRET_BYTES);
  });
});
