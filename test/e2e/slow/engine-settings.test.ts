/** Two hosts whose Engines have `userns-remap` and `live-restore`. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { after, before, describe, it } from "node:test";
import { JournaledFile } from "../../../src/base/disk/journaled-file.ts";
import type { Host } from "../../../src/lab/host.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { type RunningTask, Swarm, weft } from "../../support/swarm.ts";

const REMAPPED = { "userns-remap": "nobody:nogroup" };
/** Nothing listens on this port of a lab host. */
const UNPULLABLE = "localhost:1/busybox";
/** `sleep` ignores SIGTERM, so each stop would take ten seconds. */
const SLEEP = ["--stop-signal", "SIGKILL", UNPULLABLE, "sleep", "100000"];
const IN_APP = ["--no-resolve-image", "--network", "app"];

describe("Engines with userns-remap and live-restore", {
  skip: (await labUnavailable()) ?? false,
}, () => {
  let swarm: Swarm;
  let web: RunningTask;
  let doomed: RunningTask;
  /** One on each host. */
  let clients: readonly RunningTask[];

  before(async () => {
    swarm = new Swarm(await Lab.create({ hosts: 2, engine: false, engineConfig: REMAPPED }));
    await Promise.all(swarm.hosts.map(start));
    await swarm.form();
    await swarm.docker("network", "create", "--driver", "overlay", "app");
    await swarm.manager.dockerOk(["secret", "create", "word", "-"], { stdin: "sesame" });
    await swarm.manager.dockerOk(["config", "create", "page", "-"], { stdin: "hello" });
    clients = await swarm.create(
      ...(["client", "--mode", "global", ...IN_APP, "--publish", "8081:81"] as const),
      ...["--secret", "source=word,mode=0400", "--config", "source=page,uid=33,gid=44,mode=0440"],
      ...["--mount", "type=bind,source=/var/run/docker.sock,target=/docker.sock", ...SLEEP],
    );
    // These tasks begin on n2, and could move to n1.
    await swarm.docker("node", "update", "--availability", "pause", "n1");
    [web] = (await swarm.create("web", ...IN_APP, "--publish", "8080:80", "nginx")) as [
      RunningTask,
    ];
    [doomed] = (await swarm.create("doomed", ...IN_APP, ...SLEEP)) as [RunningTask];
    await swarm.docker("node", "update", "--availability", "active", "n1");
  });
  after(async () => await swarm?.[Symbol.asyncDispose]());

  it("give tasks their secrets, configs and hosts file with the containers' own users", async () => {
    const [{ host, containerID }] = clients as [RunningTask];
    const inside = (...argv: string[]) => host.engineOk(["exec", containerID, ...argv]);
    assert.match(await inside("cat", "/proc/self/uid_map"), /^\s*0\s+300000\s/);
    assert.equal(await inside("cat", "/run/secrets/word", "/page"), "sesamehello");
    assert.equal(
      await inside("stat", "-c", "%u:%g %a", "/run/secrets/word", "/page", "/etc/hosts"),
      "0:0 400\n33:44 440\n0:0 644\n",
    );
    // The host's root is nobody here, so the API's socket is as closed as the Engine's.
    assert.equal(await inside("stat", "-c", "%F %u %a", "/docker.sock"), "socket 65534 660\n");
  });

  it("show the failed pull of a task that runs its node's image", async () => {
    assert.match(await swarm.ps("doomed"), /Running .*"the pull failed, .*localhost:1/);
    assert.equal(web.json.Status.Err, undefined, "nginx was loaded, and names no registry");
  });

  it("serve ports and names while an Engine is stopped, and keep the tasks that still run", async () => {
    const n2 = swarm.host(2);
    const fetchers = await Promise.all(clients.map(fetcherIn));
    const serves = async () => {
      await swarm.answering(8080);
      for (const fetch of fetchers) await until(() => fetch("web"), { what: "web to answer" });
    };
    await serves();
    const doomedPid = await pidOf(doomed);
    await enableLiveRestore(n2);
    await n2.stopEngine();
    await until(async () => (await swarm.node("n2")).Status.State === "down", {
      what: "n2 to be down",
    });
    await n2.execOk(["kill", "-KILL", doomedPid]);
    const isMoved = async () => (await swarm.running("doomed"))[0]?.host === swarm.manager;
    await until(isMoved, { what: "the ended task's successor on n1" });
    await serves();

    await n2.startEngine();
    await swarm.allReady();
    await serves();
    const containers = (await swarm.tasks("web")).map(({ Status }) => Status.ContainerStatus);
    assert.partialDeepStrictEqual(containers, [{ ContainerID: web.containerID }]);
    assert.equal(containers.length, 1);
  });

  it("drain a task, and find no problem", async () => {
    await swarm.docker("service", "update", "--detach", "--force", "web");
    const hasStopped = async () =>
      (await swarm.tasks("web")).find(({ ID }) => ID === web.id)?.Status.State === "shutdown";
    await until(hasStopped, { what: "the old task to stop" });
    await swarm.answering(8080);
    for (const host of swarm.hosts) {
      assert.equal((await swarm.node(host.name)).Status.Message, undefined);
      assert.doesNotMatch(host.daemonLog(), /level=error|not permitted|idle connections/);
    }
    assert.match((await weft(swarm.host(2), "doctor")).stdout, /^ok +Engine /m);
  });
});

async function start(host: Host): Promise<void> {
  writeFileSync(host.path("/etc/subuid"), "nobody:300000:65536\n");
  writeFileSync(host.path("/etc/subgid"), "nobody:400000:65536\nnogroup:400000:65536\n");
  await host.startEngine();
  await host.loadImages(["nginx", "busybox"]);
  await host.engineOk(["tag", "busybox", UNPULLABLE]);
  await host.startDaemon();
}

/** By a reload, as operators do right before they upgrade the Engine. */
async function enableLiveRestore(host: Host): Promise<void> {
  const config = JSON.stringify({ ...REMAPPED, "live-restore": true });
  writeFileSync(host.path("/etc/docker/daemon.json"), config);
  process.kill(host.enginePid(), "SIGHUP");
  const tasks = new JournaledFile(host.path("/var/lib/weft/agent/assigned.json"));
  const isKnown = async () => (await tasks.read()).includes("keepsContainers");
  await until(isKnown, { what: "the daemon to know of live-restore" });
}

async function pidOf({ host, containerID }: RunningTask): Promise<string> {
  return (await host.engineOk(["inspect", "--format", "{{.State.Pid}}", containerID])).trim();
}

/** Makes HTTP requests by name from the task's container, also without its Engine. */
async function fetcherIn(task: RunningTask): Promise<(name: string) => Promise<boolean>> {
  const enter = ["nsenter", "--target", await pidOf(task), "--net", "--mount", "--"];
  return async (name) => {
    const { stdout } = await task.host.exec([...enter, "/bin/wget", "-qO-", `http://${name}/`]);
    return stdout.startsWith("task ");
  };
}
