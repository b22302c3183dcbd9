/** The daemon's process. It creates and starts all components according to the options, and stops them at a signal. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { systemClock } from "../base/clock.ts";
import { defined } from "../base/data/defined.ts";
import { makePrivateDirectory } from "../base/disk/files.ts";
import { DAEMON_LOCK, lockFile, lockNetworkNamespace } from "../base/disk/lock.ts";
import type { Logger, LogLevel } from "../base/logger.ts";
import { Meters } from "../base/metrics/meters.ts";
import { metricsPage } from "../base/metrics/metrics.ts";
import { API_SOCKET, DISCOVERY_SOCKET } from "../base/net/engine-socket.ts";
import { systemRandom } from "../base/random.ts";
import { VERSION } from "../base/version.ts";
import { libnftables } from "../kernel/nft/libnftables.ts";
import { nftIn } from "../kernel/nft/open-nft.ts";
import { runTool } from "../kernel/system/run.ts";
import { readSysctl, writeSysctl } from "../kernel/system/sysctl.ts";
import { hostProbes } from "../node/agent/host/host-probes.ts";
import { hostKeeper, KeeperWatchdog } from "../node/agent/keeper-watchdog.ts";
import type { ZoneInit } from "../node/agent/mesh/answered-names.ts";
import { DirectoryVolume } from "../node/agent/project-files/directory-volume.ts";
import { taskProbes } from "../node/agent/tasks/findings/task-probes.ts";
import { openDatapath, SYSCTL_IP_FORWARD } from "../node/datapath/index.ts";
import { DockerEngine } from "../node/engine/docker/docker-engine.ts";
import { DockerPlugins } from "../node/engine/docker/docker-plugins.ts";
import { EngineClient } from "../node/engine/docker/engine-client.ts";
import { HostHandover } from "../node/floating/flows/host-handover.ts";
import { userProgram } from "../node/floating/user-program.ts";
import { keeperVersion } from "../node/keeper/keeper-version.ts";
import { ensureKeeper } from "../node/keeper/launch.ts";
import { ManagedHAProxy } from "../node/proxy/managed-haproxy.ts";
import { FilesServer } from "../node/snapshots/files-server.ts";
import type { GenericResource } from "../shared/cluster/objects.ts";
import { systemdSocket } from "./api/server/listeners.ts";
import { ApiServer, type TlsFiles } from "./api/server/server.ts";
import { type MetricsAddress, MetricsServer } from "./api/weft/reports/metrics.ts";
import { DockerSocket, DockerSocketGuard } from "./host/docker-socket.ts";
import { checkEngine, refuseSwarmEngine } from "./host/engine-swarm-mode.ts";
import { engineUnitCheck } from "./host/engine-unit.ts";
import { HostForwarding } from "./host/host-forwarding.ts";
import { isHostStopping, tellSystemd } from "./host/systemd.ts";
import { WeftNode } from "./node.ts";
import { prepareStop, STOP_MS_MAX, stopNode } from "./stop-steps.ts";

export interface DaemonOptions {
  readonly hosts: readonly string[];
  readonly dataDir: string;
  /** The path of the Docker Engine's socket. */
  readonly engineSocket: string;
  readonly logLevel: LogLevel;
  readonly tls?: TlsFiles;
  readonly zone: ZoneInit;
  /**
   * Networks and interfaces of this host at which ports are answered, for services that name none themselves. All
   * addresses when empty.
   */
  readonly publishDefault: readonly string[];
  /** Resources such as GPUs that services can reserve, in addition to those of the Engine's configuration. */
  readonly genericResources: readonly GenericResource[];
  /** Whether the node refuses tasks with the labels `weft.container.*`. */
  readonly forbidsContainerOptions: boolean;
  /** The path of the program that runs when this node takes a floating address. */
  readonly floatingProgram?: string | undefined;
  /** Whether established connections are forwarded past the host's rules, where the kernel can. */
  readonly isOffloading: boolean;
  /** A second address of the metrics page, beside the API's socket. */
  readonly metricsAddr?: MetricsAddress;
  /** The path of an etcd program that replaces Weft's own, for clusters with several managers. */
  readonly etcd?: string | undefined;
  /** The time without the leader's heartbeat after which several managers elect another one. */
  readonly electionMs?: number | undefined;
  /** The command that runs `weft`, for the keeper. */
  readonly executable: readonly string[];
  readonly log: Logger;
}

/**
 * Runs until SIGTERM or SIGINT. Tasks, kernel state and keeper continue after that. If the start fails, all started
 * components are stopped again.
 */
export async function runDaemon(options: DaemonOptions): Promise<void> {
  const { dataDir, engineSocket: socketPath, log } = options;
  const stopped = stopSignal();
  void stopped.then(() =>
    systemClock.timer("stop", STOP_MS_MAX, () => {
      log.error("the daemon does not come to its end, and is ended", {
        waitsFor: process.getActiveResourcesInfo().join(" "),
      });
      process.exit(1);
    }),
  );
  using locks = new DisposableStack();
  makePrivateDirectory(dataDir);
  const dataLock = lockFile(
    join(dataDir, "daemon.lock"),
    `another weft daemon uses the data directory ${dataDir}; give this one its own with --data-dir`,
  );
  locks.defer(() => dataLock.release());
  const namespaceLock = await lockNetworkNamespace(
    DAEMON_LOCK,
    "another weft daemon runs in this network namespace; one host runs one daemon",
  );
  locks.defer(() => namespaceLock.release());
  // Fails before a keeper is started, which needs the library too.
  libnftables();
  const isEngineStopped = engineUnitCheck({ socketPath, run: runTool });
  const engineClient = new EngineClient({ socketPath, isEngineStopped });
  const isMember = existsSync(join(dataDir, "node.json"));
  await refuseSwarmEngine(engineClient, log, isMember);
  const { executable, logLevel, floatingProgram } = options;
  const keeperOptions = { dataDir, version: keeperVersion(), executable, log, logLevel };
  await using started = new AsyncDisposableStack();
  // It starts first, because the keeper may hang already.
  const watchdog = new KeeperWatchdog({ clock: systemClock, log, keeper: hostKeeper });
  watchdog.start();
  started.defer(() => watchdog.stop());
  const keeper = await ensureKeeper({ ...keeperOptions, engineSocket: socketPath });
  const forwarding = new HostForwarding({
    engine: engineClient,
    clock: systemClock,
    log,
    run: runTool,
    isForwarding: () => readSysctl(SYSCTL_IP_FORWARD) === "1",
    startForwarding: () => writeSysctl(SYSCTL_IP_FORWARD, "1"),
  });
  const meters = new Meters();
  const kernel = await openDatapath(
    { log, clock: systemClock, meters },
    {
      mayForward: () => forwarding.mayForward,
      isForwardingLeft: () => forwarding.isLeft,
      isOffloading: options.isOffloading,
    },
  );
  started.defer(() => kernel.close());
  const stopping = new AbortController();
  const watching = forwarding.watch(kernel.datapath, stopping.signal);
  started.defer(async () => {
    stopping.abort();
    await watching;
  });
  const engine = new DockerEngine(
    { clock: systemClock },
    {
      socketPath,
      isEngineStopped,
      clusterSocket: clusterSocketOf(options.hosts),
      hostsDir: join(dataDir, "agent", "hosts"),
      genericResources: options.genericResources,
      forbidsContainerOptions: options.forbidsContainerOptions,
    },
  );
  const files = new FilesServer({
    engine: engineClient,
    socketPath,
    dataDir,
    clock: systemClock,
    onRestored: (path) => new DirectoryVolume(path).noteRestore(),
  });
  const node = new WeftNode(
    {
      engine,
      imageStore: engine.imageStore,
      keeper,
      ensureKeeper: async () => void (await ensureKeeper(keeperOptions)),
      datapath: kernel.datapath,
      floatingProgram: floatingProgram === undefined ? undefined : userProgram(floatingProgram),
      openFlows: (peers) =>
        new HostHandover(
          { nft: nftIn(undefined), clock: systemClock, log: log.child("floating") },
          peers,
        ),
      probes: {
        ...hostProbes,
        ...taskProbes,
        forwarding() {
          const found = kernel.datapath.forwarding;
          return forwarding.isLeft ? { ...found, engineRules: "none" } : found;
        },
      },
      openProxy: () =>
        new ManagedHAProxy({
          clock: systemClock,
          log: log.child("proxy"),
          securedHostsFile: join(dataDir, "agent", "secured-hosts"),
        }),
      checkHost: () => checkEngine(engineClient, socketPath),
      plugins: new DockerPlugins({ engine: engineClient, clock: systemClock }),
      clock: systemClock,
      random: systemRandom,
      log,
      meters,
    },
    {
      dataDir,
      zone: options.zone,
      publishDefault: options.publishDefault,
      etcd: options.etcd,
      electionMs: options.electionMs,
      onApiConnection: (connection, from) => api.adopt(connection, from),
      serveTask: (connection, containerID) => api.serveTask(connection, containerID),
      serveFiles: (connection) => files.serve(connection),
    },
  );
  const api = new ApiServer({
    hosts: options.hosts,
    discoverySocket: DISCOVERY_SOCKET,
    dockerHost: `unix://${options.engineSocket}`,
    isEngineStopped,
    backend: node,
    clock: systemClock,
    log,
    version: VERSION,
    ...defined({ tls: options.tls }),
  });
  started.defer(() => engine.close());
  started.defer(() => stopNode(node.life, systemClock, engine));
  await node.life.start();
  // The auditor does nothing while this node is in no cluster.
  kernel.auditor.start();
  await api.start();
  started.defer(() => api.stop());
  const dockerSocket = new DockerSocket({ path: socketPath });
  const guard = new DockerSocketGuard({ socket: dockerSocket, clock: systemClock, log });
  // The guard can replace the Engine's socket by a link to this API socket.
  if (options.hosts.includes(`unix://${API_SOCKET}`)) guard.start();
  started.defer(() => {
    guard.stop();
    // With systemd the API's socket outlives the daemon, and clients wait for the next one.
    if (systemdSocket(API_SOCKET) === undefined) dockerSocket.release();
  });
  if (options.metricsAddr !== undefined) {
    const page = async () => metricsPage(await node.metrics());
    const metrics = new MetricsServer({ ...options.metricsAddr, page, log });
    await metrics.start();
    started.defer(() => metrics.stop());
  }
  log.info("the daemon is up", { version: VERSION, pid: process.pid });
  await tellSystemd(log);
  log.info("the daemon stops", { signal: await stopped });
  await prepareStop(node.life, systemClock, isHostStopping);
}

/** The path of the API's first unix socket; undefined when it has none. */
function clusterSocketOf(hosts: readonly string[]): string | undefined {
  return hosts.find((host) => host.startsWith("unix://"))?.slice("unix://".length);
}

function stopSignal(): Promise<string> {
  return new Promise((resolve) => {
    for (const name of ["SIGTERM", "SIGINT"] as const) process.once(name, () => resolve(name));
  });
}
