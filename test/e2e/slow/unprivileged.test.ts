/** The main job on hosts whose root has a user namespace, as in unprivileged LXC containers. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Lab } from "../../../src/lab/lab.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { unharmed } from "../../support/load.ts";
import { Swarm, weft } from "../../support/swarm.ts";

const PORT = 8080;
const skip = (await labUnavailable()) ?? false;

test("unprivileged hosts publish a service, and update it", { skip }, async () => {
  const images = ["nginx", "busybox"] as const;
  await using swarm = new Swarm(await Lab.create({ hosts: 2, isUnprivileged: true, images }));
  const [one, two] = [swarm.host(1), swarm.host(2)];
  assert.match(await one.execOk(["cat", "/proc/self/uid_map"]), /^ *0 +0 +65536$/m);
  await Promise.all(swarm.hosts.map((host) => host.startDaemon()));
  await swarm.form();
  await swarm.docker("network", "create", "--driver", "overlay", "--attachable", "inner");
  const place = ["--network", "inner", "--constraint", `node.hostname==${two.name}`];
  await swarm.create("web", ...place, "--publish", `${PORT}:80`, "nginx");
  await swarm.answering(PORT);

  const byName = ["run", "--rm", "--network", "inner", "busybox", "wget", "-qO-", "http://web/"];
  assert.notEqual(await one.dockerOk(byName), "");

  const urls = swarm.hosts.map(({ ip }) => `http://${ip}:${PORT}/`);
  const update = async () => {
    await swarm.docker("service", "update", "--quiet", "--env-add", "A=1", "web");
    await swarm.converged("web");
  };
  // Such a host may load no eBPF program, so it cannot ask the clients of kept connections to close them.
  await unharmed([swarm.client()], urls, update, { keepsConnections: false });

  const isHealthy = async () => {
    const { code, stdout } = await weft(one, "doctor");
    return code === 0 && !/^warn +node/m.test(stdout);
  };
  await until(isHealthy, { what: "the doctor to find no problem" });
});
