/**
 * The keeper does what must continue while the daemon is stopped: it answers the Engine's plugin calls, reserves the
 * published ports, holds floating addresses, answers DNS queries, and records the signals that tasks get. Its own state on
 * disk is enough to start.
 */
import { mkdir, readlink, unlink } from "node:fs/promises";
import type { Server } from "node:http";
import { createServer } from "node:net";
import { basename, dirname, join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import type { Clock } from "../../base/clock.ts";
import { ConflictError } from "../../base/errors.ts";
import type { Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { isBoundByPeer } from "../../base/net/abstract-name.ts";
import { systemRandom } from "../../base/random.ts";
import { AddressHolder } from "./address-holder.ts";
import { ControlServer } from "./control-server.ts";
import { ContainerNames } from "./dns/container-names.ts";
import { NameStore } from "./dns/name-store.ts";
import { ZoneServers } from "./dns/zone-servers.ts";
import { Predecessor, Successor } from "./keeper-handover.ts";
import type { KeeperState } from "./keeper-state.ts";
import { cleanLinks } from "./links.ts";
import { AppliedEndpoints } from "./plugin/applied-endpoints.ts";
import { LastBytes, readTCPTables } from "./plugin/last-bytes.ts";
import { Plugin } from "./plugin/plugin.ts";
import { createPluginServer } from "./plugin/plugin-server.ts";
import type { PluginRequest } from "./plugin/requests.ts";
import { closeGate, openGate } from "./port-gate.ts";
import { readHostAddresses } from "./ports/host-addresses.ts";
import { OpenFiles } from "./ports/open-files.ts";
import { PortReserver } from "./ports/port-reserver.ts";
import { systemBinder } from "./ports/system-binder.ts";
import { ProxiedConnections } from "./ports/tcp-port.ts";
import { ProbeListener } from "./probe-listener.ts";
import {
  HELD_FILE,
  KEEPER_SOCKET,
  type KeeperEndpoint,
  type KeeperStatus,
  PLUGIN_SOCKET,
  type PortRequest,
  type PortResult,
} from "./protocol.ts";
import { SignalLog } from "./signal-log.ts";
import { StateFile } from "./state-file.ts";
import { StateKeeper } from "./state-keeper.ts";
import { answers, closeServer, listenUnix } from "./unix-listener.ts";

export interface KeeperInit {
  readonly dataDir: string;
  readonly version: string;
  readonly keeperSocket?: string;
  readonly pluginSocket?: string;
}

export interface KeeperComponents {
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * An abstract socket is unique in its network namespace and disappears with its process, so this lock cannot
 * become stale.
 */
const LOCK_NAME = "weft-keeper";

/** After a handover the old keeper serves its proxied connections for this time, then resets them. */
const LINGER_MS = 600_000;

export class Keeper implements Startable {
  /** Resolves when a signal or a call asks the keeper to stop. */
  readonly stopRequested: Promise<void>;
  readonly #init: Required<KeeperInit>;
  readonly #log: Logger;
  readonly #states: StateKeeper;
  readonly #files = new OpenFiles();
  readonly #proxied = new ProxiedConnections(this.#files);
  readonly #ports: PortReserver;
  readonly #names: NameStore;
  readonly #zones: ZoneServers;
  readonly #containerNames: ContainerNames;
  readonly #addresses: AddressHolder;
  readonly #signals: SignalLog;
  readonly #probes = new ProbeListener();
  readonly #control: ControlServer;
  readonly #plugin: Server;
  readonly #lock = createServer((socket) => socket.destroy());
  readonly #clock: Clock;
  readonly #requestStop: () => void;
  #networkNamespace = "";
  #handover: "none" | "running" | "done" = "none";

  constructor({ clock, log }: KeeperComponents, init: KeeperInit) {
    this.#init = { keeperSocket: KEEPER_SOCKET, pluginSocket: PLUGIN_SOCKET, ...init };
    this.#log = log;
    this.#clock = clock;
    this.#states = new StateKeeper({
      file: new StateFile(join(init.dataDir, "keeper", "state.json"), log),
      clock,
      log,
      onChange: (before, after) => this.#onState(before, after),
    });
    const onChange = (ports: readonly PortResult[]) => {
      this.#control.publish({ kind: "ports", ports });
      // After a handover the state belongs to the new keeper.
      this.#remember(ports).catch((error: unknown) =>
        log.debug("cannot save the reserved ports", { error }),
      );
    };
    const [files, readAddresses] = [this.#files, readHostAddresses];
    const binder = systemBinder({ clock, files, proxied: this.#proxied });
    this.#ports = new PortReserver({ clock, log, binder, files, readAddresses, onChange });
    this.#names = new NameStore({ clock, log }, join(init.dataDir, "keeper", "names"));
    const naming = { names: this.#names, random: systemRandom, log };
    this.#zones = new ZoneServers(naming);
    this.#containerNames = new ContainerNames({ ...naming, clock });
    const heldFile = join(dirname(this.#init.keeperSocket), basename(HELD_FILE));
    this.#addresses = new AddressHolder({ clock, log, path: heldFile });
    const signalsFile = join(init.dataDir, "keeper", "signals.json");
    this.#signals = new SignalLog({ clock, log, path: signalsFile });
    const lastBytes = new LastBytes({ clock, readTables: readTCPTables });
    const applied = new AppliedEndpoints({ clock, log });
    const { promise, resolve } = Promise.withResolvers<void>();
    this.stopRequested = promise;
    this.#control = new ControlServer({
      log,
      status: () => this.#status(),
      reservePorts: (ports) => this.#reservePorts(ports),
      changeNames: async (change) => {
        this.#names.change(change);
        this.#zones.refresh();
        await this.#zones.idle();
      },
      keepNames: async (sets) => {
        this.#names.keep(sets);
        this.#zones.refresh();
        await this.#zones.idle();
      },
      restore: (records) => plugin.restore(records),
      expectStop: (sandboxKey) => {
        // Other sandboxes never leave, and would be remembered for ever.
        const endpoints = [...this.#states.current.endpoints.values()];
        if (endpoints.some((one) => one.sandboxKey === sandboxKey))
          lastBytes.expectStop(sandboxKey);
      },
      applied,
      probes: this.#probes,
      signals: this.#signals,
      addresses: this.#addresses,
      handOver: (command) => this.#handOver(command),
      stop: resolve,
    });
    this.#requestStop = resolve;
    const plugin = new Plugin({
      states: this.#states,
      onEndpoints: (state) => this.#containerNames.follow(state),
      afterJoin: (endpointID) => applied.untilApplied(endpointID),
      beforeLeave: (sandboxKey) => lastBytes.untilDelivered(sandboxKey),
    });
    const answer = (request: PluginRequest) => plugin.answer(request);
    this.#plugin = createPluginServer({ log, socketPath: this.#init.pluginSocket, answer });
  }

  /**
   * Binds the ports first, before other processes can take them. The daemon's socket comes last, because it
   * reports everything else.
   */
  async start(): Promise<void> {
    const { dataDir, pluginSocket, keeperSocket } = this.#init;
    const predecessor = Predecessor.find();
    await predecessor?.take((reserved) => this.#ports.adopt(reserved));
    await this.#takeLock();
    this.#networkNamespace = await readlink("/proc/self/ns/net");
    await mkdir(join(dataDir, "keeper"), { recursive: true, mode: 0o700 });
    await this.#states.load();
    const { ports } = this.#states.current;
    const hasPorts = predecessor === undefined && ports.length > 0;
    // Close the gate before binding the ports. Otherwise the first clients after a boot would be accepted and
    // get no answer.
    if (hasPorts) closeGate(ports, this.#log);
    const reserved = reservedOf(await this.#ports.reserve(ports));
    // Another process has one of the ports. Its clients must reach it, so the gate leaves that port out.
    if (hasPorts && reserved.length < ports.length) closeGate(reserved, this.#log);
    await this.#addresses.start();
    await this.#forgetLostEndpoints();
    this.#signals.load();
    await this.#names.load();
    this.#zones.start();
    await this.#zones.idle();
    await this.#containerNames.follow(this.#states.current);
    const place = { what: "the keeper", replace: predecessor !== undefined };
    await listenUnix(this.#plugin, { ...place, path: pluginSocket, directoryMode: 0o700 });
    await listenUnix(this.#control.server, { ...place, path: keeperSocket, directoryMode: 0o700 });
    predecessor?.up();
    this.#log.info("the keeper is up", { pid: process.pid, version: this.#init.version });
  }

  async stop(): Promise<void> {
    this.#probes.close();
    await this.#signals.stop();
    if (this.#handover === "done") return this.#stopHandedOver();
    await this.#addresses.stop({ handedOver: false });
    this.#proxied.reset();
    await this.#ports.stop();
    // The ports may belong to other processes from now on.
    openGate();
    await this.#zones.stop();
    await this.#containerNames.stop({ handedOver: false });
    await this.#names.flush();
    await this.#states.stop();
    for (const server of [this.#control.server, this.#plugin]) server.closeAllConnections();
    const { pluginSocket, keeperSocket } = this.#init;
    for (const path of [pluginSocket, keeperSocket]) await unlink(path).catch(() => {});
    await Promise.all([this.#control.server, this.#plugin, this.#lock].map(closeServer));
    this.#log.info("the keeper has stopped");
  }

  /**
   * Starts another keeper with this command and passes everything to it. This one must be stopped afterwards.
   */
  async #handOver(command: readonly string[]): Promise<void> {
    if (this.#handover !== "none") throw new ConflictError("the keeper is handing over already");
    this.#handover = "running";
    try {
      // Most files are written here, while the Engine still gets answers.
      await this.#names.flush();
      const successor = await Successor.start(command);
      await this.#states.handOver(() =>
        this.#ports.frozen(async (reserved) => {
          await successor.pass(reserved);
          await this.#names.flush();
          await closeServer(this.#lock);
          await successor.finish();
        }),
      );
      this.#handover = "done";
      this.#log.info("handed over", { to: command.join(" ") });
    } catch (error) {
      this.#handover = "none";
      this.#log.error("could not hand over", { error });
      await this.#recover();
      throw error;
    }
  }

  /**
   * Continues after a failed handover. If the new keeper already had the sockets, this one is unreachable and
   * exits, so that a fresh one can start.
   */
  async #recover(): Promise<void> {
    if (!this.#lock.listening) await this.#takeLock();
    const { pluginSocket, keeperSocket } = this.#init;
    if ((await answers(pluginSocket)) && (await answers(keeperSocket))) return;
    this.#log.error("the keeper is unreachable and exits");
    this.#requestStop();
  }

  /**
   * The sockets belong to the new keeper. Calls and connections that began here finish here, up to a time limit.
   */
  async #stopHandedOver(): Promise<void> {
    await this.#addresses.stop({ handedOver: true });
    await this.#ports.stop();
    await this.#zones.stop();
    await this.#containerNames.stop({ handedOver: true });
    const closed = [this.#control.server, this.#plugin].map(closeServer);
    this.#control.server.closeAllConnections();
    const finished = Promise.all([this.#proxied.idle(), ...closed]);
    const bound = new Promise<void>((resolve) => {
      this.#clock.timer("keeper.handover.linger", LINGER_MS, resolve);
    });
    await Promise.race([finished, bound]);
    this.#proxied.reset();
    this.#plugin.closeAllConnections();
    this.#log.info("the keeper that handed over has exited");
  }

  async #takeLock(): Promise<void> {
    await new Promise<void>((resolve, reject) => {
      this.#lock.once("error", (cause) => {
        if (!isBoundByPeer(LOCK_NAME)) return resolve();
        const text = "a keeper runs in this network namespace already; a host has one";
        reject(new ConflictError(text, { cause }));
      });
      this.#lock.listen(`\0${LOCK_NAME}`, resolve);
    });
  }

  async #forgetLostEndpoints(): Promise<void> {
    await this.#states.change(async (state) => {
      const lost = await cleanLinks(state.endpoints, this.#log);
      if (lost.length === 0) return { state, value: undefined };
      const endpoints = new Map(state.endpoints);
      for (const { endpointID } of lost) endpoints.delete(endpointID);
      return { state: { ...state, endpoints }, value: undefined };
    });
  }

  async #reservePorts(ports: readonly PortRequest[]): Promise<readonly PortResult[]> {
    const isFirst = this.#ports.results().length === 0;
    const results = await this.#ports.reserve(ports);
    await this.#remember(results);
    if (isFirst || ports.length === 0) closeGate(reservedOf(results), this.#log);
    return results;
  }

  /**
   * Saves the reserved ports before the daemon gets its answer, so that they are reserved again after a crash.
   * Ports of other processes are not saved: at the next boot such a process may start later than the keeper.
   */
  async #remember(results: readonly PortResult[]): Promise<void> {
    const ports = reservedOf(results);
    await this.#states.change(async (state) => ({
      state: isDeepStrictEqual(state.ports, ports) ? state : { ...state, ports },
      value: undefined,
    }));
  }

  #onState(before: KeeperState, after: KeeperState): void {
    if (before.endpoints === after.endpoints) return;
    this.#control.publish({ kind: "endpoints", endpoints: endpointsOf(after) });
  }

  #status(): KeeperStatus {
    return {
      version: this.#init.version,
      pid: process.pid,
      networkNamespace: this.#networkNamespace,
      dataDir: this.#init.dataDir,
      ports: this.#ports.results(),
      endpoints: endpointsOf(this.#states.current),
    };
  }
}

function reservedOf(results: readonly PortResult[]): readonly PortRequest[] {
  return results.flatMap(({ state, ...request }) => (state === "held" ? [request] : []));
}

function endpointsOf(state: KeeperState): readonly KeeperEndpoint[] {
  return [...state.endpoints.values()].map(({ gateway: _own, ...endpoint }) => endpoint);
}
