/** The local Docker Engine, which runs the tasks. It touches only containers and networks that Weft has created. */

import type { Clock } from "../../../base/clock.ts";
import type { DiskSpace } from "../../../base/disk/disk-space.ts";
import {
  ConflictError,
  ForbiddenError,
  messageOf,
  NotFoundError,
  SystemError,
  UnavailableError,
} from "../../../base/errors.ts";
import {
  type IsEngineStopped,
  isClusterSocket,
  movedSocketOf,
} from "../../../base/net/engine-socket.ts";
import { hasTaskName, TASK_LABEL } from "../../../shared/cluster/engine-labels.ts";
import type { GenericResource, LocalNetwork } from "../../../shared/cluster/objects.ts";
import { DEFAULT_STOP_GRACE_MS } from "../../../shared/cluster/services/service-defaults.ts";
import type { ContainerNames } from "../../../shared/cluster/tasks/task-names.ts";
import {
  type ContainerRow,
  decodeContainer,
  decodeContainerRows,
  decodeCreated,
  decodeInfo,
} from "../../../shared/docker/engine-objects.ts";
import {
  NO_ADDRESS,
  PLUGIN_NAME,
  type PluginRecords,
  UNKNOWN_NETWORK,
} from "../../../shared/plugins/network-plugin.ts";
import {
  type ContainerConfig,
  type ContainerNetwork,
  type ContainerState,
  type Engine,
  type EngineDescription,
  type EngineEvent,
  type EngineVolume,
  type EnsureImageInit,
  type FileOwner,
  IncompleteContainerError,
  type LogFrame,
  type LogOptions,
  type PlaceholderNetwork,
  type VolumeList,
} from "../engine.ts";
import type { ImageStore } from "../image-store.ts";
import { createBody, endpointConfigOf, inOrder } from "./container-create.ts";
import { ContainerEvents } from "./container-events.ts";
import {
  CUT_SHORT,
  containerStateOf,
  containerStateOfRow,
  LEFT_BEHIND,
  outlineOf,
} from "./container-state.ts";
import { DirectoryLooks } from "./directory-looks.ts";
import { withEarlyChecks } from "./early-checks.ts";
import { type CallInit, EngineClient } from "./engine-client.ts";
import { descriptionOf, loadedPluginsOf } from "./engine-description.ts";
import { dataDirectoriesOf, disksOf } from "./engine-disks.ts";
import { EngineImages } from "./engine-images.ts";
import { containerRootOf, type EngineSettings, settingsOf } from "./engine-settings.ts";
import { inspectVolume, localVolumesOf, volumeDiskOf } from "./engine-volumes.ts";
import { hostGatewayOf } from "./host-gateway.ts";
import { isHostsPath, needsHostGateway, needsHostsFile } from "./hosts-file.ts";
import { HostsFiles } from "./hosts-files.ts";
import { ImagePulls } from "./image-pulls.ts";
import { frameBatches } from "./log-frames.ts";
import { PlaceholderNetworks } from "./placeholder-networks.ts";
import { legacyPluginNames, PLUGIN_DIRECTORIES, type PluginDirectories } from "./plugin-address.ts";
import { readPluginRecords } from "./plugin-records.ts";
import { ProjectMounts } from "./project-mounts.ts";
import { endedUsersOf, namedVolumes } from "./volume-removal.ts";

/** The Engine's refusal to start a container whose network was pruned. */
const NETWORK_LOST = /\bnetwork \S+ not found/;
/** The time that is added to the grace period of a stop. Without its network driver the Engine waits 15 s on each call. */
const STOP_MARGIN_MS = 120_000;
/** The time for an inspection. After it, a container has the state from the Engine's list. */
const INSPECT_TIMEOUT_MS = 5_000;
/** The time for an answer on a new connection. Without one, it waits in systemd's socket for the next Engine. */
const ACCEPT_MS_MAX = 2_000;
/** Length of the ID that the Engine gives a container as its hostname. */
const HOSTNAME_CHARACTERS = 12;
/** The time within which an Engine that shuts down has ended. A later error of this kind is the task's failure. */
const ENDING_MS_MAX = 60_000;

export interface DockerEngineComponents {
  readonly clock: Clock;
}

export interface DockerEngineInit {
  /** Path of the Engine's unix socket. */
  readonly socketPath: string;
  readonly isEngineStopped?: IsEngineStopped | undefined;
  /** Path of the cluster's API, which tasks reach in place of the Engine's. */
  readonly clusterSocket?: string | undefined;
  /** Directory for the tasks' own /etc/hosts. Without it they have the Engine's. */
  readonly hostsDir?: string | undefined;
  /** Generic resources that the node offers in addition to its Engine's. */
  readonly genericResources?: readonly GenericResource[] | undefined;
  /** Refuses containers with options from the labels `weft.container.*`. */
  readonly forbidsContainerOptions?: boolean;
  /** The directories of plugins, Docker's own by default. */
  readonly pluginDirectories?: PluginDirectories;
}

export class DockerEngine implements Engine {
  readonly imageStore: ImageStore;
  readonly #clock: Clock;
  readonly #socketPath: string;
  readonly #clusterSocket: string | undefined;
  readonly #genericResources: readonly GenericResource[];
  readonly #forbidsOptions: boolean;
  readonly #pluginDirectories: PluginDirectories;
  readonly #client: EngineClient;
  readonly #networks: PlaceholderNetworks;
  readonly #images: ImagePulls;
  readonly #events: ContainerEvents;
  readonly #projectMounts: ProjectMounts;
  readonly #looks: DirectoryLooks;
  readonly #hosts: HostsFiles | undefined;
  /** Containers that this process has completed and not started yet. */
  readonly #completed = new Set<string>();
  /**
   * The running creations, by task. A second request at the same time would fail with a conflict before the Engine shows
   * the container.
   */
  readonly #creating = new Map<string, Promise<string>>();
  /** The Engine's list of managed plugins at the last description. */
  #plugins = "";
  /** The events' count of changes at that time. */
  #pluginChanges: number | undefined;
  /** The Engine's settings during one reading of its events. */
  #known: { readonly reading: number; readonly settings: Promise<EngineSettings> } | undefined;
  /** The Engine's data directories, from the last description. */
  #dataDirectories: readonly string[] = [];
  /** The names of the drivers and legacy plugins that the Engine had loaded then. */
  #loaded: readonly string[] = [];
  /** The states in the last list of containers. */
  #listed: string | undefined;
  /** When the Engine last aborted a start. */
  #cutShortAt = Number.NEGATIVE_INFINITY;

  constructor({ clock }: DockerEngineComponents, init: DockerEngineInit) {
    this.#clock = clock;
    this.#socketPath = init.socketPath;
    this.#clusterSocket = init.clusterSocket;
    this.#hosts = init.hostsDir === undefined ? undefined : new HostsFiles(init.hostsDir);
    this.#genericResources = init.genericResources ?? [];
    this.#forbidsOptions = init.forbidsContainerOptions === true;
    this.#pluginDirectories = init.pluginDirectories ?? PLUGIN_DIRECTORIES;
    this.#looks = new DirectoryLooks(clock);
    this.#client = new EngineClient(init);
    this.#networks = new PlaceholderNetworks(this.#client);
    this.#projectMounts = new ProjectMounts(this.#client);
    this.#images = new ImagePulls(this.#client, clock);
    this.imageStore = new EngineImages(this.#client, clock);
    this.#events = new ContainerEvents(this.#client, clock);
  }

  async describe(): Promise<EngineDescription> {
    const changes = this.#events.pluginChanges;
    const [info, managed] = await Promise.all([
      this.#client.call("GET", "/info"),
      this.#client.call("GET", "/plugins"),
    ]);
    this.#plugins = JSON.stringify(managed);
    this.#pluginChanges = changes;
    this.#loaded = loadedPluginsOf(info);
    this.#dataDirectories = await dataDirectoriesOf(decodeInfo(info));
    const description = descriptionOf(info, managed, this.#genericResources);
    return this.#forbidsOptions ? { ...description, forbidsContainerOptions: true } : description;
  }

  /**
   * Whether the Engine accepts new connections. A stopping Engine closes its listener before it signals its containers.
   * Version 20.10 still serves kept connections.
   */
  acceptsClients(): Promise<boolean> {
    return this.#client.ping({ ownConnection: true, timeoutMs: ACCEPT_MS_MAX }).then(
      () => true,
      () => false,
    );
  }

  async hasOtherPlugins(): Promise<boolean> {
    return (await this.#hasOtherManagedPlugins()) || (await this.#hasNewLegacyPlugin());
  }

  /**
   * Whether the Engine has loaded a further legacy plugin. The Engine loads a legacy plugin at its first use, without an
   * event. It is asked only while it lacks one.
   */
  async #hasNewLegacyPlugin(): Promise<boolean> {
    const installed = await legacyPluginNames(this.#pluginDirectories);
    const awaited = installed.filter(
      (name) => name !== PLUGIN_NAME && !this.#loaded.includes(name),
    );
    if (awaited.length === 0) return false;
    const loaded = loadedPluginsOf(await this.#client.call("GET", "/info"));
    return awaited.some((name) => loaded.includes(name));
  }

  async #hasOtherManagedPlugins(): Promise<boolean> {
    const changes = this.#events.pluginChanges;
    if (changes !== undefined && changes === this.#pluginChanges) return false;
    const isOther = JSON.stringify(await this.#client.call("GET", "/plugins")) !== this.#plugins;
    this.#pluginChanges = changes;
    return isOther;
  }

  async localVolumes(): Promise<VolumeList> {
    return localVolumesOf(await this.#client.call("GET", "/volumes"));
  }

  lookInto(paths: readonly string[]): ReturnType<Engine["lookInto"]> {
    return this.#looks.at(paths);
  }

  async volumeDisk(): Promise<string> {
    return volumeDiskOf((await this.#settings()).dataRoot);
  }

  inspectVolume(name: string): Promise<EngineVolume | undefined> {
    return inspectVolume(this.#client, name);
  }

  namedVolumes(): ReturnType<Engine["namedVolumes"]> {
    return namedVolumes(this.#client);
  }

  async deleteVolume(name: string): Promise<void> {
    for (const containerID of await endedUsersOf(this.#client, name))
      await this.remove(containerID);
    const path = `/volumes/${encodeURIComponent(name)}`;
    await this.#client.call("DELETE", path, { harmless: [404], ownConnection: true });
  }

  disks(): Promise<readonly DiskSpace[]> {
    return disksOf(this.#dataDirectories);
  }

  async containerRoot(): Promise<FileOwner> {
    return containerRootOf(await this.#settings());
  }

  ensureImage(image: string, init: EnsureImageInit = {}): Promise<void> {
    return this.#images.ensure(image, init);
  }

  ensureNetwork(network: PlaceholderNetwork): Promise<void> {
    return this.#networks.ensure(network);
  }

  ensureLocalNetwork(network: LocalNetwork): Promise<void> {
    return this.#networks.ensureLocal(network);
  }

  /** Removes a network. Succeeds also if it is gone. */
  removeNetwork(name: string): Promise<void> {
    return this.#networks.remove(name);
  }

  async addressesIn(network: string): Promise<ReadonlyMap<string, ContainerNames>> {
    const rows = await this.#rows({ network: [network] });
    const addresses = rows.flatMap(({ Id, Names, NetworkSettings }): [string, ContainerNames][] => {
      const endpoint = NetworkSettings.Networks[network];
      const address = endpoint?.IPAMConfig.IPv4Address ?? endpoint?.IPAddress;
      // The container's own name has one slash. Names with more come from linked containers.
      const name = Names.find((each) => each.lastIndexOf("/") === 0)?.slice(1) ?? "";
      return address === undefined ? [] : [[address, { name, containerID: Id }]];
    });
    return new Map(addresses);
  }

  sweepNetworks(isWanted: (name: string) => boolean, forGood?: boolean): Promise<void> {
    return this.#networks.sweep(isWanted, forGood);
  }

  pluginRecords(knownEndpoints: ReadonlySet<string>): Promise<PluginRecords> {
    return readPluginRecords(this.#client, knownEndpoints);
  }

  /** Names of the networks that Weft made on this Engine. */
  networks(): Promise<readonly string[]> {
    return this.#networks.list();
  }

  create(config: ContainerConfig): Promise<string> {
    const underWay = this.#creating.get(config.taskID);
    if (underWay !== undefined) return underWay;
    const created = this.#create(config).finally(() => this.#creating.delete(config.taskID));
    this.#creating.set(config.taskID, created);
    return created;
  }

  async start(containerID: string): Promise<void> {
    if (!this.#completed.delete(containerID)) await this.#refuseIncomplete(containerID);
    try {
      await this.#client.call("POST", `/containers/${containerID}/start`, { harmless: [304] });
    } catch (error) {
      const [text, now] = [messageOf(error), this.#clock.monotonic()];
      if (text.includes(UNKNOWN_NETWORK)) throw new UnavailableError(text, { cause: error });
      if (NETWORK_LOST.test(text) || text.includes(NO_ADDRESS))
        throw new IncompleteContainerError(text, { cause: error });
      if (CUT_SHORT.test(text)) this.#cutShortAt = now;
      else if (!LEFT_BEHIND.test(text) || now - this.#cutShortAt >= ENDING_MS_MAX) throw error;
      // The container is not at fault, and starts when the Engine is back.
      throw new UnavailableError("the Docker Engine is being stopped", { cause: error });
    }
  }

  async stop(containerID: string, init?: { readonly stopGraceMs: number }): Promise<void> {
    const stopGraceMs = init?.stopGraceMs ?? (await this.#stopGraceMsOf(containerID));
    await this.#client.call("POST", `/containers/${containerID}/stop`, {
      query: { t: Math.ceil(stopGraceMs / 1000) },
      harmless: [304, 404],
      timeoutMs: stopGraceMs + STOP_MARGIN_MS,
      ownConnection: true,
    });
  }

  async #stopGraceMsOf(containerID: string): Promise<number> {
    const seconds = decodeContainer(await this.#inspect(containerID)).Config.StopTimeout;
    return seconds === undefined ? DEFAULT_STOP_GRACE_MS : seconds * 1000;
  }

  async remove(containerID: string): Promise<void> {
    this.#completed.delete(containerID);
    await this.#client.call("DELETE", `/containers/${containerID}`, {
      query: { force: true, v: true },
      // 409: another removal is under way.
      harmless: [404, 409],
      timeoutMs: STOP_MARGIN_MS,
      ownConnection: true,
    });
  }

  async inspect(containerID: string): Promise<ContainerState | undefined> {
    return containerStateOf(await this.#inspect(containerID));
  }

  /**
   * Lists the tasks' containers. Containers that cannot be inspected, as during a start or with a hanging volume, have the
   * state from the Engine's list.
   */
  async list(recorded?: ReadonlySet<string>): Promise<readonly ContainerState[]> {
    const rows = await this.#rowsAndSweep();
    this.#listed = outlineOf(rows);
    const inspecting = new AbortController();
    const timer = this.#clock.timer("containers inspected", INSPECT_TIMEOUT_MS, () =>
      inspecting.abort(),
    );
    const own = rows.filter(
      ({ Id, Names, Labels }) => hasTaskName(Names, Labels) || recorded?.has(Id) === true,
    );
    const states = own.map(async (row) => {
      try {
        return containerStateOf(await this.#inspect(row.Id, { signal: inspecting.signal }));
      } catch {
        return containerStateOfRow(row);
      }
    });
    const known = await Promise.all(states);
    timer.cancel();
    return known.filter((state) => state !== undefined);
  }

  async hasOtherContainers(): Promise<boolean> {
    return outlineOf(await this.#rows({ label: [TASK_LABEL] })) !== this.#listed;
  }

  events(signal: AbortSignal): AsyncIterable<EngineEvent> {
    return this.#events.read(signal);
  }

  missedEvents(): Promise<readonly EngineEvent[]> {
    return this.#events.missed();
  }

  async *logs(
    containerID: string,
    options: LogOptions,
    signal: AbortSignal,
  ): AsyncIterable<readonly LogFrame[]> {
    const { Config } = decodeContainer(await this.#inspect(containerID));
    const chunks = await this.#client.stream("GET", `/containers/${containerID}/logs`, {
      query: { ...options, tail: options.tail ?? "all" },
      signal,
    });
    yield* frameBatches(chunks, Config.Tty === true);
  }

  /** Closes the connections to the Engine. */
  close(): void {
    this.#client.close();
  }

  async #create(requested: ContainerConfig): Promise<string> {
    // The task may be older than the setting, or come from a manager that does not know it.
    if (this.#forbidsOptions && requested.options !== undefined) {
      throw new ForbiddenError(
        "this node forbids the labels weft.container.* (--no-container-options)",
      );
    }
    const networks = (requested.networks ?? []).map((network) => ({
      ...network,
      addresses: this.#networks.addressesIn(network),
    }));
    const ordered = inOrder(networks, (name) => this.#networks.isInternal(name));
    const timed = await withEarlyChecks(this.#client, requested);
    const config = networks.length === 0 ? timed : { ...timed, networks: ordered };
    await this.#projectMounts.beforeCreation(config);
    const containerID = await this.#createOrAdopt(
      (await this.#hosts?.createEmpty(config)) ?? config,
    );
    try {
      await this.#connect(containerID, config.networks?.slice(1) ?? []);
      await this.#writeHosts(containerID, config);
    } catch (error) {
      // A task with a container counts as prepared, and an update would stop the serving task for it.
      await this.remove(containerID);
      throw error;
    }
    this.#completed.add(containerID);
    return containerID;
  }

  async #writeHosts(containerID: string, config: ContainerConfig): Promise<void> {
    if (this.#hosts === undefined || !needsHostsFile(config)) return;
    const hostname = config.hostname ?? containerID.slice(0, HOSTNAME_CHARACTERS);
    const hostGateway = needsHostGateway(config) ? await hostGatewayOf(this.#client) : undefined;
    await this.#hosts.write(config, { hostname, hostGateway }, await this.containerRoot());
  }

  /**
   * The Engine's settings. Tasks share one answer until the Engine may have restarted, because it starts two programs for
   * each.
   */
  #settings(): Promise<EngineSettings> {
    const { reading } = this.#events;
    if (reading !== undefined && reading === this.#known?.reading) return this.#known.settings;
    const settings = this.#client.call("GET", "/info").then(decodeInfo).then(settingsOf);
    this.#known = reading === undefined ? undefined : { reading, settings };
    settings.catch(() => (this.#known = undefined));
    return settings;
  }

  /**
   * Throws for a container that was not created completely. A daemon that crashed may have left a container without some
   * of its networks. Its hosts file is empty.
   */
  async #refuseIncomplete(containerID: string): Promise<void> {
    if (this.#hosts === undefined) return;
    const { Mounts } = decodeContainer(await this.#inspect(containerID));
    const own = Mounts.find(({ Destination }) => isHostsPath(Destination));
    if (own === undefined || !(await this.#hosts.isEmpty(own.Source))) return;
    throw new IncompleteContainerError(`container ${containerID} was left incomplete`);
  }

  /** The tasks' containers. Removes the hosts files of tasks that have none. */
  async #rowsAndSweep(): Promise<readonly ContainerRow[]> {
    // Read first: a file may be newer than the Engine's answer, and so may its container.
    const files = (await this.#hosts?.tasks()) ?? [];
    const unused = new Set(files.filter((taskID) => !this.#creating.has(taskID)));
    const rows = await this.#rows({ label: [TASK_LABEL] });
    for (const { Labels } of rows) unused.delete(Labels[TASK_LABEL] ?? "");
    for (const taskID of unused) {
      if (!this.#creating.has(taskID)) this.#hosts?.remove(taskID);
    }
    return rows;
  }

  /** Connects the container to networks that it lacks, which an adopted one may. */
  async #connect(containerID: string, networks: readonly ContainerNetwork[]): Promise<void> {
    if (networks.length === 0) return;
    const { NetworkSettings } = decodeContainer(await this.#inspect(containerID));
    for (const network of networks) {
      if (Object.hasOwn(NetworkSettings.Networks, network.name)) continue;
      await this.#client.call("POST", `/networks/${encodeURIComponent(network.name)}/connect`, {
        body: { Container: containerID, EndpointConfig: endpointConfigOf(network) },
      });
    }
  }

  /**
   * Creates the container, or adopts the one that exists. The container's name belongs to the task. So a conflict shows
   * that an earlier attempt has created it.
   */
  async #createOrAdopt(config: ContainerConfig): Promise<string> {
    const hasOwnFiles = config.mounts.some(({ isOwnFile }) => isOwnFile === true);
    const usesSELinux = hasOwnFiles && (await this.#settings()).usesSELinux;
    try {
      const created = await this.#client.call("POST", "/containers/create", {
        query: { name: config.name },
        body: createBody(config, {
          cluster: this.#clusterSocket,
          engine: isClusterSocket(this.#socketPath) ? movedSocketOf(this.#socketPath) : undefined,
          usesSELinux,
        }),
      });
      return containerIDOf(created);
    } catch (error) {
      // A volume with another driver is a conflict too, and a real one.
      if (!(error instanceof ConflictError && error.message.includes(config.name))) throw error;
      return await this.#adoptNamed(config, error);
    }
  }

  async #adoptNamed(config: ContainerConfig, conflict: ConflictError): Promise<string> {
    const holder = await this.#inspect(config.name);
    if (holder === undefined) {
      throw new UnavailableError(
        `the Docker Engine has not finished creating or removing container ${config.name}`,
        {
          cause: conflict,
        },
      );
    }
    if (containerStateOf(holder)?.taskID !== config.taskID) throw conflict;
    return containerIDOf(holder);
  }

  async #inspect(containerID: string, init: CallInit = {}): Promise<unknown> {
    try {
      return await this.#client.call("GET", `/containers/${containerID}/json`, init);
    } catch (error) {
      if (error instanceof NotFoundError) return undefined;
      throw error;
    }
  }

  async #rows(filters: Record<string, readonly string[]>): Promise<readonly ContainerRow[]> {
    const containers = await this.#client.call("GET", "/containers/json", {
      query: { all: true, filters: JSON.stringify(filters) },
    });
    return decodeContainerRows(containers);
  }
}

function containerIDOf(answer: unknown): string {
  const containerID = decodeCreated(answer).Id;
  if (containerID === undefined) throw new SystemError("the Docker Engine named no container");
  return containerID;
}
