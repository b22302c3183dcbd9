/**
 * An Engine in memory that behaves as the Docker Engine does, which engine-contract.ts checks. Tests control its containers with
 * `exit`, `setHealth` and `setAvailable`.
 */

import { defined, present } from "../../../base/data/defined.ts";
import type { DiskSpace } from "../../../base/disk/disk-space.ts";
import {
  ConflictError,
  NotFoundError,
  SystemError,
  UnavailableError,
} from "../../../base/errors.ts";
import type { Directory, FailedCheck, LocalNetwork } from "../../../shared/cluster/objects.ts";
import type { ContainerNames } from "../../../shared/cluster/tasks/task-names.ts";
import { boundDeviceOf, isLocalVolume } from "../../../shared/cluster/volumes/local-volumes.ts";
import type { PluginRecords } from "../../../shared/plugins/network-plugin.ts";
import {
  type ContainerConfig,
  type ContainerEvent,
  type ContainerHealth,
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
  type VolumePath,
} from "../engine.ts";
import { FakeDirectories } from "./fake-directories.ts";
import { FakeEvents } from "./fake-events.ts";
import { readFakeLog } from "./fake-log.ts";

/** The behaviour of a started container. */
export interface FakeProgram {
  /** Exits at once with this code. Runs until it is stopped when absent. */
  readonly exitCode?: number;
  /** Exit code after the stop signal. 143 when absent. */
  readonly codeOnSignal?: number;
  /** False for a program that must be killed, and exits with 137. */
  readonly stopsOnSignal?: boolean;
  /** The start fails with this text. */
  readonly startError?: string;
  readonly output?: readonly { readonly stream: "stdout" | "stderr"; readonly text: string }[];
  /** Health right after the start; "none" when absent. */
  readonly health?: ContainerHealth;
  /** Ports that the image exposes, as "tcp/80". */
  readonly exposedPorts?: readonly string[];
  /** False for a program that leaves its writable mounts as they are. Any other one puts files there when it starts. */
  readonly writesFiles?: boolean;
  /** The image has files at each volume's target, which the Engine copies into an empty volume. */
  readonly fillsVolumes?: boolean;
  /** The paths of the image's `VOLUME`. */
  readonly imageVolumes?: readonly string[];
}

export type FakeOperation =
  "ensureImage" | "ensureNetwork" | "create" | "start" | "stop" | "remove";

export interface FakeEngineInit {
  /** Images that are on the node. */
  readonly images?: readonly string[];
  readonly program?: (config: ContainerConfig) => FakeProgram;
  /** Awaited before each operation, so that a test can delay, order or fail it. */
  readonly before?: (operation: FakeOperation, subject: string) => Promise<void> | void;
}

/** A container of the fake, which tests may change. */
export interface FakeContainer {
  readonly config: ContainerConfig;
  state: ContainerState;
  readonly log: LogFrame[];
}

export class FakeEngine implements Engine {
  /** Grace periods of the stopped containers. */
  readonly graces: number[] = [];
  readonly containers = new Map<string, FakeContainer>();
  readonly networks = new Map<string, { subnet: string; ours: boolean }>();
  readonly directories = new FakeDirectories();
  /** By name. */
  #volumes = new Map<string, { readonly identity: string; readonly files: VolumePath }>();
  #disk = 0;
  #disksMade = 0;
  resources: EngineDescription["resources"] = { nanoCPUs: 2_000_000_000, memoryBytes: 2 ** 31 };
  /** The managed plugins. Tests replace the list. */
  plugins: EngineDescription["engine"]["plugins"] = [];
  /** How pulls of images on the node fail. */
  pullFailure: [reason: string, isUnpublished: boolean] | undefined;
  root: FileOwner = { uid: 0, gid: 0 };
  space: DiskSpace | undefined;
  #described = this.plugins;
  /** The containers in the last list. */
  #listed = "";
  readonly #images: Set<string>;
  readonly #init: FakeEngineInit;
  readonly #events = new FakeEvents();
  #available = true;
  #keepsContainers = false;
  #hanging: Promise<void> | undefined;
  #containersMade = 0;

  constructor(init: FakeEngineInit = {}) {
    this.#init = init;
    this.#images = new Set((init.images ?? ["nginx"]).map(withTag));
  }

  async describe(): Promise<EngineDescription> {
    this.#check();
    this.#described = this.plugins;
    return {
      hostname: "fake",
      platform: { architecture: "x86_64", os: "linux" },
      resources: this.resources,
      engine: { engineVersion: "fake", labels: {}, plugins: this.plugins },
      ...present({ keepsContainers: this.#keepsContainers }),
    };
  }

  /** Turns `live-restore` on without a restart. */
  keepContainers(): void {
    this.#keepsContainers = true;
    this.#events.emit({ kind: "reload" });
  }

  async hasOtherPlugins(): Promise<boolean> {
    this.#check();
    return this.plugins !== this.#described;
  }

  async localVolumes(): Promise<VolumeList> {
    this.#check();
    const paths = new Map(Array.from(this.#volumes, ([name, { files }]) => [name, files]));
    return { localVolumes: [...this.#volumes.keys()].sort(), paths };
  }

  async lookInto(paths: readonly string[]): Promise<readonly (Directory | undefined)[]> {
    return paths.map((path) => this.directories.look(path));
  }

  async namedVolumes(): ReturnType<Engine["namedVolumes"]> {
    return Array.from(this.#volumes, ([name, { files }]) => ({
      name,
      stack: "",
      hasDevice: files.isBound,
    }));
  }

  async deleteVolume(name: string): Promise<void> {
    this.removeVolume(name);
  }

  async volumeDisk(): Promise<string> {
    this.#check();
    return `disk-${this.#disk}`;
  }

  async inspectVolume(name: string): Promise<EngineVolume | undefined> {
    this.#check();
    const volume = this.#volumes.get(name);
    if (volume === undefined) return undefined;
    const { path: device, isBound } = volume.files;
    const options = isBound ? { type: "none", o: "bind", device } : {};
    return { ...volume, driver: "local", options, labels: {} };
  }

  async disks(): Promise<readonly DiskSpace[]> {
    return this.space === undefined ? [] : [this.space];
  }

  async containerRoot(): Promise<FileOwner> {
    this.#check();
    return this.root;
  }

  async ensureImage(image: string, init: EnsureImageInit = {}): Promise<void> {
    await this.#init.before?.("ensureImage", image);
    init.signal?.throwIfAborted();
    this.#check();
    if (this.#images.has(withTag(image))) {
      if (this.pullFailure !== undefined) init.onPullFailed?.(...this.pullFailure);
      return;
    }
    throw new NotFoundError(`No such image: ${withTag(image)} (the fake has no registry)`);
  }

  async ensureNetwork({ name, subnets }: PlaceholderNetwork): Promise<void> {
    await this.#init.before?.("ensureNetwork", name);
    this.#check();
    if (this.networks.get(name)?.ours === false) {
      throw new ConflictError(`network ${name} on this host is not Weft's`);
    }
    this.networks.set(name, { subnet: subnets.join(" "), ours: true });
  }

  async ensureLocalNetwork({ name, driver }: LocalNetwork): Promise<void> {
    this.#check();
    this.networks.set(name, { subnet: driver, ours: true });
  }

  async addressesIn(network: string): Promise<ReadonlyMap<string, ContainerNames>> {
    this.#check();
    const given = [...this.containers].flatMap(([containerID, { config }]) =>
      (config.networks ?? [])
        .filter(({ name }) => name === network)
        .flatMap(({ addresses }) =>
          addresses.map((address) => [address, { name: config.name, containerID }] as const),
        ),
    );
    return new Map(given);
  }

  async sweepNetworks(isWanted: (name: string) => boolean): Promise<void> {
    this.#check();
    for (const [name, { ours }] of this.networks) {
      if (ours && !isWanted(name)) this.networks.delete(name);
    }
  }

  /** The fake calls no plugin, so it has no records of one. */
  async pluginRecords(): Promise<PluginRecords> {
    this.#check();
    return { networks: [], endpoints: [] };
  }

  async create(config: ContainerConfig): Promise<string> {
    await this.#init.before?.("create", config.taskID);
    this.#check();
    const existing = this.containerOf(config.taskID);
    if (existing !== undefined) return existing.state.containerID;
    if (!this.#images.has(withTag(config.image))) {
      throw new NotFoundError(`No such image: ${withTag(config.image)}`);
    }
    for (const { source = "", volumeOptions } of config.mounts.filter(isLocalVolume)) {
      this.createVolume(source, boundDeviceOf(volumeOptions?.driverConfig?.options));
      if (this.#program(config).fillsVolumes && !this.hasFiles(source)) this.setFiles(source, true);
    }
    this.#containersMade += 1;
    const containerID = `container-${this.#containersMade}`;
    const state = { containerID, taskID: config.taskID, phase: "created", health: "none" } as const;
    const declared = defined({ imageVolumes: this.#program(config).imageVolumes });
    this.containers.set(containerID, { config, state: { ...state, ...declared }, log: [] });
    return containerID;
  }

  /** As an Engine that stops its containers, and still answers on open connections. */
  isStopping = false;

  async acceptsClients(): Promise<boolean> {
    return this.#available && !this.isStopping;
  }

  async start(containerID: string): Promise<void> {
    const { config } = this.#get(containerID);
    await this.#init.before?.("start", config.taskID);
    this.#check();
    const container = this.#get(containerID);
    if (container.state.phase === "running") return;
    const missing = config.networks?.find(({ name }) => !this.networks.has(name));
    if (missing !== undefined)
      throw new IncompleteContainerError(`network ${missing.name} not found`);
    const program = this.#program(config);
    if (program.startError !== undefined) {
      container.state = { ...container.state, error: program.startError, exitCode: 127 };
      throw new SystemError(program.startError);
    }
    for (const { source = "", readOnly } of program.writesFiles === false ? [] : config.mounts)
      if (readOnly !== true) this.setFiles(source, true);
    const { exitCode: _exitCode, error: _error, ...rest } = container.state;
    const { health = "none", exposedPorts } = program;
    container.state = {
      ...rest,
      phase: "running",
      health,
      pid: 4_242,
      sandboxKey: `/netns/${rest.taskID}`,
      ...defined({ exposedPorts }),
    };
    for (const { stream, text } of program.output ?? []) {
      container.log.push({ stream, data: Buffer.from(text) });
    }
    this.#emit(container, "start");
    if (program.exitCode !== undefined) this.#end(container, program.exitCode);
  }

  async stop(containerID: string, init?: { readonly stopGraceMs: number }): Promise<void> {
    this.#check();
    const container = this.containers.get(containerID);
    if (container?.state.phase !== "running") return;
    await this.#init.before?.("stop", container.config.taskID);
    this.graces.push((init ?? container.config).stopGraceMs);
    this.#emit(container, "signal");
    const { stopsOnSignal = true, codeOnSignal = 143 } = this.#program(container.config);
    this.#end(container, stopsOnSignal ? codeOnSignal : 137);
  }

  async remove(containerID: string): Promise<void> {
    this.#check();
    const container = this.containers.get(containerID);
    if (container === undefined) return;
    await this.#init.before?.("remove", container.config.taskID);
    this.#end(container, 137);
    this.containers.delete(containerID);
    this.#emit(container, "remove");
  }

  async inspect(containerID: string): Promise<ContainerState | undefined> {
    this.#check();
    return this.containers.get(containerID)?.state;
  }

  async list(): Promise<readonly ContainerState[]> {
    await this.#hanging;
    this.#check();
    const states = this.#states();
    this.#listed = JSON.stringify(states);
    return states;
  }

  async hasOtherContainers(): Promise<boolean> {
    await this.#hanging;
    this.#check();
    return JSON.stringify(this.#states()) !== this.#listed;
  }

  #states(): readonly ContainerState[] {
    return [...this.containers.values()].map((container) => container.state);
  }

  async *events(signal: AbortSignal): AsyncIterable<EngineEvent> {
    this.#check();
    yield* this.#events.read(signal);
    if (!signal.aborted) throw new UnavailableError("the fake's events ended");
  }

  async missedEvents(): Promise<readonly EngineEvent[]> {
    this.#check();
    return this.#events.missed();
  }

  async *logs(
    containerID: string,
    options: LogOptions,
    signal: AbortSignal,
  ): AsyncIterable<readonly LogFrame[]> {
    this.#check();
    const container = this.#get(containerID);
    const isRunning = () => container.state.phase === "running";
    yield* readFakeLog(container.log, options, isRunning, signal);
  }

  // ---- What a test does to it ------------------------------------------------------------------

  containerOf(taskID: string): FakeContainer | undefined {
    return [...this.containers.values()].find((container) => container.config.taskID === taskID);
  }

  hasVolume(name: string): boolean {
    return this.#volumes.has(name);
  }

  /** With a `device`, the volume binds that one of `directories`. */
  createVolume(name: string, device?: string): void {
    if (this.#volumes.has(name)) return;
    const identity = this.directories.newIdentity();
    const path = device ?? `/var/lib/docker/volumes/${identity}/_data`;
    if (device === undefined) this.directories.make(path);
    this.#volumes.set(name, { identity, files: { path, isBound: device !== undefined } });
    this.#events.emit({ kind: "volume" });
  }

  /** Takes a volume's name or a bound path. */
  hasFiles(source: string): boolean {
    return this.directories.look(this.#pathOf(source))?.hasFiles === true;
  }

  /** Fills or empties a volume or a bound path without an event, as `rsync` and `rm` do. */
  setFiles(source: string, hasFiles: boolean): void {
    this.directories.setFiles(this.#pathOf(source), hasFiles);
  }

  #pathOf(source: string): string {
    return this.#volumes.get(source)?.files.path ?? source;
  }

  removeVolume(name: string): void {
    if (this.#volumes.delete(name)) this.#events.emit({ kind: "volume" });
  }

  /** Returns the function that gives a stopped Engine its present volumes and containers back. */
  saveDataRoot(): () => void {
    const [volumes, disk] = [structuredClone(this.#volumes), this.#disk];
    const filled = new Map(Array.from(volumes.keys(), (name) => [name, this.hasFiles(name)]));
    const containers = Array.from(this.containers.values(), (each) => ({ ...each }));
    return () => {
      this.#volumes = structuredClone(volumes);
      for (const [name, { files }] of volumes)
        if (!files.isBound) this.setFiles(name, filled.get(name) === true);
      this.#disk = disk;
      this.containers.clear();
      for (const each of containers) this.containers.set(each.state.containerID, { ...each });
    };
  }

  /** Gives a stopped Engine an empty data root on another disk. */
  replaceDataRoot(): void {
    this.#disksMade += 1;
    this.#disk = this.#disksMade;
    this.#volumes.clear();
    this.containers.clear();
  }

  /** The task's program ends by itself. */
  exit(taskID: string, exitCode: number): void {
    const container = this.containerOf(taskID);
    if (container !== undefined) this.#end(container, exitCode);
  }

  /** `docker restart`, which ends before the next inspection. */
  restart(taskID: string): void {
    const container = this.containerOf(taskID);
    if (container?.state.pid === undefined) return;
    this.#emit(container, "signal", "15");
    this.#emit(container, "die");
    container.state = { ...container.state, pid: container.state.pid + 1 };
    this.#emit(container, "start");
  }

  /** The container gets a signal from outside, and may not end. */
  signal(taskID: string, signal = "15"): void {
    const container = this.containerOf(taskID);
    if (container !== undefined) this.#emit(container, "signal", signal);
  }

  setHealth(taskID: string, health: ContainerHealth): void {
    const container = this.containerOf(taskID);
    if (container === undefined) return;
    container.state = { ...container.state, health };
    this.#emit(container, "health");
  }

  /** A single failed check causes no event. */
  failCheck(taskID: string, failedCheck: FailedCheck): void {
    const container = this.containerOf(taskID);
    if (container !== undefined) container.state = { ...container.state, failedCheck };
  }

  /** Reports that the kernel has killed a process of the task. Engine 20.10 sets no flag while the container runs. */
  reportOutOfMemory(taskID: string): void {
    const container = this.containerOf(taskID);
    if (container !== undefined) this.#emit(container, "oom");
  }

  /** False makes every call and event stream fail, as during a restart of the Engine. */
  setAvailable(available: boolean): void {
    this.isStopping = false;
    this.#available = available;
    if (!available) this.#events.interrupt();
  }

  /** As an Engine that starts again, which has none of its earlier events. */
  forgetEvents(): void {
    this.#events.missed();
  }

  /** The list of containers does not come until then. */
  setHanging(until: Promise<void>): void {
    this.#hanging = until;
  }

  #program(config: ContainerConfig): FakeProgram {
    return this.#init.program?.(config) ?? {};
  }

  #end(container: FakeContainer, exitCode: number): void {
    if (container.state.phase !== "running") return;
    const { pid: _pid, sandboxKey: _sandboxKey, ...rest } = container.state;
    container.state = { ...rest, phase: "exited", health: "none", exitCode };
    this.#emit(container, "die");
  }

  #emit({ state }: FakeContainer, kind: ContainerEvent["kind"], signal?: string): void {
    const { taskID, containerID } = state;
    this.#events.emit({ taskID, containerID, kind, ...defined({ signal }) });
  }

  #get(containerID: string): FakeContainer {
    const container = this.containers.get(containerID);
    if (container === undefined) throw new NotFoundError(`No such container: ${containerID}`);
    return container;
  }

  #check(): void {
    if (!this.#available) {
      throw new UnavailableError("Cannot connect to the Docker daemon. Is it running?");
    }
  }
}

function withTag(image: string): string {
  return image.includes(":") ? image : `${image}:latest`;
}
