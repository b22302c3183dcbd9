/** A host with Weft installed: the real daemon on a simulated Engine, keeper and kernel. */

import { AssertionFault } from "../../../src/base/assert.ts";
import { within } from "../../../src/base/clock.ts";
import { makePrivateDirectory } from "../../../src/base/disk/files.ts";
import { messageOf } from "../../../src/base/errors.ts";
import { API_SOCKET } from "../../../src/base/net/engine-socket.ts";
import { VERSION } from "../../../src/base/version.ts";
import { ApiServer } from "../../../src/daemon/api/server/server.ts";
import type { SavedState } from "../../../src/daemon/life/saved-state.ts";
import { WeftNode } from "../../../src/daemon/node.ts";
import { prepareStop, STOP_MS_MAX, stopNode } from "../../../src/daemon/stop-steps.ts";
import { fakeHostParts } from "../../../src/daemon/testing/fake-host.ts";
import { WITHOUT_API } from "../../../src/daemon/testing/lone-parts.ts";
import { FakeKeeper } from "../../../src/node/agent/testing/fakes.ts";
import type { Datapath } from "../../../src/node/datapath/datapath.ts";
import { EncryptedTunnels } from "../../../src/node/datapath/encryption/encrypted-tunnels.ts";
import type { KeyKernel } from "../../../src/node/datapath/encryption/key-kernel.ts";
import { LIFETIME_S } from "../../../src/node/keeper/address-on-link.ts";
import { ProbeListener } from "../../../src/node/keeper/probe-listener.ts";
import type { HttpProxy } from "../../../src/node/proxy/proxy.ts";
import { FakeProxy } from "../../../src/node/proxy/testing/fake-proxy.ts";
import { ENGINE_SOCKET, SimEngine } from "./edges/engine.ts";
import { Kernel } from "./edges/kernel.ts";
import { SimLAN } from "./edges/lan.ts";
import { RemoteClient, remote } from "./edges/remote.ts";
import { plugins, STORAGE_PLUGINS, serveStorage } from "./edges/storage.ts";
import { tunnelProbe } from "./edges/tunnel.ts";
import { installEtcd } from "./etcd/program.ts";
import * as net from "./platform/net.ts";
import type { Host } from "./world/host.ts";
import type { SimProcess } from "./world/process.ts";

export const DATA_DIR = "/var/lib/weft";
const STATE_FILE = `${DATA_DIR}/node.json`;
/** systemd starts a daemon again after this time, if its start has failed. */
const RESTART_MS = 1_000;

export class SimNode {
  readonly host: Host;
  readonly keeper = new FakeKeeper();
  /** It outlives daemons, as HAProxy does. */
  readonly proxy = new FakeProxy();
  readonly engine: SimEngine;
  readonly kernel = new Kernel();
  /** The keys outlive daemons, and are lost with the power. */
  readonly wireGuard: KeyKernel;
  readonly lan: SimLAN;
  /** The process of Engine, keeper and CSI plugin. It outlives daemons. */
  services: SimProcess;
  /** Undefined while no daemon runs. */
  daemon: SimProcess | undefined;
  /** The running daemon's backend, for checks. They only read it. */
  weft: WeftNode | undefined;
  #stop: ((isHostStopping: boolean) => Promise<void>) | undefined;

  constructor(host: Host) {
    this.host = host;
    this.wireGuard = host.world.network.wireGuard.kernel(host.address);
    this.lan = new SimLAN(host, this.keeper);
    installEtcd(host);
    this.engine = new SimEngine(host, this.keeper);
    this.engine.plugins = STORAGE_PLUGINS;
    this.services = this.#boot();
  }

  get name(): string {
    return this.host.name;
  }

  /** Empty outside of a cluster. */
  get nodeID(): string {
    const files = this.host.disk.filesAt(STATE_FILE);
    if (!files.exists(STATE_FILE)) return "";
    return (JSON.parse(String(files.readFile(STATE_FILE))) as SavedState).nodeID;
  }

  /** Does nothing while the host is off, or has a daemon. */
  startDaemon(): void {
    if (!this.host.isUp || this.daemon !== undefined) return;
    const daemon = this.host.spawn("weft", (process) => this.#main(process));
    this.daemon = daemon;
    daemon.onExit(() => {
      this.daemon = undefined;
      this.weft = undefined;
      this.#stop = undefined;
    });
  }

  /** SIGTERM. Resolves when the daemon has ended, with the problem if it did not end in order. */
  async stopDaemon({ isHostStopping = false } = {}): Promise<string | undefined> {
    const { daemon } = this;
    const stop = this.#stop ?? (async () => {});
    const problem = await daemon
      ?.call(() => within(daemon.clock, STOP_MS_MAX, stop(isHostStopping)))
      .then(
        (isInTime) => (isInTime ? undefined : `it takes more than ${STOP_MS_MAX} ms`),
        messageOf,
      );
    if (problem !== undefined) daemon?.note(`the stop fails: ${problem}`);
    daemon?.kill();
    return problem;
  }

  /** Stops all programs while the kernel lives. Returns the function that lets them continue. */
  hang(): () => void {
    const { host, keeper, services } = this;
    const processes = [...host.processes];
    for (const process of processes) process.pause();
    // The kernel removes the floating addresses that the keeper does not renew.
    const expiry = host.world.at(LIFETIME_S * 1_000, () => {
      if (services.isAlive) keeper.held = [];
    });
    return () => {
      expiry.cancel();
      for (const process of processes) process.resume();
    };
  }

  powerOff(): void {
    this.host.powerOff();
  }

  /** `engineMs`: the time until the Engine answers. */
  powerOn(engineMs = 0): void {
    if (this.host.isUp) return;
    this.host.powerOn();
    this.services = this.#boot(engineMs);
  }

  #boot(engineMs = 0): SimProcess {
    const proc = this.host.disk.filesAt("/proc");
    proc.mkdir("/proc/net", { recursive: true });
    for (const table of ["tcp", "dev"]) proc.writeFile(`/proc/net/${table}`, "heading\n");
    const probes = new ProbeListener();
    this.keeper.onProbeAddress = (address) => probes.listenAt(address);
    const services = this.host.spawn("engine", async () => {
      this.engine.setAvailable(engineMs === 0);
      if (engineMs > 0) services.post(engineMs, () => this.engine.setAvailable(true));
      this.engine.listen();
      await serveStorage(this.host);
    });
    services.onExit(() => {
      this.engine.losePower();
      this.kernel.view = undefined;
      void this.wireGuard.reset();
      this.proxy.view = undefined;
      this.keeper.held = [];
    });
    this.startDaemon();
    return services;
  }

  #proxyOfDaemon(daemon: SimProcess): HttpProxy {
    const running = this.proxy;
    const proxy = remote(this.proxy, () => this.services);
    return {
      apply: (view) => proxy.apply(view),
      remove: () => proxy.remove(),
      get problems() {
        return running.problems;
      },
      onProblems: (listener) => running.onProblems(() => daemon.post(0, listener)),
      counts: async () => new Map(),
      failingRoutes: async () => [],
      checkProcess: async () => {},
      stop: async () => {},
    };
  }

  /** The part of daemon/daemon.ts that does not concern the real host: locks, signals, systemd and the Engine's socket. */
  async #main(process: SimProcess): Promise<void> {
    const { clock, random, log } = process;
    const engineClient = new RemoteClient();
    this.kernel.encryption = new EncryptedTunnels({ kernel: this.wireGuard, clock, log });
    const weft = new WeftNode(
      {
        ...fakeHostParts(),
        clock,
        random,
        log,
        plugins,
        engine: remote(this.engine, () => this.services, engineClient),
        keeper: remote(this.keeper, () => this.services),
        datapath: this.kernel as unknown as Datapath,
        lan: this.lan,
        tunnelProbe,
        openProxy: () => this.#proxyOfDaemon(process),
      },
      {
        ...WITHOUT_API,
        dataDir: DATA_DIR,
        onApiConnection: (connection, from) => api.adopt(connection, from),
      },
    );
    const api = new ApiServer({
      backend: weft,
      clock,
      log,
      version: VERSION,
      hosts: [],
      dockerHost: `unix://${ENGINE_SOCKET}`,
    });
    try {
      makePrivateDirectory(DATA_DIR);
      await weft.life.start();
    } catch (error) {
      if (error instanceof AssertionFault || error instanceof TypeError) throw error;
      process.note(`the daemon cannot start: ${messageOf(error)}`);
      process.world.at(RESTART_MS, () => this.startDaemon());
      return process.kill();
    }
    await api.start();
    const listener = net.createServer((socket) => api.adopt(socket, "manager")).listen(API_SOCKET);
    if (!process.isAlive) return;
    this.weft = weft;
    this.#stop = async (isHostStopping) => {
      await prepareStop(weft.life, clock, async () => isHostStopping);
      listener.close();
      await api.stop();
      await stopNode(weft.life, clock, engineClient);
    };
  }
}
