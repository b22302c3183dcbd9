/** A running cluster goes from the previous release to this version and back, one node after the other. */
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { appendFileSync, existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import type { Host } from "../../../src/lab/host.ts";
import { untilAnswered } from "../../../src/lab/http-get.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import {
  createOneOfEach,
  createProtected,
  EarlierVersion,
  PREVIOUS_RELEASE,
  previousProgram,
} from "../../support/earlier-version.ts";
import { unharmed } from "../../support/load.ts";
import { type RunningTask, Swarm } from "../../support/swarm.ts";

const skip =
  (await labUnavailable()) ?? (await EarlierVersion.unavailable(PREVIOUS_RELEASE)) ?? false;
const PORT = 8080;
const PRESENT = join(REPOSITORY, "bin/weft");
/** Each task adds its name to a file in its volume. */
const KEEPS_NAMES = ["busybox", "sh", "-c", "hostname >>/data/names; exec sleep 100000"];

test("a cluster is upgraded and downgraded without a lost request, object or file", {
  skip,
}, async () => {
  const program = await previousProgram();
  const images = ["nginx", "busybox"] as const;
  await using swarm = new Swarm(await Lab.create({ hosts: 2, clients: 1, images }));
  await Promise.all(swarm.hosts.map((host) => host.startDaemon({ program })));
  await swarm.form();
  const urls = await createServices(swarm);
  const lasting = async () => {
    const tasks = [await swarm.running("web"), await swarm.running("shop")].flat();
    return tasks.map(({ id }) => id).sort();
  };
  const tasks = await lasting();
  const runArchived = await keepOnlyAsArchive(swarm);
  const writers = (await swarm.running("db")).map(nameOf);
  // The manager is replaced first, so it works with an older worker, and later with a newer one.
  const moveTo = async (next: string, { backupFor }: { readonly backupFor: string }) => {
    for (const host of swarm.hosts) {
      await host.replaceDaemon(next);
      await swarm.allReady();
      await swarm.docker("service", "scale", "-d", `later=${host === swarm.manager ? 2 : 1}`);
      await swarm.converged("later");
      await replaceWriter(swarm, writers);
      await rewriteProtected(swarm);
      await execOnWorker(swarm);
      await copyToWorker(swarm);
    }
    const names = ["backend", "db", "kept", "later", "password", "settings", "shop", "web"];
    assert.deepEqual(await namesOf(swarm), [...names, "wiki", "writers"]);
    for (const host of swarm.hosts) await reservesOwnAddress(host);
    await restoresBackup(swarm, { by: next, with: backupFor });
  };
  await unharmed([swarm.client()], urls, async () => {
    await moveTo(PRESENT, { backupFor: program });
    await runArchived();
    await moveTo(program, { backupFor: PRESENT });
  });
  assert.deepEqual(await lasting(), tasks, "no task is replaced");
});

/** Lets the running manager store the protected service again. Each node then still asks for the password. */
async function rewriteProtected(swarm: Swarm): Promise<void> {
  await swarm.docker("service", "update", "-d", `--label-add=write=${randomUUID()}`, "wiki");
  await swarm.meshApplied();
  const curl = ["curl", "-so/dev/null", "-w%{http_code}", "-HHost: wiki.test"];
  for (const { ip } of swarm.hosts)
    assert.equal(await swarm.client().execOk([...curl, `${ip}/admin`]), "401", ip);
}

/** Resolves with the URLs of a published port and of a host name at each node, once all of them answer. */
async function createServices(swarm: Swarm): Promise<readonly string[]> {
  await createOneOfEach(swarm, PORT);
  await createProtected(swarm);
  const limit = `weft.publish.address=127.0.0.1,${swarm.hosts.map(({ ip }) => ip).join()}`;
  await swarm.docker("service", "update", "--detach", "--label-add", limit, "web");
  const route = ["host=*.shop.test", "port=80", "tls=off"].map((end) => `-lweft.http.${end}`);
  await swarm.create("shop", ...route, "--replicas", "2", "nginx");
  const volume = ["--mount", "src=data,dst=/data", "--constraint", "node.role==worker"];
  await swarm.create("db", ...volume, "--stop-signal", "SIGKILL", ...KEEPS_NAMES);
  await swarm.create("later", "--secret", "password", "--network", "backend", "nginx");
  const client = swarm.client();
  const urls: string[] = [];
  for (const { name, ip } of swarm.hosts) {
    appendFileSync(client.path("/etc/hosts"), `${ip} ${name}.shop.test\n`);
    urls.push(`http://${ip}:${PORT}/`, `http://${name}.shop.test/`);
  }
  for (const url of urls) await untilAnswered(client, url);
  return urls;
}

/** Replaces the task of `db`, and checks that its volume has the names of all tasks so far. */
async function replaceWriter(swarm: Swarm, writers: string[]): Promise<void> {
  const before = (await swarm.running("db")).map(nameOf);
  assert.deepEqual(before, writers.slice(-1), "the task is not replaced");
  await swarm.docker("service", "update", "--detach", "--force", "db");
  const successor = async () =>
    (await swarm.running("db")).find((task) => !writers.includes(nameOf(task)));
  const task = await until(successor, { what: "the next task of db" });
  writers.push(nameOf(task));
  const hasAll = async () => {
    const names = await task.host.engineOk(["exec", task.containerID, "cat", "/data/names"]);
    assert.deepEqual(names.trim().split("\n"), writers);
    return true;
  };
  await until(hasAll, { what: "the volume to have all names" });
}

/** Resolves with the ID of a new image of the manager. */
async function commit({ manager }: Swarm, name: string): Promise<string> {
  const container = (await manager.engineOk(["create", "busybox", "true"])).trim();
  const settings = ["--change", `LABEL build=${randomUUID()}`];
  const imageID = await manager.engineOk(["commit", ...settings, container, name]);
  await manager.engineOk(["rm", container]);
  return imageID.trim();
}

/** The worker runs an image that only the manager has. */
async function copyToWorker(swarm: Swarm): Promise<void> {
  await commit(swarm, "copied");
  const job = ["--mode=replicated-job", "--constraint=node.role==worker"];
  await swarm.docker("service", "create", "--detach", "--name=copied", ...job, "copied");
  const isDone = async () => (await swarm.tasks("copied"))[0]?.Status.State === "complete";
  await until(isDone, { what: "the job with the copied image" });
  await swarm.remove("copied");
}

/** Removes a service's image from both Engines, once both nodes have its archive. The result runs it on both. */
async function keepOnlyAsArchive(swarm: Swarm): Promise<() => Promise<void>> {
  const imageID = await commit(swarm, "kept");
  const sleeps = ["--stop-signal=SIGKILL", "kept", "sleep", "100000"];
  await swarm.docker("service", "create", "-d", "--name=kept", "--replicas=0", ...sleeps);
  const archive = `/var/lib/weft/agent/images/${imageID.slice("sha256:".length)}.json`;
  await until(() => swarm.hosts.every((host) => existsSync(host.path(archive))), {
    what: "the archives",
  });
  for (const host of swarm.hosts) await host.engineOk(["rmi", "--force", imageID]);
  return async () => {
    await swarm.docker("service", "scale", "-d", "kept=2");
    await swarm.converged("kept");
  };
}

async function execOnWorker({ manager }: Swarm): Promise<void> {
  const answers = async () => {
    const { stdout, stderr } = await manager.docker(["exec", "db.1", "echo", "reached"]);
    assert.match(stdout + stderr, /^reached/);
    return true;
  };
  await until(answers, { what: "the answer of docker exec" });
}

function nameOf({ containerID }: RunningTask): string {
  return containerID.slice(0, 12);
}

async function reservesOwnAddress(host: Host): Promise<void> {
  const isNarrow = async () =>
    (await host.execOk(["ss", "-Hlnt", `sport = :${PORT}`])).includes(`${host.ip}:${PORT}`);
  await until(isNarrow, { what: `${host.name} to reserve the port at its address` });
}

/** One version makes a backup, and another one restores it into a directory. */
async function restoresBackup(
  { manager }: Swarm,
  programs: { readonly by: string; readonly with: string },
): Promise<void> {
  const [file, directory] = ["/var/lib/cluster.backup", "/var/lib/restored"];
  await manager.execOk([programs.by, "backup", file]);
  await manager.execOk([programs.with, "restore", "--data-dir", directory, file]);
  await manager.execOk(["grep", "-q", '"name":"settings"', `${directory}/store/cluster.sqlite`]);
  await manager.execOk(["rm", "-r", directory]);
}

async function namesOf(swarm: Swarm): Promise<readonly string[]> {
  const lists = await Promise.all(
    ["service", "secret", "config", "network"].map((kind) =>
      swarm.docker(
        kind,
        "ls",
        "--format",
        "{{.Name}}",
        ...(kind === "network" ? ["--filter", "scope=swarm"] : []),
      ),
    ),
  );
  return lists
    .flatMap((text) => text.split("\n"))
    .filter((name) => name !== "" && name !== "ingress")
    .sort();
}
