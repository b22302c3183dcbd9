/** `weft trace` and `weft mesh` as users type them: with a service's name, for broken services, and without a manager. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import type { Host } from "../../../src/lab/host.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { allReachable } from "../../support/manager-status.ts";
import { Swarm, weft } from "../../support/swarm.ts";

const skip = (await labUnavailable()) ?? false;
const NO_LISTENER = /nothing listens on 8080\/tcp/;

/** Waits for the command to print this, and returns its result. */
async function printing(expected: RegExp, host: Host, ...words: readonly string[]) {
  const run = async () => {
    const result = await weft(host, ...words);
    assert.match(result.stdout + result.stderr, expected);
    return result;
  };
  return await until(run, { what: `weft ${words.join(" ")}` });
}

describe("weft trace and weft mesh", { skip }, () => {
  let swarm: Swarm;
  let worker: Host;
  before(async () => {
    swarm = new Swarm(await Lab.create({ hosts: 2, images: ["nginx"] }));
    worker = swarm.host(2);
    await Promise.all(swarm.hosts.map((host) => host.startDaemon()));
  });
  after(() => swarm?.[Symbol.asyncDispose]());

  test("outside a cluster they do not ask for a manager", async () => {
    for (const words of [["mesh"], ["trace", "web"], ["trace", "n1", "n2:80"]]) {
      const { code, stderr } = await weft(worker, ...words);
      assert.equal(code, 1);
      assert.match(stderr, /^weft \w+: This node is not part of a swarm\. .*\n$/);
    }
  });

  test("a service is traced by its name, on each port, without the kernel's details", async () => {
    await swarm.form();
    const on = (name: string) => ["--constraint", `node.hostname==${name}`];
    const ports = ["-p", "8080:80", "-p", "mode=host,published=8081,target=80"];
    const everywhere = ["--label", "weft.publish.address=0.0.0.0"];
    await Promise.all([
      swarm.create("web", ...ports, ...everywhere, ...on("n1"), "nginx"),
      swarm.create("wrong", "-p", "8082:8080", "-p", "8083:80", ...on("n2"), "nginx"),
      swarm.create("quiet", "nginx"),
      swarm.create("both", "-p", "8084:80", "--mode", "global", "nginx"),
    ]);
    await swarm.answering(8080);
    const both = /^n2 -> \S+:8080\/tcp .*served: .*^n1 -> \S+:8081\/tcp .*served: /ms;
    const { code, stdout } = await printing(both, worker, "trace", "web");
    assert.equal(code, 0, stdout);
    assert.match(stdout, /n2: to n1 through the tunnel/);
    assert.doesNotMatch(stdout, /conntrack|marked|weft0| by wv/);
    await printing(/conntrack zone/, worker, "trace", "web", "--verbose");
    for (const target of ["web:8080", "n2:8080", "8080", "localhost:8080"]) {
      assert.equal((await weft(worker, "trace", target)).code, 0, target);
    }
    const none = await printing(/service quiet has no published port/, worker, "trace", "quiet");
    assert.equal(none.code, 1);
    await printing(/service wbe not found\. Did you mean 'web'/, worker, "trace", "wbe");
  });

  test("a port on which the task does not listen is not served", async () => {
    const { code, stdout } = await printing(NO_LISTENER, swarm.manager, "trace", "wrong:8082");
    assert.equal(code, 1);
    assert.doesNotMatch(stdout, /served:/);
    assert.equal((await weft(swarm.manager, "trace", "wrong:8083")).code, 0);
    await printing(NO_LISTENER, worker, "mesh");
  });

  test("a task behind a closed tunnel is hidden, or is not called served", async () => {
    const closed =
      "table inet closed { chain in { type filter hook prerouting priority -400; udp dport 4789 drop; }; }";
    await worker.execOk(["nft", closed]);
    await printing(/^both +8084->80\/tcp +n1 +1 +0 +1 /m, swarm.manager, "mesh");
    await printing(/1 live and 0 draining endpoints, and 1 hidden/, swarm.manager, "trace", "both");
    const { code } = await printing(
      /may not reach task .*4789/,
      swarm.manager,
      "trace",
      "wrong:8083",
    );
    assert.equal(code, 1);
    await worker.execOk(["nft", "delete table inet closed"]);
  });

  test("without a manager, a worker shows its own kernel and says so", async () => {
    await swarm.manager.stopDaemon();
    const mesh = await printing(/only this node's kernel/, worker, "mesh");
    assert.equal(mesh.code, 0);
    assert.match(mesh.stdout, /^web +8080->80\/tcp +n2 +1 /m);
    assert.match(mesh.stderr, /the manager at \S+ is not reached/);
    await printing(/n1 cannot be asked without a manager/, worker, "trace", "web:8080");
    const { stdout } = await printing(/only this node's kernel/, worker, "trace", "wrong");
    assert.match(stdout, /:8082\/tcp .*refused: task wrong\.1\S+ at \S+: nothing listens/s);
    assert.match(stdout, /:8083\/tcp .*served: /s);
  });
});

test("a worker uses the other managers while one is down", { skip }, async () => {
  await using swarm = new Swarm(await Lab.create({ hosts: 4, clients: 0, images: [] }));
  const [second, third, worker] = [swarm.host(2), swarm.host(3), swarm.host(4)];
  await Promise.all(swarm.hosts.map((host) => host.startDaemon()));
  await swarm.form();
  await swarm.docker("node", "promote", second.name, third.name);
  await allReachable(swarm.manager);
  const managers = ["info", "--format", "{{len .Swarm.RemoteManagers}}"];
  await until(async () => (await worker.dockerOk(managers)).trim() === "3", {
    what: "the worker to know all managers",
  });
  await third.stopDaemon();
  await until(async () => (await weft(worker, "nodes")).code === 0, { what: "a leader" });
  // The worker asks the managers in turn.
  for (let turn = 0; turn < 3; turn++) {
    assert.doesNotMatch((await weft(worker, "mesh")).stderr, /is not reached/);
  }
  await second.stopDaemon();
  for (const host of [worker, swarm.manager])
    await printing(/only this node's kernel/, host, "mesh");
});
