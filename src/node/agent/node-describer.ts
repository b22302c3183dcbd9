/** This node's description: the Engine's own and the host's addresses. Both are read again at intervals. */

import type { Clock, Timer } from "../../base/clock.ts";
import { defined, present } from "../../base/data/defined.ts";
import type { Startable } from "../../base/lifecycle.ts";
import type { Logger } from "../../base/logger.ts";
import { MTU_ETHERNET } from "../../shared/cluster/networks/network-constants.ts";
import { NODE_FEATURES } from "../../shared/cluster/nodes/node-features.ts";
import type { NodeDescription } from "../../shared/cluster/objects.ts";
import type { Engine, EngineDescription } from "../engine/engine.ts";
import { type Interfaces, ownInterfaces } from "../keeper/own-interfaces.ts";
import type { CopyRecorder } from "./copy-recorder.ts";
import type { FactsOf } from "./facts.ts";
import { LocalVolumeList } from "./local-volume-list.ts";
import type { MeshDatapath } from "./mesh/applier.ts";

/** The managers get a new address of the host within this time. The kernel lists all links and addresses for each check. */
const ADDRESS_POLL_MS = 5_000;
/** Without an event about a link, the interfaces are read only after so many intervals. */
const UNREAD_MAX = 12;
/** The Engine starts two programs for its answer. */
const ENGINE_POLL_MS = 300_000;
/** Plugins may be installed at any time, and tasks wait for them. */
const PLUGINS_POLL_MS = 15_000;
/**
 * An Engine that lists its containers but does not describe itself is asked again after this time. Without a
 * description there is no session.
 */
const ENGINE_RETRY_MS = 5_000;
/** Weft's own links: the tunnel and the host's ends of tasks' veth pairs. */
const OWN_LINK = /^(weft|wv)/;

export interface NodeDescriberComponents {
  readonly facts: FactsOf<"NodeDescriber">;
  readonly hostname: string;
  readonly engine: Engine;
  readonly copies: Pick<CopyRecorder, "localVolumes">;
  readonly clock: Clock;
  readonly log: Logger;
  readonly interfaces?: (() => Interfaces) | undefined;
  /** Reports when the interfaces may have changed. */
  readonly datapath?: Pick<MeshDatapath, "linkEvents">;
  /** Addresses at which this node answers ports of services without such a label; all when absent. */
  readonly publishDefault?: readonly string[];
}

export class NodeDescriber implements Startable {
  readonly #components: NodeDescriberComponents;
  readonly #interfaces: () => Interfaces;
  readonly #localVolumes: LocalVolumeList;
  /** The Engine has described itself, or is known to be away. */
  #isKnown = false;
  /** Part of the description while the Engine is away. */
  #runtimeProblem: string | undefined;
  #timer: Timer | undefined;
  /** The datapath's count of events when the interfaces were read last, and the intervals since then. */
  #linkEvents: number | undefined;
  #unread = 0;
  #engineTimer: Timer | undefined;
  #pluginsTimer: Timer | undefined;
  #stopped = false;

  constructor(components: NodeDescriberComponents) {
    this.#components = components;
    this.#interfaces = components.interfaces ?? ownInterfaces;
    this.#localVolumes = new LocalVolumeList(components, () => this.#check());
    components.facts.watch(
      ["volumeEvents", "directoryEvents"],
      () => void this.#localVolumes.refresh(),
    );
    components.facts.watch(["engineContact"], () => void this.#onEngineContact());
    // Other nodes wait for a new key or a volume, and tasks for a plugin or a device.
    components.facts.watch(
      [
        "encryption",
        "csi",
        "volumes",
        "copyRecords",
        "devices",
        "uplinkMTU",
        "surviving",
        "isEngineStopping",
        "proxyProblems",
        "failingRoutes",
        "hiddenRoutes",
        "hostProblems",
        "floating",
        "isShuttingDown",
      ],
      () => this.#check(),
    );
  }

  /** From the last daemon. It describes a node whose Engine does not start with the host. */
  remember(description: EngineDescription | undefined): void {
    this.#components.facts.set("engineDescription", description);
  }

  start(): void {
    this.#poll();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    this.#localVolumes.stop();
    this.#timer?.cancel();
    this.#engineTimer?.cancel();
    this.#pluginsTimer?.cancel();
  }

  /** Asks the Engine: it answers for the first time, or again and may be another version. */
  async refresh(): Promise<void> {
    const { facts, engine } = this.#components;
    try {
      const [engineDescription] = await Promise.all([
        engine.describe(),
        this.#localVolumes.refresh(),
      ]);
      facts.set("engineDescription", engineDescription);
    } catch (error) {
      this.#armEngineTimer(ENGINE_RETRY_MS);
      throw error;
    }
    this.#isKnown = true;
    this.#runtimeProblem = undefined;
    this.#compare();
    this.#armEngineTimer(ENGINE_POLL_MS);
    this.#armPluginsTimer();
  }

  #armPluginsTimer(): void {
    if (this.#stopped) return;
    const { clock, log, engine } = this.#components;
    this.#pluginsTimer?.cancel();
    this.#pluginsTimer = clock.timer("engine plugins", PLUGINS_POLL_MS, () => {
      engine
        .hasOtherPlugins()
        .then((isOther) => (isOther ? this.refresh() : this.#armPluginsTimer()))
        .catch((error: unknown) => {
          log.debug("the container runtime does not list its plugins", { error });
          this.#armPluginsTimer();
        });
    });
  }

  #armEngineTimer(delayMs: number): void {
    if (this.#stopped) return;
    const { clock, log } = this.#components;
    this.#engineTimer?.cancel();
    this.#engineTimer = clock.timer("engine description", delayMs, () => {
      this.refresh().catch((error: unknown) => {
        log.debug("the container runtime does not describe itself", { error });
      });
    });
  }

  async #onEngineContact(): Promise<void> {
    const { facts, log } = this.#components;
    const { state, problem } = facts.now.engineContact;
    if (state === "answers") {
      await this.refresh().catch((error: unknown) => {
        log.warn("the container runtime does not describe itself", { error });
      });
    } else if (problem !== undefined) {
      this.#runtimeProblem = problem;
      this.#isKnown = true;
      this.#compare();
    }
  }

  #poll(): void {
    if (this.#stopped) return;
    const { clock, datapath } = this.#components;
    const events = datapath?.linkEvents;
    this.#unread += 1;
    if (events === undefined || events !== this.#linkEvents || this.#unread >= UNREAD_MAX) {
      this.#linkEvents = events;
      this.#unread = 0;
      this.#check();
    }
    this.#timer = clock.timer("node-addresses", ADDRESS_POLL_MS, () => this.#poll());
  }

  #check(): void {
    try {
      this.#compare();
    } catch (error) {
      this.#unread = UNREAD_MAX;
      // Reading them needs a file descriptor, and the process may have none left.
      this.#components.log.warn("the host's addresses cannot be read", { error });
    }
  }

  #compare(): void {
    const { facts, hostname, publishDefault = [] } = this.#components;
    const { engineDescription, description, kernelProblems, encryption, csi, volumes, uplinkMTU } =
      facts.now;
    if (engineDescription === undefined || encryption === undefined || !this.#isKnown) return;
    const { devices, failingRoutes, floating, hiddenRoutes, hostProblems, proxyProblems } =
      facts.now;
    const found = this.#interfaces();
    const { keepsContainers: _keeps, ...ofEngine } = engineDescription;
    const runtimeProblem = this.#runtimeProblem;
    const survivingTasks = runtimeProblem === undefined ? undefined : facts.now.surviving;
    const next: NodeDescription = {
      ...ofEngine,
      hostname,
      addresses: hostAddresses(found),
      interfaces: hostInterfaces(found),
      ...present({ publishDefault }),
      ...(uplinkMTU === MTU_ETHERNET ? {} : { uplinkMTU }),
      features: NODE_FEATURES,
      encryption,
      csi,
      ...present({ volumes }),
      ...(Object.keys(devices).length === 0 ? {} : { devices }),
      ...present({ floating, isShuttingDown: facts.now.isShuttingDown }),
      ...present({ isEngineStopping: facts.now.isEngineStopping }),
      ...defined({ runtimeProblem, survivingTasks }),
      ...this.#localVolumes.reportWith(facts.now.copyRecords),
      ...present({ failingRoutes, hiddenRoutes, hostProblems, kernelProblems, proxyProblems }),
    };
    if (JSON.stringify(next) !== JSON.stringify(description)) facts.set("description", next);
  }
}

/** Every address that the host may use as a client, Docker's bridges included. Sorted, so that order is no change. */
export function hostAddresses(interfaces: Interfaces): readonly string[] {
  return hostInterfaces(interfaces)
    .flatMap(({ addresses }) => addresses)
    .sort();
}

/** Interfaces with such addresses, by name. */
function hostInterfaces(interfaces: Interfaces): NonNullable<NodeDescription["interfaces"]> {
  return Object.entries(interfaces)
    .filter(([name]) => !OWN_LINK.test(name))
    .map(([name, infos = []]) => ({
      name,
      addresses: infos
        .filter(({ address, isLoopback }) => !isLoopback && !address.startsWith("fe80:"))
        .map(({ address }) => address)
        .sort(),
    }))
    .filter(({ addresses }) => addresses.length > 0)
    .sort((a, b) => (a.name < b.name ? -1 : 1));
}
