/** The cases in which the oldest Docker Engine and today's differ, with one manager of each kind. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import type { WhyAnswer } from "../../../src/daemon/api/weft/reports/why-answer.ts";
import type { Host } from "../../../src/lab/host.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { Swarm, weft } from "../../support/swarm.ts";

const WAIT = { timeoutMs: 240_000 };
const SLEEP = ["--stop-signal=KILL", "busybox", "sleep", "100000"];
const OPTION = "driver-opt=com.docker.network.endpoint";
const SYSCTLS_SINCE = 27;

/** Every instruction that changes an image's configuration. Engine 20.10 does not know `--start-interval`. */
const DOCKERFILE = `FROM busybox
ARG A=1
ENV B="x y"
LABEL empty="" text="<é>"
EXPOSE 80 53/udp 7000-7002
VOLUME /data
WORKDIR /srv/app/
USER 33:33
SHELL ["/bin/sh", "-ec"]
ONBUILD RUN true
STOPSIGNAL 9
HEALTHCHECK --interval=5s --timeout=1m --start-period=1m --start-interval=1s --retries=9 CMD true
ENTRYPOINT ["sleep"]
CMD ["100000"]
`;

type Times = Readonly<Record<"StartedAt" | "FinishedAt", string>>;

describe("an old and a new Engine", { skip: (await labUnavailable()) ?? false }, () => {
  let swarm: Swarm;
  let older: Host;
  let newer: Host;

  before(async () => {
    swarm = await Swarm.create({ hosts: 2, clients: 0, images: ["busybox"], engines: "mixed" });
    [older, newer] = [swarm.host(1), swarm.host(2)];
    await swarm.docker(
      "network",
      "create",
      "-d=overlay",
      "--attachable",
      "--subnet=10.71.0.0/24",
      "back",
    );
    await swarm.docker("node", "promote", "n2");
    const haveRoles = async () =>
      /Reachable/.test(await newer.dockerOk(["node", "ls", "--format={{.ManagerStatus}}"]));
    await until(haveRoles, { what: "two managers", ...WAIT });
  });
  after(() => swarm?.[Symbol.asyncDispose]());

  /** Deploys the manager's image without a lookup. It has to run on both nodes at the first attempt. */
  async function runsEverywhere(manager: Host, name: string): Promise<void> {
    await manager.dockerOk([
      "service",
      "create",
      "-d",
      "--no-resolve-image",
      "--mode=global",
      `--name=${name}`,
      name,
    ]);
    const outcomes = async () => {
      const all = (await swarm.tasks(name)).map(({ Status }) => Status);
      const running = all.filter(({ State }) => State === "running");
      return (all.length > 2 || running.length === 2) && all.map(({ Err, State }) => Err ?? State);
    };
    const seen = await until(outcomes, { what: `the tasks of ${name}`, ...WAIT });
    assert.deepEqual(seen, ["running", "running"]);
    await swarm.remove(name);
  }

  /** Builds an image on the new Engine, and leaves it only on `host`, from `docker load`. */
  async function loadOn(host: Host, name: string, stdin: string): Promise<void> {
    await newer.engineOk(["build", "-t", name, "-"], {
      stdin,
      env: { DOCKER_BUILDKIT: "0" },
      ...WAIT,
    });
    await newer.engineOk(["save", "-o", "/run/image.tar", name]);
    await newer.engineOk(["rmi", name]);
    await host.loadArchive(newer.path("/run/image.tar"));
  }

  it("an image that is loaded into containerd's store reaches the old Engine", async () => {
    await loadOn(newer, "down", DOCKERFILE);
    await runsEverywhere(newer, "down");
  });

  it("an image that is loaded into the old Engine reaches containerd's store", async () => {
    await loadOn(older, "up", "FROM down\nLABEL way=up\n");
    await runsEverywhere(older, "up");
  });

  it("a database never runs twice, neither with start-first nor under another name and image", async () => {
    const options = ["-d", "--no-resolve-image", "--mode=global", "--mount=src=rows,dst=/data"];
    const create = (manager: Host, name: string, image: string) =>
      manager.dockerOk([
        "service",
        "create",
        ...options,
        "--stop-grace-period=1s",
        `--name=${name}`,
        image,
      ]);
    const runOnBoth = (name: string) =>
      until(async () => (await swarm.running(name)).length === 2, { what: name, ...WAIT });
    await create(newer, "db", "down");
    await runOnBoth("db");
    const change = [
      "--force",
      "--update-order=start-first",
      "--update-parallelism=0",
      "--update-monitor=1s",
    ];
    await newer.dockerOk(["service", "update", "-q", "--no-resolve-image", ...change, "db"], WAIT);
    for (const host of [older, newer]) {
      const ids = (await host.engineOk(["ps", "-aq", "--filter=volume=rows"])).trim().split("\n");
      const states = JSON.parse(await host.engineOk(["inspect", ...ids])) as { State: Times }[];
      // The Engine lists the newest container first.
      const [next, old] = states.map(({ State }) => State);
      assert.ok(Date.parse(old?.FinishedAt ?? "") > Date.parse(old?.StartedAt ?? ""));
      assert.ok(Date.parse(old?.FinishedAt ?? "") <= Date.parse(next?.StartedAt ?? ""));
    }
    await create(older, "renamed", "up");
    const waitOnBoth = async () =>
      (await swarm.ps("renamed")).match(/db runs the same program on volume rows/g)?.length === 2;
    await until(waitOnBoth, { what: "two waiting twins", ...WAIT });
    await swarm.remove("db");
    await runOnBoth("renamed");
    await swarm.remove("renamed");
  });

  it("weft why fails if a mount above or below an image's VOLUME misses the files", async () => {
    await loadOn(newer, "rows", "FROM busybox\nVOLUME /db/pg\n");
    const writes = (file: string) => ["rows", "sh", "-c", `touch ${file}; exec sleep 100000`];
    const names = { above: "/db", below: "/db/pg/data" };
    for (const [name, dst] of Object.entries(names)) {
      const options = ["--mode=global", "--stop-signal=KILL", `--mount=src=${name},dst=${dst}`];
      const create = ["service", "create", "-d", "--no-resolve-image", `--name=${name}`];
      await newer.dockerOk([...create, ...options, ...writes("/db/pg/rows")]);
    }
    for (const name of Object.keys(names)) {
      const isNamed = async () => {
        const { code, stdout } = await weft(newer, "why", "--format=json", name);
        const [cause] = (JSON.parse(stdout) as WhyAnswer).Services[0]?.Causes ?? [];
        return (
          code === 1 &&
          /volume at \/db\/pg, and not in/.test(cause?.Problem ?? "") &&
          cause?.NodeIDs.length === 2
        );
      };
      await until(isNamed, { what: `the problem of ${name} on both nodes`, ...WAIT });
      await swarm.remove(name);
    }
  });

  it("a service's driver options apply, or cause a warning", async () => {
    const network = `name=back,${OPTION}.ifname=back0,${OPTION}.sysctls=net.ipv4.conf.IFNAME.arp_announce=2`;
    const { stderr } = await older.docker([
      "service",
      "create",
      "-d",
      "--name=tuned",
      "--mode=global",
      "-p=8080:80",
      `--network=${network}`,
      ...SLEEP,
    ]);
    const tasks = await until(
      async () => {
        const running = await swarm.running("tuned");
        return running.length === 2 && running;
      },
      { what: "a task on each node", ...WAIT },
    );
    for (const { host, containerID } of tasks) {
      const inside = (...args: string[]) => host.engineOk(["exec", containerID, ...args]);
      assert.match(await inside("ip", "address", "show", "back0"), /inet 10\.71\.0\./);
      const version = await host.engineOk(["version", "--format={{.Server.Version}}"]);
      const applies = Number.parseInt(version, 10) >= SYSCTLS_SINCE;
      const value = await inside("cat", "/proc/sys/net/ipv4/conf/back0/arp_announce");
      assert.equal(value === "2\n", applies);
      assert.equal(new RegExp(`ignore .*sysctls.* ${host.name}`).test(stderr), !applies, stderr);
    }
    await swarm.remove("tuned");
  });

  it("a container's interface has its name, or the command warns", async () => {
    const named = (name: string) => `--network=name=back,${OPTION}.ifname=${name}`;
    const shown = await newer.docker([
      "run",
      "--rm",
      named("own0"),
      "busybox",
      "ip",
      "a",
      "s",
      "own0",
    ]);
    assert.match(shown.stdout, /inet 10\.71\.0\./);
    assert.doesNotMatch(shown.stderr, /interface name/);
    for (const command of [
      ["run", "--rm"],
      ["service", "create", "-d", "--replicas=0"],
    ]) {
      const { code, stderr } = await newer.docker([...command, named("own"), "busybox", "true"]);
      assert.equal(code, 0, stderr);
      assert.match(stderr, /interface name "own" may have no effect/);
    }
  });

  for (const number of [1, 2]) {
    it(`a container of n${number} that does not run is connected again with other settings`, async () => {
      const host = swarm.host(number);
      const address = `10.71.0.10${number}`;
      const resolves = (alias: string) =>
        until(
          async () =>
            (await host.docker(["exec", "mine", "ping", "-c1", alias])).stdout.includes(address),
          { what: `${alias} to resolve`, ...WAIT },
        );
      const connect = (alias: string) => [
        "network",
        "connect",
        `--ip=${address}`,
        `--alias=${alias}`,
        "back",
        "mine",
      ];
      await host.dockerOk(["create", "--name=mine", "--network=back", ...SLEEP]);
      for (const alias of [`created${number}`, `stopped${number}`]) {
        await host.dockerOk(connect(alias));
        await host.dockerOk(["start", "mine"]);
        assert.ok((await host.dockerOk(["exec", "mine", "ip", "address"])).includes(address));
        await resolves(alias);
        assert.match((await host.docker(connect("running"))).stderr, /already attached/);
        await host.dockerOk(["stop", "mine"]);
      }
    });
  }

  it("a container that does not run may name a network that comes later", async () => {
    await newer.dockerOk(["create", "--name=early", "--network=shared", "busybox", "ip", "route"]);
    await newer.dockerOk(["network", "connect", "own", "early"]);
    await newer.dockerOk(["network", "create", "--subnet=10.72.0.0/24", "own"]);
    await newer.dockerOk([
      "network",
      "create",
      "-d=overlay",
      "--attachable",
      "--subnet=10.73.0.0/24",
      "shared",
    ]);
    await newer.dockerOk(["network", "connect", "shared", "early"]);
    assert.match(
      await newer.dockerOk(["start", "--attach", "early"]),
      /^10\.72\.0\.0[^]*^10\.73\.0\.0/m,
    );
  });

  it("a full disk of containerd is named", async () => {
    const directory = "/var/lib/containerd";
    await newer.execOk(["mount", "-t", "tmpfs", "-o", "size=1m", "disk", directory]);
    try {
      await newer.execOk(["fallocate", "-l", "1M", `${directory}/filler`]);
      const problem = `the disk of ${directory} is full`;
      const { stdout } = await weft(newer, "doctor");
      assert.ok(stdout.includes(problem), stdout);
      await until(async () => (await weft(older, "why")).stdout.includes(problem), {
        what: "weft why to name the disk",
        ...WAIT,
      });
    } finally {
      await newer.execOk(["umount", "--lazy", directory]);
    }
  });

  it("a node that leaves keeps no network for its users' containers", async () => {
    for (const host of swarm.hosts) await host.dockerOk(["run", "-d", "--network=back", ...SLEEP]);
    for (const host of [newer, older]) {
      await host.dockerOk(["swarm", "leave", "--force"], WAIT);
      assert.equal(await host.engineOk(["network", "ls", "-q", "--filter=driver=weft"]), "");
    }
  });
});
