/** A host of the lab: a machine with a Docker Engine and a Weft daemon, both with their default settings. */
import { createReadStream, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { recordOf } from "../base/data/decode.ts";
import { ConflictError } from "../base/errors.ts";
import { REPOSITORY } from "./directories.ts";
import { DOCKER_CLIS } from "./docker-clis.ts";
import { CommandError, LabError } from "./errors.ts";
import { keepStock, stockOf, takeStock } from "./image-stock.ts";
import { type ImageName, imageArchive } from "./images.ts";
import { Machine } from "./machine.ts";
import { PATIENCE } from "./patience.ts";
import { NetworkOf, type Place } from "./place.ts";
import {
  labEnvironment,
  lastLines,
  type RunOptions,
  type RunResult,
  type Service,
} from "./process.ts";
import { SocketUnit } from "./socket-unit.ts";
import { traced } from "./trace.ts";
import { underUnit } from "./under-unit.ts";
import { answersPing, unixHttp } from "./unix-http.ts";
import { until } from "./until.ts";

const WEFT_SOCKET = "/run/weft.sock";
const ENGINE_SOCKET = "/var/run/docker.sock";
const CONTAINERD_SOCKET = "/run/containerd/containerd.sock";

/** An Engine starts in half a second. On a busy machine, or with a network of a stopped plugin, it takes minutes. */
const ENGINE_START_MS = 120_000;
const DAEMON_START_MS = 120_000;
const IMAGE_LOAD_MS = 60_000;

export interface DaemonOptions {
  /** The program to run as `weft`; this repository's by default. */
  readonly program?: string;
  /** The arguments of `weft daemon`; none by default. */
  readonly flags?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** Whether the daemon gets its socket as from weft.socket. Otherwise each start makes a new one. */
  readonly hasSocketUnit?: boolean;
}

export interface RestartOptions {
  /** Whether to start the Engine and the daemon. By default each starts if it ran before. */
  readonly engine?: boolean;
  readonly daemon?: boolean;
}

export interface CliOptions extends RunOptions {
  /** The path of Docker's CLI; by default the newest one, and on a host of another release that release's. */
  readonly cli?: string;
}

export class Host extends Machine {
  #engine: Service | undefined;
  #containerd: Service | undefined;
  #daemon: Service | undefined;
  #daemonOptions: DaemonOptions = {};
  readonly #socketUnit = new SocketUnit(this);

  /** Weft's socket as seen from outside: `docker -H unix://…` works from the real machine. */
  get weftSocket(): string {
    return this.path(WEFT_SOCKET);
  }

  get engineSocket(): string {
    return this.path(ENGINE_SOCKET);
  }

  /** Runs Docker's CLI with Weft's socket. */
  docker(args: readonly string[], options: CliOptions = {}): Promise<RunResult> {
    return this.#cli(WEFT_SOCKET, args, options);
  }

  /** Runs Docker's CLI with Weft's socket. The command must succeed. Resolves with its output. */
  async dockerOk(args: readonly string[], options: CliOptions = {}): Promise<string> {
    return succeeded(["docker", ...args], await this.docker(args, options));
  }

  /** The parsed output of a command such as `inspect`, or of `ls --format '{{json .}}'` as a list. */
  async dockerJson(args: readonly string[], options: CliOptions = {}): Promise<unknown> {
    return parseJson(await this.dockerOk(args, options));
  }

  /** Runs Docker's CLI with the socket of the host's Engine. */
  engine(args: readonly string[], options: CliOptions = {}): Promise<RunResult> {
    return this.#cli(ENGINE_SOCKET, args, options);
  }

  async engineOk(args: readonly string[], options: CliOptions = {}): Promise<string> {
    return succeeded(["docker", ...args], await this.engine(args, options));
  }

  async engineJson(args: readonly string[], options: CliOptions = {}): Promise<unknown> {
    return parseJson(await this.engineOk(args, options));
  }

  /** Whether the host runs the new Engine, with containerd's image store (engines.ts). */
  get hasNewEngine(): boolean {
    return this.init.newEngine !== undefined;
  }

  get engineRunning(): boolean {
    return this.#engine?.running === true;
  }

  enginePid(): number {
    return started(this.#engine, `the Engine of ${this.name}`).pid;
  }

  engineLog(): string {
    return started(this.#engine, `the Engine of ${this.name}`).output();
  }

  /** Starts the Engine with its default settings. Resolves when it answers. */
  async startEngine(): Promise<void> {
    if (this.engineRunning) throw new ConflictError(`the Engine of ${this.name} already runs`);
    await traced(`${this.name}: Engine up`, async () => {
      const hasService = this.hasNewEngine || PATIENCE > 1;
      const argv = ["dockerd", ...(hasService ? await this.#startContainerd() : [])];
      const engine = await this.spawn(argv, { name: "engine", env: this.#engineEnv() });
      this.#engine = engine;
      await answering("dockerd", engine, this.engineSocket, ENGINE_START_MS);
    });
  }

  /** Starts containerd as Debian's unit does. The Engine gives a containerd of its own only 15 s to start. */
  async #startContainerd(): Promise<readonly string[]> {
    if (this.#containerd?.running !== true) {
      // The log also has the lines of earlier boots.
      const earlier = this.#containerd?.output().length ?? 0;
      const containerd = await this.spawn(["containerd"], {
        name: "containerd",
        env: this.#engineEnv(),
      });
      this.#containerd = containerd;
      const isUp = () =>
        !containerd.running || containerd.output().includes("successfully booted", earlier);
      await until(isUp, {
        what: `containerd of ${this.name} to start`,
        timeoutMs: ENGINE_START_MS,
      });
    }
    return ["--containerd", CONTAINERD_SOCKET];
  }

  #engineEnv(): Readonly<Record<string, string>> {
    const { newEngine } = this.init;
    return newEngine === undefined ? {} : { PATH: `${newEngine}:${labEnvironment()["PATH"]}` };
  }

  /** Adds settings to the Engine's daemon.json. They apply from its next start or reload. */
  configureEngine(settings: Readonly<Record<string, unknown>>): void {
    const file = this.path("/etc/docker/daemon.json");
    const present = existsSync(file) ? recordOf(JSON.parse(readFileSync(file, "utf8"))) : {};
    if (!existsSync(dirname(file))) mkdirSync(dirname(file));
    writeFileSync(file, JSON.stringify({ ...present, ...settings }));
  }

  /** Stops the Engine as an init system does. The Engine stops its containers first. */
  async stopEngine(): Promise<void> {
    await traced(`${this.name}: Engine stop`, async () => {
      await started(this.#engine, `the Engine of ${this.name}`).end("SIGTERM");
    });
  }

  /** Kills the Engine. Its containers keep running. */
  async killEngine(): Promise<void> {
    await started(this.#engine, `the Engine of ${this.name}`).end("SIGKILL");
  }

  async restartEngine(): Promise<void> {
    await this.stopEngine();
    await this.startEngine();
  }

  /** Starts the Engine for the first time, with these images (images.ts). */
  async startEngineWith(names: readonly ImageName[]): Promise<void> {
    const archives = await Promise.all(names.map(imageArchive));
    const dataDir = join(this.init.dataDir, "docker");
    const stock = stockOf(archives, this.init.root);
    if (!this.hasNewEngine) await takeStock(stock, dataDir);
    await this.startEngine();
    await this.loadImages(names);
    await keepStock(stock, dataDir);
  }

  /** Loads the images that the Engine lacks (images.ts). */
  async loadImages(names: readonly ImageName[]): Promise<void> {
    for (const name of names) {
      const path = `/images/${name}:latest/json`;
      if ((await unixHttp(this.engineSocket, { path })).status === 200) continue;
      const archive = await imageArchive(name);
      await traced(`${this.name}: load image ${name}`, () => this.loadArchive(archive));
    }
  }

  /** Loads an archive in the format of `docker save`. */
  async loadArchive(file: string): Promise<void> {
    const response = await unixHttp(this.engineSocket, {
      method: "POST",
      path: "/images/load?quiet=1",
      headers: { "content-type": "application/x-tar" },
      body: createReadStream(file),
      timeoutMs: IMAGE_LOAD_MS,
    });
    if (response.status !== 200 || response.body.includes("errorDetail")) {
      throw new LabError(`${this.name}: cannot load ${file}: ${response.body.trim()}`);
    }
  }

  /** A container's network, for running the host's programs as a client there. */
  async container(idOrName: string): Promise<Place> {
    const format = ["inspect", "--format", "{{.State.Pid}}", idOrName];
    return new NetworkOf(this, idOrName, Number(await this.engineOk(format)));
  }

  get daemonRunning(): boolean {
    return this.#daemon?.running === true;
  }

  /** Starts `weft daemon` with the restrictions of its systemd unit. Resolves when its socket answers. */
  async startDaemon(options: DaemonOptions = {}): Promise<void> {
    if (this.daemonRunning) throw new ConflictError(`the daemon of ${this.name} already runs`);
    this.#daemonOptions = options;
    await traced(`${this.name}: daemon up`, async () => {
      const { program = join(REPOSITORY, "bin/weft"), flags = [] } = options;
      const own = await underUnit(this, "weft.service", [program, "daemon", ...flags]);
      const argv = options.hasSocketUnit === true ? await this.#socketUnit.passedTo(own) : own;
      const daemon = await this.spawn(argv, { name: "daemon", env: options.env ?? {} });
      this.#daemon = daemon;
      await answering("weft daemon", daemon, this.weftSocket, DAEMON_START_MS);
    });
  }

  /** Stops the daemon and resolves with its exit status. The keeper keeps running. */
  async stopDaemon(): Promise<number> {
    return this.killDaemon("SIGTERM");
  }

  /** Stops the daemon as `systemctl stop weft` does, which may stop its socket too. */
  async stopUnit(): Promise<void> {
    await this.stopDaemon();
    await this.#socketUnit.serviceHasStopped();
  }

  /** Starts the daemon with the options of its last start. */
  async startUnit(): Promise<void> {
    await this.startDaemon(this.#daemonOptions);
  }

  /** Sends a signal to the daemon alone, and resolves with its exit status. */
  async killDaemon(signal: NodeJS.Signals = "SIGKILL"): Promise<number> {
    return started(this.#daemon, `the daemon of ${this.name}`).end(signal);
  }

  /** Suspends the daemon for this time or this work. The kernel and the keeper go on. */
  async pauseDaemon(during: number | (() => Promise<unknown>)): Promise<void> {
    await started(this.#daemon, `the daemon of ${this.name}`).pause(during);
  }

  async restartDaemon(signal: NodeJS.Signals = "SIGTERM"): Promise<void> {
    await this.killDaemon(signal);
    await this.startDaemon(this.#daemonOptions);
  }

  /** Stops the daemon and starts another version of it, as an upgrade does. */
  async replaceDaemon(program: string): Promise<void> {
    await this.stopDaemon();
    await this.startDaemon({ ...this.#daemonOptions, program });
  }

  /** The daemon's process ID outside the host's PID namespace. */
  daemonPid(): number {
    return started(this.#daemon, `the daemon of ${this.name}`).pid;
  }

  /** The daemon's log, of all its starts. */
  daemonLog(): string {
    return started(this.#daemon, `the daemon of ${this.name}`).output();
  }

  /** Boots a crashed host again with its data. The Engine and the daemon start in parallel, if they ran before. */
  async restart(options: RestartOptions = {}): Promise<void> {
    const { engine = this.#engine !== undefined, daemon = this.#daemon !== undefined } = options;
    await this.boot();
    const starting = [
      ...(daemon ? [this.startDaemon(this.#daemonOptions)] : []),
      ...(engine ? [this.startEngine()] : []),
    ];
    await Promise.all(starting);
  }

  #cli(socket: string, args: readonly string[], options: CliOptions): Promise<RunResult> {
    const newest = this.init.root === undefined ? DOCKER_CLIS[0] : undefined;
    const { cli = newest ?? "docker", ...rest } = options;
    return this.exec([cli, "-H", `unix://${socket}`, ...args], rest);
  }
}

function started(service: Service | undefined, what: string): Service {
  if (service === undefined) throw new ConflictError(`${what} has not been started`);
  return service;
}

/** Waits until the server answers. Throws if it ends first. */
async function answering(
  program: string,
  server: Service,
  socket: string,
  timeoutMs: number,
): Promise<void> {
  const what = `${program} to answer on ${socket}`;
  await until(async () => !server.running || (await answersPing(socket)), { what, timeoutMs });
  if (server.running) return;
  const status = await server.exited;
  throw new LabError(`${program} ended with status ${status}:\n${lastLines(server.output())}`);
}

function succeeded(argv: readonly string[], result: RunResult): string {
  if (result.code !== 0) throw new CommandError(argv, result.code, result.stderr || result.stdout);
  return result.stdout;
}

/** Docker prints one JSON document, or with `--format '{{json .}}'` one object per line. */
function parseJson(text: string): unknown {
  try {
    return JSON.parse(text) as unknown;
  } catch {
    return text
      .split("\n")
      .filter((line) => line.trim() !== "")
      .map((line) => JSON.parse(line) as unknown);
  }
}
