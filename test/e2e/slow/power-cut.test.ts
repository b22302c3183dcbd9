/**
 * Each command that writes state, keys or backups survives a power cut. The host's state is on a block device. The test copies
 * that device right after a command, which leaves out all that only the kernel's cache has, and continues with the copy.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { REPOSITORY } from "../../../src/lab/directories.ts";
import type { Host } from "../../../src/lab/host.ts";
import { Lab } from "../../../src/lab/lab.ts";
import { labUnavailable } from "../../../src/lab/requirements.ts";
import { until } from "../../../src/lab/until.ts";
import { managerStatuses } from "../../support/manager-status.ts";

const DATA = "/var/lib/weft";
const IMAGE = "/var/lib/power-cut.img";
/** ext4 then writes nothing by itself during a step, and does not guess that a renamed file needs a sync. */
const MOUNT = `mount -o loop,commit=600,noauto_da_alloc ${IMAGE} ${DATA}`;
const NEW_DISK = `mkfs.ext4 -q ${IMAGE} 512M && ${MOUNT} && mkdir ${DATA}/etc ${DATA}/backups && sync -f ${DATA}
  rm -rf /etc/weft && ln -s ${DATA}/etc /etc/weft`;
const CUT = `cp --sparse=always ${IMAGE} ${IMAGE}.new && umount -l ${DATA} && mv ${IMAGE}.new ${IMAGE} && ${MOUNT}`;
const BACKUP = `${DATA}/backups/cluster`;
const SHELL = `export DOCKER_HOST=unix:///run/weft.sock PATH=${join(REPOSITORY, "bin")}:$PATH`;

describe("a power cut", { skip: (await labUnavailable()) ?? false }, () => {
  let lab: Lab;
  let host: Host;

  before(async () => {
    lab = await Lab.create({ hosts: 2, images: [] });
    host = lab.host(1);
    await sh(NEW_DISK);
    await Promise.all(lab.hosts.map((each) => each.startDaemon()));
  });
  after(() => lab?.[Symbol.asyncDispose]());

  async function sh(script: string): Promise<string> {
    return (await host.execOk(["sh", "-ec", `${SHELL}\n${script}`])).trim();
  }

  /** Resolves with the command's output. The daemon does not run afterwards. */
  async function cutAfter(command: string): Promise<string> {
    const output = await sh(command);
    if (host.daemonRunning) await host.killDaemon();
    await sh(CUT);
    return output;
  }

  async function restartAfter(command: string): Promise<string> {
    const output = await cutAfter(command);
    await host.startDaemon();
    return output;
  }

  const state = () => sh("docker info --format '{{.Swarm.LocalNodeState}}'");
  const configs = () => sh("docker config ls --format '{{.Name}}'");

  test("keeps a new cluster and its changes", async () => {
    await restartAfter("docker swarm init");
    assert.equal(await state(), "active");
    await restartAfter("echo text | docker config create kept -");
    assert.equal(await configs(), "kept");
    const token = await restartAfter("docker swarm join-token -q --rotate worker");
    assert.equal(await sh("docker swarm join-token -q worker"), token);
    const [root] = /-----BEGIN.*/s.exec(await restartAfter("docker swarm ca --rotate")) ?? [];
    assert.equal(await sh("docker swarm ca"), root);
  });

  test("keeps the lock, its new key and its removal", async () => {
    for (const change of ["update --autolock=true", "unlock-key --rotate"]) {
      const [key] = /SWMKEY\S+/.exec(await restartAfter(`docker swarm ${change}`)) ?? [];
      assert.equal(await state(), "locked");
      await sh(`echo ${key} | docker swarm unlock`);
      assert.equal(await configs(), "kept");
    }
    await restartAfter("docker swarm update --autolock=false");
    assert.equal(await configs(), "kept");
  });

  test("keeps a backup, also one from standard output", async () => {
    for (const target of [BACKUP, `- >${BACKUP}`]) {
      await sh(`rm -f ${BACKUP} && sync -f ${DATA}`);
      await restartAfter(`weft backup ${target}`);
      assert.match(await sh(`weft backup --check ${BACKUP}`), /is complete$/);
    }
  });

  test("keeps a node's new address", async () => {
    await sh("ip address add 192.168.99.77/24 dev eth0");
    await restartAfter("weft reconnect --advertise-addr 192.168.99.77");
    assert.match(await sh("docker info --format '{{.Swarm.NodeAddr}}'"), /\.77$/);
  });

  test("keeps the choice of who answers at Docker's socket", async () => {
    await host.stopDaemon();
    await cutAfter("weft docker-socket cluster");
    assert.match(await sh("weft docker-socket"), /until the weft daemon runs/);
    await cutAfter("weft docker-socket engine");
    assert.doesNotMatch(await sh("weft docker-socket"), /until the weft daemon runs/);
  });

  test("keeps a reset, a restore and a repair", async () => {
    if (host.daemonRunning) await host.stopDaemon();
    await restartAfter("weft reset --force");
    assert.equal(await state(), "inactive");
    await host.stopDaemon();
    await restartAfter(`weft restore ${BACKUP}`);
    assert.equal(await configs(), "kept");
    await host.stopDaemon();
    // The daemon makes its first automatic copy only after a minute.
    await sh(`cd ${DATA}/store && copy=copies/$(date -u +%FT%T.000Z) && mkdir -p $copy
      mv cluster.sqlite* $copy && echo damage >cluster.sqlite && sync -f .`);
    await restartAfter("weft repair");
    assert.equal(await configs(), "kept");
  });

  test("keeps a leave, and a join in each role", async () => {
    const other = lab.host(2);
    const bothManage = () =>
      until(
        async () =>
          Object.values(await managerStatuses(other))
            .toSorted()
            .join() === "Leader,Reachable",
        { what: "two managers" },
      );
    await other.dockerOk(["swarm", "init"]);
    for (const role of ["worker", "manager"]) {
      await restartAfter("docker swarm leave --force");
      assert.equal(await state(), "inactive");
      assert.equal(await sh(`find ${DATA} -name '*.key' -o -name '*.sqlite'`), "");
      const token = (await other.dockerOk(["swarm", "join-token", "-q", role])).trim();
      await restartAfter(`docker swarm join --token ${token} ${other.ip}`);
      await until(async () => (await state()) === "active", { what: `the ${role} to be back` });
    }
    await bothManage();
    await restartAfter("echo text | docker config create replicated -");
    await bothManage();
    assert.equal(await configs(), "replicated");
  });
});
