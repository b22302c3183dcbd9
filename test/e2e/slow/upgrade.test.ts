/** A running cluster goes from the previous release to this version and back, one node after the other. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { DEBIAN_CLI } from "../../../src/lab/docker-clis.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import {
  createOneOfEach,
  EarlierVersion,
  PREVIOUS_RELEASE,
} from "../../support/earlier-version.ts";
import { unharmed } from "../../support/load.ts";
import { Swarm } from "../../support/swarm.ts";

const skip =
  (await labUnavailable()) ?? (await EarlierVersion.unavailable(PREVIOUS_RELEASE)) ?? false;
const PORT = 8080;

test("a cluster is upgraded and downgraded without a lost request or object", {
  skip,
}, async () => {
  await using previous = await EarlierVersion.extract(PREVIOUS_RELEASE);
  await using swarm = new Swarm(await Lab.create({ hosts: 2, clients: 1, images: ["nginx"] }));
  const { program } = previous;
  await Promise.all(swarm.hosts.map((host) => host.startDaemon({ program })));
  await swarm.form();
  await createOneOfEach(swarm, PORT);
  // This version reserves such a port at single addresses, and the previous one at all.
  const limit = `weft.publish.address=127.0.0.1,${swarm.hosts.map(({ ip }) => ip).join()}`;
  // The previous release refuses the updates of Docker's CLI 29.
  const update = ["service", "update", "--detach", "--label-add", limit, "web"];
  await swarm.manager.dockerOk(update, { cli: DEBIAN_CLI });
  await swarm.answering(PORT);
  const present = new URL("../../../bin/weft", import.meta.url).pathname;
  const scale = async (replicas: number) => {
    await swarm.docker("service", "scale", "--detach", `later=${replicas}`);
    await swarm.converged("later");
  };
  // The manager is replaced first, so it works with an older worker, and later with a newer one.
  const moveTo = async (next: string, { backupFor }: { readonly backupFor: string }) => {
    for (const host of swarm.hosts) {
      await host.replaceDaemon(next);
      await swarm.allReady();
      await scale(host === swarm.manager ? 2 : 1);
    }
    assert.deepEqual(await namesOf(swarm), ["backend", "later", "password", "settings", "web"]);
    await restoresBackup(swarm, { by: next, with: backupFor });
  };
  await swarm.create("later", "--secret", "password", "--network", "backend", "nginx");
  const urls = swarm.hosts.map(({ ip }) => `http://${ip}:${PORT}/`);
  const tasks = (await swarm.running("web")).map(({ id }) => id).sort();
  await unharmed([swarm.client()], urls, async () => {
    await moveTo(present, { backupFor: program });
    for (const host of swarm.hosts) {
      const isNarrow = async () =>
        (await host.execOk(["ss", "-Hlnt", `sport = :${PORT}`])).includes(`${host.ip}:${PORT}`);
      await until(isNarrow, { what: `${host.name} to reserve the port at its address` });
    }
    await moveTo(program, { backupFor: present });
  });
  const after = (await swarm.running("web")).map(({ id }) => id).sort();
  assert.deepEqual(after, tasks, "no task is replaced");
});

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
