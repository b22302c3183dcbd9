/**
 * Real hosts on one machine, for tests, benchmarks and the demo: `await using lab = await Lab.create({ hosts: 3 })`.
 */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { InvalidParameterError, NotFoundError } from "../base/errors.ts";
import { type LabDirectories, makeDirectories } from "./directories.ts";
import { type Engines, enginesInTurn, NEW_ENGINE_CONFIG, NEW_ENGINE_ETC } from "./engines.ts";
import { cleanUpAtExit } from "./exit.ts";
import { Host } from "./host.ts";
import type { ImageName } from "./images.ts";
import { keepLog } from "./kept-logs.ts";
import { Lan, lanAddress } from "./lan.ts";
import { Machine, type MachineInit, type Neighbour } from "./machine.ts";
import { REGISTRY_ENGINE_CONFIG, Registry, type RegistryInit } from "./registry.ts";
import { type Release, releasesAskedFor, rootOf } from "./releases.ts";
import { requireLab } from "./requirements.ts";
import { removeLab, sweep } from "./sweep.ts";
import { traced } from "./trace.ts";

export interface LabInit {
  /** The number of hosts; 3 by default. They are n1, n2, … at 192.168.99.100, .101, … */
  readonly hosts?: number;
  /** The number of clients; 1 by default. They are c1, c2, … at 192.168.99.200, .201, … */
  readonly clients?: number;
  /** Whether the LAN has IPv6 too. */
  readonly ipv6?: boolean;
  /** The Debian releases of the hosts, in turn (releases.ts); this machine's by default. */
  readonly releases?: readonly Release[];
  /** The hosts' Docker Engines (engines.ts). A host of another release always has that release's. */
  readonly engines?: Engines;
  /** Whether the hosts are fresh systems of these releases that can boot, and see none of this machine's files. */
  readonly isFresh?: boolean;
  /** Further packages in the systems of `releases`. */
  readonly including?: readonly string[];
  /** Whether each host has a user namespace, as an unprivileged LXC container does. */
  readonly isUnprivileged?: boolean;
  /** Whether the hosts' disks can be slowed (slow-disk.ts). */
  readonly canSlowDisk?: boolean;
  /** Whether each host's Docker Engine is started; true by default. */
  readonly engine?: boolean;
  /** The images to load into each Engine (images.ts); none by default. */
  readonly images?: readonly ImageName[];
  /** A registry on the LAN, which the Engines use without TLS; none by default. */
  readonly registry?: RegistryInit;
  /** The Engines' daemon.json; without settings by default. */
  readonly engineConfig?: Readonly<Record<string, unknown>>;
}

const FIRST_HOST = 100;
const FIRST_CLIENT = 200;
/** More hosts would get the clients' addresses. */
const MACHINES_MAX = 50;

export class Lab implements AsyncDisposable {
  readonly id: string;
  /** The directory of sockets and logs: /run/weft-lab/ID. */
  readonly runDir: string;
  /** The directory for large files, on a disk. */
  readonly dataDir: string;
  readonly hosts: readonly Host[];
  readonly clients: readonly Machine[];
  readonly lan: Lan;
  #registry: Registry | undefined;
  #disposed: Promise<void> | undefined;
  readonly #forgetExit: () => void;

  private constructor(directories: LabDirectories, lan: Lan, machines: LabMachines) {
    this.id = directories.id;
    this.runDir = directories.runDir;
    this.dataDir = directories.dataDir;
    this.lan = lan;
    this.hosts = machines.hosts;
    this.clients = machines.clients;
    this.#forgetExit = cleanUpAtExit(() => removeLab(this.id));
  }

  /** Removes the leftovers of ended labs, then boots all machines in parallel. A failed start leaves nothing. */
  static async create(init: LabInit = {}): Promise<Lab> {
    await requireLab({ engine: init.engine ?? true });
    sweep();
    const roots = await Promise.all(
      init.releases?.map((release) =>
        rootOf(release, { isFresh: init.isFresh === true, including: init.including ?? [] }),
      ) ?? releasesAskedFor().map((release) => rootOf(release, { hasTestPrograms: true })),
    );
    const newEngines = await enginesInTurn(init.engines);
    const directories = makeDirectories();
    const lan = await Lan.create(join(directories.runDir, "lan.log"), { ipv6: init.ipv6 === true });
    const machines = makeMachines(directories, lan, { ...init, roots, newEngines });
    const lab = new Lab(directories, lan, machines);
    try {
      await traced(`start lab ${lab.id}`, () => lab.#boot(init));
      return lab;
    } catch (error) {
      await lab[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** Removes the leftovers of labs whose process has ended. Returns their IDs. */
  static sweep(): string[] {
    return sweep();
  }

  /** The host with this number: `lab.host(1)` is n1. */
  host(number: number): Host {
    const host = this.hosts[number - 1];
    if (host === undefined) throw new NotFoundError(`the lab has no host n${number}`);
    return host;
  }

  get registry(): Registry {
    if (this.#registry === undefined)
      throw new NotFoundError("the lab has no registry; create it with the option registry");
    return this.#registry;
  }

  client(number = 1): Machine {
    const client = this.clients[number - 1];
    if (client === undefined) throw new NotFoundError(`the lab has no client c${number}`);
    return client;
  }

  /** Ends all processes of the lab and removes its files. A second call waits for the first. */
  [Symbol.asyncDispose](): Promise<void> {
    this.#disposed ??= traced(`remove lab ${this.id}`, () => this.#dispose());
    return this.#disposed;
  }

  async #boot(init: LabInit): Promise<void> {
    const { engine = true, images = [] } = init;
    if (init.registry !== undefined) {
      this.#registry = await Registry.start(this.lan, this.runDir, init.registry);
    }
    const bootHost = async (host: Host) => {
      for (const program of ["daemon", "engine"]) keepLog(host.logFile(program));
      await host.boot();
      if (engine && images.length > 0) await host.startEngineWith(images);
      else if (engine) await host.startEngine();
    };
    const bootClient = (client: Machine) => client.boot();
    const booting = [...this.hosts.map(bootHost), ...this.clients.map(bootClient)];
    const outcomes = await Promise.allSettled(booting);
    const failed = outcomes.find((outcome) => outcome.status === "rejected");
    if (failed !== undefined) throw failed.reason;
  }

  async #dispose(): Promise<void> {
    const machines = [...this.hosts, ...this.clients];
    await Promise.allSettled(machines.map((machine) => machine.halt()));
    await this.#registry?.stop();
    await this.lan.destroy();
    removeLab(this.id);
    this.#forgetExit();
  }
}

interface LabMachines {
  readonly hosts: readonly Host[];
  readonly clients: readonly Machine[];
}

interface MachinesInit extends LabInit {
  readonly roots: readonly (string | undefined)[];
  readonly newEngines: readonly (string | undefined)[];
}

function makeMachines(directories: LabDirectories, lan: Lan, init: MachinesInit): LabMachines {
  const hosts = named("n", init.hosts ?? 3, FIRST_HOST);
  const clients = named("c", init.clients ?? 1, FIRST_CLIENT);
  const neighbours = [...hosts, ...clients];
  const machineInit = (machine: Neighbour, isNew = false): MachineInit => {
    const runDir = join(directories.runDir, machine.name);
    const dataDir = join(directories.dataDir, machine.name);
    mkdirSync(runDir, { recursive: true });
    mkdirSync(dataDir, { recursive: true });
    const engineConfig = {
      ...(init.registry === undefined ? {} : REGISTRY_ENGINE_CONFIG),
      ...(isNew ? NEW_ENGINE_CONFIG : {}),
      ...init.engineConfig,
    };
    const etc =
      Object.keys(engineConfig).length === 0
        ? {}
        : { "docker/daemon.json": JSON.stringify(engineConfig), ...(isNew ? NEW_ENGINE_ETC : {}) };
    return { ...machine, labId: directories.id, runDir, dataDir, lan, neighbours, etc };
  };
  return {
    hosts: hosts.map((host, at) => {
      const root = init.roots[at % init.roots.length];
      const { isFresh: isIsolated, isUnprivileged, canSlowDisk } = init;
      const newEngine =
        root === undefined ? init.newEngines[at % init.newEngines.length] : undefined;
      const machine = machineInit(host, newEngine !== undefined);
      return new Host({ ...machine, root, newEngine, isIsolated, isUnprivileged, canSlowDisk });
    }),
    clients: clients.map((client) => new Machine(machineInit(client))),
  };
}

function named(prefix: string, count: number, firstNumber: number): Neighbour[] {
  if (!Number.isInteger(count) || count < 0 || count > MACHINES_MAX) {
    throw new InvalidParameterError(
      `a lab has 0 to ${MACHINES_MAX} hosts or clients, not ${count}`,
    );
  }
  return Array.from({ length: count }, (_, index) => ({
    name: `${prefix}${index + 1}`,
    address: lanAddress(firstNumber + index),
  }));
}
