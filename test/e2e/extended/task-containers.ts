/** Users' commands for the containers of tasks, and a worker whose files are lost or cannot be written. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { Host } from "../../../src/lab/host.ts";
import { until } from "../../../src/lab/until.ts";
import { KEEPER_SOCKET, type KeeperStatus } from "../../../src/node/keeper/protocol.ts";
import { assertSpread, drawsToReach } from "../../support/random-spread.ts";
import { type RunningTask, type Swarm, weft } from "../../support/swarm.ts";

const PORT = 8_091;
const KILLED = ["--stop-signal", "SIGKILL"];
const ON_WORKER = ["--constraint", "node.role==worker"];
/** It answers with its hostname, which is the beginning of its container's ID. */
const SERVER = ["busybox", "sh", "-c", "hostname >/index.html; exec httpd -f -h /"];
/** They reach both tasks, so they also show that one of them gets no clients. */
const REQUESTS = drawsToReach(2);
const KEEPER_FILE = "/var/lib/weft/keeper/state.json";
const HOSTS_FILES = "/var/lib/weft/agent/hosts";
const SLOW = { timeoutMs: 90_000 };

/** The tests build on each other. The cluster has a manager and a worker. */
export function taskContainers(swarmOf: () => Swarm): void {
  let swarm: Swarm;
  let worker: Host;
  let client: RunningTask;
  let one: RunningTask;
  let two: RunningTask;

  const nameOf = ({ containerID }: RunningTask) => containerID.slice(0, 12);
  const published = () => `${swarm.manager.ip}:${PORT}`;
  const why = async () => (await weft(swarm.manager, "why", "pair")).stdout.replaceAll(/\s+/g, " ");
  const explains = (text: RegExp) =>
    until(async () => text.test(await why()), { what: `weft why to say ${text}`, ...SLOW });
  const runningIDs = async () => (await swarm.running("pair")).map(({ id }) => id).sort();

  async function assertServed(
    address: string,
    tasks: readonly RunningTask[],
    from = client,
  ): Promise<void> {
    await swarm.meshApplied();
    const script = `for i in $(seq ${REQUESTS}); do timeout 10 wget -qO- "$0" || exit; done`;
    const answers = await from.host.engineOk([
      "exec",
      from.containerID,
      "sh",
      "-c",
      script,
      address,
    ]);
    assertSpread(answers.trim().split("\n"), tasks.map(nameOf), `the answers at ${address}`);
  }

  async function keeperStatus(): Promise<KeeperStatus> {
    const ask = ["curl", "-sSf", "--unix-socket", KEEPER_SOCKET, "http://keeper/status"];
    return JSON.parse(await worker.execOk(ask)) as KeeperStatus;
  }

  async function assertRefusesStart(): Promise<void> {
    const id = (await worker.engineOk(["ps", "-aqf", "name=crashed"])).trim();
    const [task] = await swarm.tasks("crashed");
    const isGone = async () =>
      (await worker.exec(["test", "-e", `/run/weft/secrets/${task?.ID}`])).code !== 0;
    await until(isGone, { what: "the secret's file to be removed" });
    assert.match((await worker.docker(["start", id])).stderr, /\/run\/weft\/secrets/);
    assert.equal(await worker.engineOk(["logs", id]), "password=sesame\n");
    const here = await worker.docker(["cp", `${id}:/dump`, "-"]);
    const relayed = await swarm.manager.docker(["cp", "crashed.1:/dump", "-"]);
    for (const { stderr } of [here, relayed])
      assert.match(stderr, /secrets and configs are deleted.* On n2, /);
    const [, copy, shell = ""] =
      /'(docker export .*?)'.*'(docker run .*?)'/.exec(here.stderr) ?? [];
    const run = (script: string) => worker.execOk(["sh", "-ec", `cd "$(mktemp -d)"; ${script}`]);
    assert.equal(await run(`${copy}; cat dump`), "evidence\n");
    assert.equal(await run(`${shell.replace(" -it", "")} cat /data/report`), "report\n");
    assert.match((await worker.docker(["start", id])).stderr, /\/run\/weft\/secrets/);
  }

  before(async () => {
    swarm = swarmOf();
    worker = swarm.host(2);
    await swarm.docker("network", "create", "--driver", "overlay", "back");
    const common = ["--network", "back", "--restart-delay", "0s", ...KILLED];
    [[client], [one, two]] = (await Promise.all([
      swarm.create("client", "--constraint", "node.role==manager", ...common, ...SERVER),
      swarm.create(
        "pair",
        "--replicas=2",
        `--publish=${PORT}:80`,
        ...ON_WORKER,
        ...common,
        ...SERVER,
      ),
    ])) as [[RunningTask], [RunningTask, RunningTask]];
  });
  after(async () => {
    await worker.engine(["rm", "--force", "--volumes", "rescue"]);
    await swarm.remove("client", "pair", "crashed");
    await swarm.removeNetwork("back");
    await swarm.docker("secret", "rm", "password");
  });

  test("a paused replica gets no new clients until it continues", async () => {
    await worker.engineOk(["pause", one.containerID]);
    await explains(/container of pair.\d is paused/);
    for (const address of [published(), "pair"]) await assertServed(address, [two]);
    await worker.engineOk(["unpause", one.containerID]);
    await explains(/healthy/);
    await assertServed(published(), [one, two]);
  });

  test("a new daemon keeps a renamed container, and does not take a user's copy for it", async () => {
    await worker.engineOk(["commit", "--pause=false", one.containerID, "saved"]);
    await worker.engineOk(["run", "--detach", "--name=rescue", "--volume=/work", "saved"]);
    await worker.engineOk(["rename", one.containerID, "renamed"]);
    await worker.restartDaemon();
    await swarm.allReady();
    await assertServed("pair", [one, two]);
    const listed = await worker.dockerOk(["ps", "--filter=is-task=true", "--format={{.Names}}"]);
    assert.match(listed, /renamed/);
    assert.doesNotMatch(listed, /rescue/);
  });

  test("tasks keep their clients and their names when a keeper finds its file empty", async () => {
    const { pid, endpoints } = await keeperStatus();
    await worker.execOk([
      "sh",
      "-c",
      'kill -STOP $0; : >"$1"; kill -KILL $0',
      `${pid}`,
      KEEPER_FILE,
    ]);
    const isRestored = async () => (await keeperStatus()).endpoints.length === endpoints.length;
    await until(isRestored, { what: "the next keeper to have all endpoints", ...SLOW });
    for (const address of [published(), "pair"]) await assertServed(address, [one, two]);
    await assertServed("client", [client], one);
  });

  test("a disconnected task loses only that network's clients", async () => {
    await worker.dockerOk(["network", "disconnect", "back", one.containerID]);
    await explains(/is disconnected from network back/);
    await assertServed("pair", [two]);
    await assertServed(published(), [one, two]);
  });

  test("an update on a full disk stops no task, and continues when the disk has room", async () => {
    const serving = await runningIDs();
    await worker.execOk(["mount", "-t", "tmpfs", "-o", "size=64k", "full", HOSTS_FILES]);
    await worker.execOk(["fallocate", "--length", "64k", `${HOSTS_FILES}/filler`]);
    // The agent removes unknown files there. A second mount keeps the file's blocks in use.
    await worker.execOk(["touch", "/run/filler"]);
    await worker.execOk(["mount", "--bind", `${HOSTS_FILES}/filler`, "/run/filler"]);
    await swarm.docker("service", "update", "--detach", "--force", "pair");
    await explains(/cannot write \/var\/lib\/weft.* full/);
    // The update would stop a serving task for an incomplete container, as soon as the agent lists it.
    assert.equal(await worker.engineOk(["ps", "--quiet", "--filter=status=created"]), "");
    await assertServed(published(), [one, two]);
    await worker.execOk(["umount", HOSTS_FILES, "/run/filler", "--lazy"]);
    await untilReplaced(serving);
  });

  test("docker start does not run a failed task without its secret", async () => {
    await swarm.manager.dockerOk(["secret", "create", "password", "-"], { stdin: "sesame" });
    await swarm.docker(
      ...["service", "create", "--detach", "--no-resolve-image", "--name=crashed", ...ON_WORKER],
      ...["--secret=password", "--mount=type=volume,target=/data", "--restart-condition=none"],
      ...[
        "busybox",
        "sh",
        "-c",
        "echo password=$(cat /run/secrets/password); echo evidence >/dump; echo report >/data/report; exit 1",
      ],
    );
    const hasFailed = async () => (await swarm.tasks("crashed"))[0]?.Status.State === "failed";
    await until(hasFailed, { what: "the task to fail", ...SLOW });
    await assertRefusesStart();
  });

  test("tasks start in their overlay network after a boot with an empty keeper's file", async () => {
    const serving = await runningIDs();
    await worker.execOk(["kill", "-STOP", `${(await keeperStatus()).pid}`]);
    await worker.execOk(["truncate", "--size=0", KEEPER_FILE]);
    await worker.crash();
    await worker.restart();
    await untilReplaced(serving);
    await assertServed("pair", await swarm.running("pair"));
  });

  test("docker start does not run it after that boot either", assertRefusesStart);

  test("the user's copy outlives its task, and the renamed container does not", async () => {
    await swarm.docker("service", "scale", "--detach", "pair=0");
    const filter = ["--filter=label=com.docker.swarm.service.name=pair", "--format={{.Names}}"];
    const isAlone = async () => (await worker.engineOk(["ps", "--all", ...filter])) === "rescue\n";
    await until(isAlone, { what: "the tasks' containers to be gone", ...SLOW });
    await worker.restartDaemon();
    // A daemon has looked for orphans when it starts a task.
    await swarm.docker("service", "scale", "--detach", "pair=1");
    await swarm.converged("pair");
    assert.match(await worker.engineOk(["ps", "--all", ...filter]), /rescue/);
  });

  async function untilReplaced(earlier: readonly string[]): Promise<void> {
    const isReplaced = async () =>
      (await runningIDs()).filter((id) => !earlier.includes(id)).length === 2;
    await until(isReplaced, { what: "two new tasks", ...SLOW });
  }
}
