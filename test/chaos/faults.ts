/** Faults of a manager's host, each with its repair. */
import { existsSync, readFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import type { Host } from "../../src/lab/host.ts";
import { until } from "../../src/lab/until.ts";
import { ELECTION_MS } from "../../src/manager/etcd/elections.ts";

export interface Fault {
  readonly name: string;
  readonly changesRoles?: true;
  /** Resolves when the fault is over and the host's daemon runs. `other` is a manager without a fault. */
  readonly run: (host: Host, other: Host) => Promise<void>;
}

/** The others notice the fault, and most faults last longer than an election. */
const LASTS_MS = 2 * ELECTION_MS + 1_000;
const PAUSE_MS = 2 * ELECTION_MS;
const LOSS_PERCENT = 40;

/** The store moves to a file system of its own, with little more room than etcd needs, and back. */
const STORE = "/var/lib/weft/store";
const SMALL_DISK = `
  cp -a ${STORE} /var/lib/store.kept
  mount -t tmpfs -o size=500m,mode=700 tmpfs ${STORE}
  cp -a /var/lib/store.kept/. ${STORE}/`;
const OWN_DISK = `
  rm -rf /var/lib/store.kept
  cp -a ${STORE} /var/lib/store.kept
  umount ${STORE}
  rm -rf ${STORE}
  mv /var/lib/store.kept ${STORE}`;

/** Steps of a demotion and of the next promotion, by what the node then has on its disk. */
const ROLE_STEPS = [
  { name: "its demotion begins", command: "demote", isReached: () => true },
  {
    name: "it continues as a worker",
    command: "demote",
    isReached: (host: Host) => roleOnDisk(host) === "worker",
  },
  {
    name: "the leader has admitted it",
    command: "promote",
    isReached: (host: Host) => existsSync(host.path(`${STORE}/engine.json`)),
  },
  {
    name: "its etcd has joined",
    command: "promote",
    isReached: (host: Host) => existsSync(host.path(`${STORE}/etcd/member/wal`)),
  },
  {
    name: "it continues as a manager",
    command: "promote",
    isReached: (host: Host) => roleOnDisk(host) === "manager",
  },
] as const;

function roleOnDisk(host: Host): string {
  const state: unknown = JSON.parse(readFileSync(host.path("/var/lib/weft/node.json"), "utf8"));
  return typeof state === "object" && state !== null && "role" in state ? String(state.role) : "";
}

/** Kills the daemon, and its etcd with it, or etcd alone. */
export async function killed(host: Host, program: "daemon" | "etcd"): Promise<void> {
  if (program === "etcd") return await signalEtcd(host, "KILL");
  await host.killDaemon("SIGKILL");
  await restarted(host);
}

/** Demotes the manager and promotes it again. Kills a program at one step. */
async function changeRoles(
  { host, other }: { readonly host: Host; readonly other: Host },
  program: "daemon" | "etcd",
  step: (typeof ROLE_STEPS)[number],
): Promise<void> {
  for (const command of ["demote", "promote"] as const) {
    // The command fails while the cluster elects a leader.
    await until(async () => (await other.docker(["node", command, host.name])).code === 0, {
      what: `the ${command} to be accepted`,
    });
    if (step.command === command) {
      await until(() => step.isReached(host), { what: step.name, intervalMs: 1 });
      await killed(host, program);
    }
    const role = command === "demote" ? "worker" : "manager";
    await until(() => roleOnDisk(host) === role, { what: `${host.name} to be a ${role}` });
  }
}

export const FAULTS: readonly Fault[] = [
  ...ROLE_STEPS.flatMap((step) =>
    (["daemon", "etcd"] as const).map((program) => ({
      name: `a manager's ${program} is killed when ${step.name}`,
      changesRoles: true as const,
      run: (host: Host, other: Host) => changeRoles({ host, other }, program, step),
    })),
  ),
  {
    name: "the daemon and its etcd are killed",
    run: async (host) => {
      await host.killDaemon("SIGKILL");
      await lasting();
      await restarted(host);
    },
  },
  { name: "the daemon is restarted", run: (host) => host.restartDaemon() },
  {
    name: "etcd is killed",
    run: async (host) => {
      await signalEtcd(host, "KILL");
      await lasting();
    },
  },
  { name: "the daemon is paused", run: (host) => host.pauseDaemon(PAUSE_MS) },
  {
    name: "the host is cut off",
    run: async (host) => {
      await host.cut();
      await lasting();
      await host.reconnect();
    },
  },
  {
    name: "the host loses packets that it sends",
    run: async (host) => {
      await host.loss(LOSS_PERCENT, { direction: "from" });
      await lasting();
      await host.loss(0);
    },
  },
  ...(["from", "to"] as const).map((direction) => ({
    name: `no packet comes ${direction} the host`,
    run: async (host: Host) => {
      await host.loss(100, { direction });
      await lasting();
      await host.loss(0);
    },
  })),
  {
    name: "etcd is paused",
    run: async (host) => {
      await signalEtcd(host, "STOP");
      await lasting();
      await signalEtcd(host, "CONT");
    },
  },
  {
    name: "the disk is full",
    run: async (host, other) => {
      await host.stopDaemon();
      await host.execOk(["sh", "-ec", SMALL_DISK]);
      await host.startDaemon();
      await until(async () => (await problemOf(host)) === "", { what: "the manager to work" });
      await fillDisk(host, other);
      await host.stopDaemon();
      await host.execOk(["sh", "-ec", OWN_DISK]);
      await host.startDaemon();
    },
  },
  {
    name: "the host loses power",
    run: async (host) => {
      await host.crash();
      await lasting();
      await host.restart();
    },
  },
];

/** Fills a manager's small disk. The manager warns and does not lead. It recovers when it has room again. */
export async function fillDisk(host: Host, other: Host): Promise<void> {
  await host.exec(["sh", "-c", `head -c 1G /dev/zero > ${STORE}/filling`]);
  const isWarning = async () => /this manager has \d+ MB left/.test(await problemOf(host));
  await until(isWarning, { what: "a warning about the disk" });
  const listed = ["node", "ls", "--format", "{{.Hostname}} {{.ManagerStatus}}"];
  const isLeading = async () =>
    (await other.dockerOk(listed)).split("\n").includes(`${host.name} Leader`);
  await until(async () => !(await isLeading()), { what: "another manager to lead" });
  await lasting();
  await host.execOk(["rm", `${STORE}/filling`]);
  await until(async () => (await problemOf(host)) === "", { what: "the warning to end" });
}

/** The reason why the cluster cannot be changed at this manager, or may soon not be changeable. */
async function problemOf(host: Host): Promise<string> {
  return (await host.dockerOk(["info", "--format", "{{.Swarm.Error}}"])).trim();
}

function lasting(): Promise<void> {
  return pause(LASTS_MS);
}

/** A host that is no manager at the moment has no etcd. */
async function signalEtcd(host: Host, signal: "KILL" | "STOP" | "CONT"): Promise<void> {
  await host.exec(["sh", "-c", `kill -${signal} $(pidof etcd)`]);
}

async function restarted(host: Host): Promise<void> {
  if (!host.daemonRunning) await host.startDaemon();
}
