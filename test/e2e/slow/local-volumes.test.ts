/** A stack with a plain named volume and no constraint, on real Engines. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { type RunningTask, Swarm, weft } from "../../support/swarm.ts";

const VOLUMES = "/var/lib/docker/volumes";
const WAIT_MS = 240_000;
/** Each task notes its start and its end. After its stop signal it continues until the file `go` exists. */
const DATABASE = [
  "trap 'until rm /data/go; do sleep 0.2; done; echo end >>/data/log; exit' TERM",
  "echo start >>/data/log",
  "while true; do sleep 0.2; done",
].join("; ");
const STACK = JSON.stringify({
  version: "3.8",
  services: {
    db: {
      image: "busybox",
      command: ["sh", "-c", DATABASE],
      stop_grace_period: "10m",
      volumes: ["data:/data"],
    },
  },
  volumes: { data: {} },
  networks: { default: { name: "back", external: true } },
});

test("a database stays with its volume, has one writer, and reports a move", {
  skip: (await labUnavailable()) ?? false,
}, async () => {
  await using swarm = await Swarm.create({ hosts: 2, clients: 0, images: ["busybox"] });
  const [n1, n2] = [swarm.manager, swarm.host(2)];
  const deploy = () =>
    n1.dockerOk(["stack", "deploy", "--resolve-image=never", "-c-", "shop"], { stdin: STACK });
  const shows = (pattern: RegExp, ...args: readonly string[]) =>
    until(async () => pattern.test((await weft(n1, ...args)).stdout), {
      what: `weft ${args.join(" ")} to show ${pattern}`,
      timeoutMs: WAIT_MS,
    });
  const inside = ({ host, containerID }: RunningTask, script: string) =>
    host.engineOk(["exec", containerID, "sh", "-c", script]);
  const database = async () => {
    const [task] = await swarm.converged("shop_db");
    assert.ok(task);
    await inside(task, "until tail -n1 /data/log | grep -q start; do sleep 0.2; done");
    return task;
  };

  // The scheduler would choose n1. Only the volume speaks for n2.
  await swarm.docker("network", "create", "--driver", "overlay", "back");
  await n2.engineOk(["volume", "create", "shop_data"]);
  await n2.engineOk([
    "volume",
    "create",
    "--opt=type=nfs",
    "--opt=o=addr=nas",
    "--opt=device=:/",
    "far",
  ]);
  await shows(/^VOLUME.*\nshop_data +n2 +- +empty\n$/, "volume", "ls");
  await deploy();
  const first = await database();
  assert.equal(first.host, n2);

  await swarm.docker("stack", "rm", "shop");
  await deploy();
  await shows(/which is stopping and still writes to shop_data/, "why", "shop_db");
  await inside(first, "touch /data/go");
  const second = await database();
  const hasStarted = async () => (await inside(second, "grep -c start /data/log")).trim() === "2";
  await until(hasStarted, { what: "the second start", timeoutMs: WAIT_MS });
  assert.equal((await inside(second, "cat /data/log")).trim(), "start\nend\nstart");

  await inside(second, "touch /data/go");
  await swarm.docker("node", "update", "--availability", "drain", "n2");
  await shows(/waits for n2, which has its volume shop_data/, "why", "shop_db");
  await weft(n1, "volume", "policy", "leave");
  await shows(/without its data, which is in volume shop_data on n2/, "why", "shop_db");
  await shows(
    /n1 +shop_db\.1 +used since .*\nshop_data +n2 +- +left behind by shop_db\.1; used from /,
    "volume",
    "ls",
  );
  assert.match(await swarm.ps("shop_db"), /without its data/);
  assert.match(
    await swarm.docker("node", "inspect", "--pretty", "n2"),
    /n2 is drained, and has data of shop_db/,
  );
  assert.match((await n1.docker(["info"])).stderr, /WARNING: node n2 is drained/);
  await inside(await database(), "touch /data/go");

  await swarm.docker("node", "update", "--availability", "active", "n2");
  await shows(/run 'weft volume return shop_data n2'/, "why", "shop_db");
  assert.equal((await weft(n1, "volume", "return", "shop_data", "n2")).stderr, "");
  await shows(/n1 +-\nshop_data +n2 +shop_db\.1\n/, "volume", "ls");
  const returned = await database();
  assert.equal(returned.host, n2);
  await inside(returned, "touch /data/go");
  await swarm.docker("node", "update", "--availability", "drain", "n2");
  await shows(/left behind by shop_db\.1/, "volume", "ls");
  await inside(await database(), "touch /data/go");

  await n2.engineOk(["container", "prune", "--force"]);
  await n2.engineOk(["volume", "rm", "shop_data"]);
  await shows(/^VOLUME.*\nshop_data +n1 +shop_db\.1\n$/, "volume", "ls");
  assert.doesNotMatch((await weft(n1, "why", "shop_db")).stdout, /without its data/);

  assert.match((await weft(n1, "volume", "policy", "stay")).stdout, /^stay/);

  // The host boots without the disk of its volumes, and gets it back.
  await inside(await database(), "echo row >/data/rows");
  await n1.crash();
  await n1.restart({ engine: false, daemon: false });
  await n1.execOk(["mount", "-t", "tmpfs", "empty", VOLUMES]);
  await Promise.all([n1.startUnit(), n1.startEngine()]);
  await shows(
    /volume shop_data is missing on n1[^]*weft volume forget shop_data n1/,
    "why",
    "shop_db",
  );
  assert.equal((await n1.engineOk(["volume", "ls", "-q"])).trim(), "");
  await n1.stopEngine();
  await n1.execOk(["umount", VOLUMES]);
  await n1.startEngine();
  assert.equal((await inside(await database(), "cat /data/rows")).trim(), "row");
  assert.doesNotMatch((await weft(n1, "why", "shop_db")).stdout, /without its data/);

  // A volume that is created again is empty. The files that a user puts there need no command.
  await inside(await database(), "touch /data/go");
  await swarm.docker("service", "scale", "--detach", "shop_db=0");
  await until(
    async () => {
      await n1.engineOk(["container", "prune", "--force"]);
      await n1.engine(["volume", "rm", "shop_data"]);
      return (await n1.engineOk(["volume", "ls", "-q"])).trim() === "";
    },
    { what: "the removal of the volume", timeoutMs: WAIT_MS },
  );
  await n1.engineOk(["volume", "create", "shop_data"]);
  await swarm.docker("service", "scale", "--detach", "shop_db=1");
  await shows(/waits for its data: volume shop_data is empty on n1/, "why", "shop_db");
  await n1.execOk(["cp", "/etc/passwd", `${VOLUMES}/shop_data/_data/rows`]);
  assert.match(await inside(await database(), "cat /data/rows"), /^root:/);
  assert.doesNotMatch((await weft(n1, "why", "shop_db")).stdout, /its data/);

  // A bind mount's disk is unmounted, and the user gives its files up.
  const [point, disk] = [`${VOLUMES}/../point`, `${VOLUMES}/../disk`];
  await n1.execOk(["mkdir", "-p", `${point}/pages`, `${disk}/pages`]);
  await n1.execOk(["touch", `${disk}/pages/first`]);
  await n1.execOk(["mount", "--bind", disk, point]);
  const bind = `type=bind,src=${point},dst=/data`;
  await swarm.create("wiki", "--init", "--mount", bind, "busybox", "sleep", "9999");
  await swarm.converged("wiki");
  await n1.execOk(["umount", point]);
  await swarm.docker("service", "update", "--detach", "--force", "wiki");
  await shows(/directory \/var\/lib\/docker\/point is empty on n1/, "why", "wiki");
  const forgotten = await weft(n1, "volume", "forget", "/var/lib/docker/point", "n1");
  assert.match(
    forgotten.stdout,
    /^Gave up directory \/var\/lib\/docker\/point on n1 as the data of wiki\.1\./,
  );
  await swarm.converged("wiki");
  assert.doesNotMatch((await weft(n1, "why", "wiki")).stdout, /its data/);

  await n1.engineOk(["volume", "create", "files"]);
  const mount = "src=files,dst=/files,volume-opt=type=tmpfs,volume-opt=device=tmpfs";
  await swarm.create("site", "--init", "--mount", mount, "busybox", "sleep", "9999");
  await shows(/volume files on n1 has other driver options/, "why", "site");

  // Both hosts have the directory, and only n2 has files there. Neither a move nor a removal abandons them.
  const rows = "/var/lib/docker/rows";
  await swarm.docker("node", "update", "--availability", "active", "n2");
  for (const host of [n1, n2]) await host.execOk(["mkdir", "-p", `${rows}/pgdata`]);
  await n2.execOk(["touch", `${rows}/pgdata/first`]);
  await swarm.create(
    "bound",
    "--init",
    `--mount=type=bind,src=${rows},dst=/data`,
    "busybox",
    "sleep",
    "9999",
  );
  assert.equal((await swarm.converged("bound"))[0]?.host, n2);
  await shows(/docker\/rows +n2 +bound\.1/, "volume", "ls");
  const move = await weft(n1, "volume", "move", "--from", "n2");
  assert.equal(move.code, 1);
  assert.match(move.stderr, /the bind mount \/var\/lib\/docker\/rows stays on n2/);
  await n2.dockerOk(["swarm", "leave"]);
  await shows(/waits for n2, which has its directory[^]*:ro/, "why", "bound");
  assert.match(await swarm.refused("node", "rm", "n2"), /only copy of the data of bound/);
  await swarm.docker("node", "rm", "--force", "n2");
  await shows(/without its data, which is in directory \S+ on the removed node n2/, "why", "bound");
});
