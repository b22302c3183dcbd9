/** The actions on hosts: outages, disks, snapshots, restores and new installations. */
import { CONTENT } from "../../../src/daemon/recovery/backup-archive.ts";
import { continueFromBackup } from "../../../src/daemon/recovery/restore.ts";
import { COPY_RECORDS_FILE } from "../../../src/node/agent/copy-recorder.ts";
import { Violation } from "../cluster/checks/check.ts";
import { restoreFiles, takeSnapshot } from "../cluster/managers/snapshots.ts";
import { DATA_DIR } from "../cluster/node.ts";
import { join, LISTEN_ADDR, removeNode } from "../cluster/operations/nodes.ts";
import { type Action, type Actions, onHost } from "./action.ts";
import { choosePolicy, deploy } from "./commands.ts";
import type { Site } from "./site.ts";
import type { SiteHost } from "./site-host.ts";

const OFF_MS = 5_000;
const START_MS_MAX = 60_000;

export const HOST_WORK: Actions = {
  off: onHost("outage", 2, mayStop, async (_, { node }) => node.powerOff()),
  "shut-down": onHost("outage", 1, mayStop, async (_, { node }) => {
    await node.stopDaemon({ isHostStopping: true });
    node.powerOff();
  }),
  "stop-weft": onHost("outage", 1, mayStop, (_, { node }) => node.stopDaemon()),
  start: {
    weight: 4,
    isOnHost: true,
    isPossible: (site, host) => !isRunning(site, host),
    run: start,
  },
  reboot: onHost("outage", 1, isRunning, (site, host) => whileOff(site, host, () => {})),
  /** The first step of an operator whose volume binds the data disk. */
  bind: choosing("device"),
  /** The same for a service that binds it. */
  "bind-mount": choosing("path"),
  "new-disk": onHost("disk", 1, isMounted, (site, host) =>
    whileOff(site, host, () => host.moveToNewDisk()),
  ),
  unmount: onHost("disk", 2, isMounted, (site, host) => whileOff(site, host, () => host.unmount())),
  mount: onHost(
    "disk",
    3,
    (site, host) => !isMounted(site, host),
    (site, host) => whileOff(site, host, () => replaceDisk(site, host, host.unmounted)),
  ),
  "lose-disk": onHost("disk", 0.5, isMounted, (site, host) =>
    whileOff(site, host, () => replaceDisk(site, host, host.emptyDisk)),
  ),
  snapshot: { weight: 2, topic: "snapshot", isPossible: isWhole, run: snapshotHosts },
  revert: onHost("snapshot", 3, hasSnapshot, (site, host) =>
    whileOff(site, host, () => {
      revertState(site, host);
      replaceDisk(site, host, host.snapshot?.disk);
    }),
  ),
  /** The snapshot leaves out the data disk. */
  "revert-state": onHost("snapshot", 2, hasSnapshot, (site, host) =>
    whileOff(site, host, () => revertState(site, host)),
  ),
  backup: { weight: 1, topic: "restore", isPossible: (site) => !site.areAllManagers, run: backUp },
  restore: { weight: 1.5, topic: "restore", isPossible: canRestore, run: restore },
  /** The manual's steps, up to the start of the workers. */
  "restore-deploy": {
    weight: 1.5,
    topic: "restore",
    isPossible: canRestore,
    async run(site) {
      for (const host of site.hosts)
        if (mayStop(site, host) && host.databases.length > 0) await host.node.stopDaemon();
      await restore(site);
      await deploy(site);
    },
  },
  replace: onHost("rejoin", 1, isWorker, async (site, host) => {
    await removeNode(site.cluster, site.random, host.node.nodeID);
    site.giveUpCopy(host);
    site.writes.expectOnlyOf([]);
    await reset(site, host);
    await join(site.cluster, site.random, host.node, "Worker");
  }),
  reinstall: onHost("rejoin", 1, mayReinstall, (site, host) => reinstall(site, host, () => {})),
  /** A playbook runs `docker volume create`, as `external: true` invites. */
  "reinstall-create": onHost("rejoin", 1, mayReinstall, (site, host) =>
    reinstall(site, host, () => host.createVolume()),
  ),
  rebuild: { weight: 1, topic: "rejoin", isPossible: allRun, run: rebuild },
};

function choosing(storage: SiteHost["storage"]): Action {
  return {
    weight: 0,
    async run({ hosts }) {
      for (const host of hosts) {
        host.storage = storage;
        host.emptyDisk.putBack();
      }
    },
  };
}

function isRunning(_: Site, host: SiteHost): boolean {
  return host.isRunning;
}

/** The operator's manager keeps running, and keeps its quorum. */
function mayStop(site: Site, host: SiteHost): boolean {
  return host !== site.manager && (site.areAllManagers ? allRun(site) : isRunning(site, host));
}

function isWorker(site: Site, host: SiteHost): boolean {
  return host !== site.manager && !site.areAllManagers;
}

function mayReinstall(site: Site, host: SiteHost): boolean {
  return isWorker(site, host) && isMounted(site, host);
}

function isMounted(_: Site, { unmounted }: SiteHost): boolean {
  return unmounted === undefined;
}

export function allRun(site: Site): boolean {
  return site.hosts.every((host) => isRunning(site, host));
}

function isWhole(site: Site): boolean {
  return allRun(site) && site.hosts.every((host) => isMounted(site, host));
}

/** A host that loses its state while its disk is away keeps no trace of its rows, so the operator mounts the disk first. */
function hasSnapshot(site: Site, host: SiteHost): boolean {
  const hasQuorum = !site.areAllManagers || allRun(site);
  return host.snapshot !== undefined && isMounted(site, host) && hasQuorum;
}

function canRestore(site: Site): boolean {
  return site.backup !== undefined && isMounted(site, site.manager);
}

export async function start({ cluster }: Site, { node }: SiteHost): Promise<void> {
  node.powerOn();
  node.startDaemon();
  const problem = await cluster.until(START_MS_MAX, () =>
    node.weft === undefined ? `no start: the daemon of ${node.name} does not answer` : undefined,
  );
  if (problem !== undefined) throw new Violation(problem);
}

export async function whileOff(site: Site, host: SiteHost, work: () => unknown): Promise<void> {
  host.node.powerOff();
  await site.cluster.world.sleep(OFF_MS);
  await work();
  await start(site, host);
}

/** The operator destroys the rows that the other disk lacks. */
function replaceDisk(site: Site, host: SiteHost, disk = host.emptyDisk): void {
  site.destroy(host, (row) => host.has(row) && !disk.rows.has(row));
  host.mount(disk);
}

function revertState(site: Site, host: SiteHost): void {
  if (host.snapshot?.disk.rows.size === 0) site.loseRecord(host);
  if (host === site.manager) site.rewindStore();
  else site.writes.rewind();
  host.snapshot?.putStateBack();
}

async function snapshotHosts({ hosts }: Site): Promise<void> {
  for (const host of hosts) {
    const { engine } = host.node;
    // A data root on the system disk is a part of the host's state.
    const parts = [takeSnapshot(host.node), ...(host.isBound ? [engine.saveDataRoot()] : [])];
    const putStateBack = () => {
      for (const putBack of parts) putBack();
      engine.losePower();
    };
    host.snapshot = { putStateBack, disk: host.saveDisk() };
  }
}

async function backUp(site: Site): Promise<void> {
  site.backup = takeSnapshot(site.manager.node, "/var/backup");
}

/** `weft reset --force` and `weft restore` on the manager's host. */
function restore(site: Site): Promise<void> {
  const { node } = site.manager;
  return whileOff(site, site.manager, async () => {
    site.rewindStore();
    restoreFiles(node, () => site.backup?.());
    removeState(site.manager, [...CONTENT, COPY_RECORDS_FILE]);
    node.powerOn();
    node.daemon?.kill();
    const command = node.host.spawn("weft restore", () => {});
    const init = { dataDir: DATA_DIR, clock: command.clock, log: command.log };
    await command.call(() => continueFromBackup(init, { nodeID: node.nodeID, isLocked: false }));
    command.kill();
  });
}

function removeState({ node }: SiteHost, kept: readonly string[]): void {
  const files = node.host.disk.filesAt(DATA_DIR);
  for (const name of files.readdir(DATA_DIR))
    if (!kept.includes(name)) files.rm(`${DATA_DIR}/${name}`, { recursive: true });
  files.fsync(files.open(DATA_DIR));
  node.engine.containers.clear();
}

/** `weft reset --force`. The host becomes another node, so the operator discards the snapshots and the backup. */
function reset(site: Site, host: SiteHost): Promise<void> {
  site.discardSaves();
  return whileOff(site, host, () => removeState(host, [COPY_RECORDS_FILE]));
}

/** The host joins under its old name and address before its data disk is back. Its old node stays. */
async function reinstall(site: Site, host: SiteHost, prepare: () => void): Promise<void> {
  site.discardSaves();
  await whileOff(site, host, () => {
    site.loseRecord(host);
    host.reinstall();
    removeState(host, []);
    prepare();
  });
  await join(site.cluster, site.random, host.node, "Worker");
}

/** A new cluster on the same hosts, without a backup. */
async function rebuild(site: Site): Promise<void> {
  const { cluster, random, hosts, manager } = site;
  await Promise.all(hosts.map((host) => reset(site, host)));
  site.areAllManagers = false;
  site.rewindStore();
  const AdvertiseAddr = manager.node.host.address;
  await site.ask("POST", "/swarm/init", { ListenAddr: LISTEN_ADDR, AdvertiseAddr });
  await choosePolicy(site);
  for (const host of hosts) if (host !== manager) await join(cluster, random, host.node, "Worker");
  await deploy(site);
}
