/**
 * A host's Docker Engine: the fake Engine, with operations that take time. Its containers get links from the keeper, and
 * run programs. It passes the Engine's contract in units/engine.cases.ts.
 */
import { createServer } from "node:http";
import type { Random } from "../../../../src/base/random.ts";
import type { FakeKeeper } from "../../../../src/node/agent/testing/fakes.ts";
import type { PlaceholderNetwork } from "../../../../src/node/engine/engine.ts";
import { FakeEngine, type FakeOperation } from "../../../../src/node/engine/testing/fake-engine.ts";
import type { LocalNetwork } from "../../../../src/shared/cluster/objects.ts";
import { TASK_LINK_PREFIX } from "../../../../src/shared/mesh/kernel-names.ts";
import * as net from "../platform/net.ts";
import { duration, fork } from "../world/chance.ts";
import type { Host } from "../world/host.ts";
import { currentProcess } from "../world/process.ts";
import { IMAGES, type Image, Program } from "./programs.ts";

export const ENGINE_SOCKET = "/var/run/docker.sock";

/** The longest time of each operation. */
const OPERATION_MS: Readonly<Record<FakeOperation, number>> = {
  ensureImage: 200,
  ensureNetwork: 20,
  create: 100,
  start: 300,
  stop: 20,
  remove: 100,
};
/** The time from the first listening socket to the result of a health check. */
const HEALTHY_MS = 500;

export class SimEngine extends FakeEngine {
  /** The running programs, by task. */
  readonly programs = new Map<string, Program>();
  /** Operations take this many times as long, as on a busy host. */
  slowness = 1;
  /** Called before a program gets its stop signal from the daemon. */
  onStop: (program: Program) => void = () => {};
  onStart: (program: Program) => void = () => {};
  readonly #host: Host;
  readonly #keeper: FakeKeeper;
  readonly #images: typeof IMAGES;
  readonly #random: Random;
  readonly #vnis = new Map<string, number | undefined>();
  #lastPid = 1_000;

  constructor(host: Host, keeper: FakeKeeper, images = IMAGES) {
    super({
      images: Object.keys(images),
      program: ({ image }) => {
        // The program's end and its health come later, in `#run`.
        const { exitCode: _exitCode, health, ...atStart } = images[image] as Image;
        return { ...atStart, health: health === undefined ? "none" : "starting" };
      },
      before: (operation) => this.#take(OPERATION_MS[operation] * this.slowness),
    });
    this.#host = host;
    this.#keeper = keeper;
    this.#images = images;
    this.#random = fork(host.world.random);
  }

  /** Answers the two requests with which Weft's API finds the Engine's version. */
  listen(): void {
    const version = JSON.stringify({ ApiVersion: "1.51", MinAPIVersion: "1.24" });
    const http = createServer((request, response) => {
      const isKnown = request.url === "/_ping" || request.url === "/version";
      response.writeHead(isKnown ? 200 : 404, { Server: "Docker" }).end(isKnown ? version : "{}");
    });
    net.createServer((socket) => http.emit("connection", socket)).listen(ENGINE_SOCKET);
  }

  override async ensureNetwork(network: PlaceholderNetwork): Promise<void> {
    await super.ensureNetwork(network);
    this.#vnis.set(network.name, network.overlay?.vni);
  }

  override async ensureLocalNetwork(network: LocalNetwork): Promise<void> {
    await super.ensureLocalNetwork(network);
    currentProcess().note(`local network ${JSON.stringify(network)}`);
  }

  override async start(containerID: string): Promise<void> {
    await super.start(containerID);
    const container = this.containers.get(containerID);
    if (container?.state.phase !== "running" || this.programs.has(container.state.taskID)) return;
    const program = new Program(this.#host, container.config, containerID, ++this.#lastPid);
    container.state = { ...container.state, pid: program.pid };
    this.programs.set(program.config.taskID, program);
    this.#note(program, "starts");
    this.onStart(program);
    this.#connect();
    void this.#run(program);
  }

  override async stop(containerID: string, init?: { readonly stopGraceMs: number }) {
    const program = this.programs.get((await this.inspect(containerID))?.taskID ?? "");
    if (program === undefined) return;
    const { taskID } = program.config;
    const { stopGraceMs } = init ?? program.config;
    this.#note(program, "gets its stop signal");
    this.onStop(program);
    this.signal(taskID);
    program.listen(false);
    const { stopMs, codeOnSignal = 0 } = this.#imageOf(program);
    const neededMs = program.isHanging
      ? Number.POSITIVE_INFINITY
      : duration(this.#random, stopMs / 10, stopMs);
    await program.untilEnded(Math.min(neededMs, stopGraceMs));
    if (!program.hasEnded) this.exit(taskID, neededMs > stopGraceMs ? 137 : codeOnSignal);
  }

  override async remove(containerID: string): Promise<void> {
    const state = await this.inspect(containerID);
    if (state !== undefined) this.exit(state.taskID, 137);
    await super.remove(containerID);
  }

  override signal(taskID: string, signal = "15"): void {
    this.#keeper.signals.push({ taskID, signal });
    super.signal(taskID, signal);
  }

  override exit(taskID: string, exitCode: number): void {
    const program = this.programs.get(taskID);
    if (program === undefined) return;
    this.#note(program, `exits with ${exitCode}`);
    program.end();
    this.programs.delete(taskID);
    this.#connect();
    super.exit(taskID, exitCode);
  }

  /** Ends all programs without an event. The next Engine finds their containers as exited. */
  losePower(): void {
    for (const program of this.programs.values()) program.end();
    this.programs.clear();
    this.forgetEvents();
    this.#keeper.endpoints = [];
    for (const container of this.containers.values()) {
      const { pid: _pid, sandboxKey: _sandboxKey, ...state } = container.state;
      if (state.phase === "running")
        container.state = { ...state, phase: "exited", health: "none", exitCode: 255 };
    }
  }

  async #run(program: Program): Promise<void> {
    const { startMs, exitCode, health, otherPort } = this.#imageOf(program);
    const { taskID } = program.config;
    await this.#take(startMs);
    if (program.hasEnded) return;
    if (exitCode !== undefined) return this.exit(taskID, exitCode);
    if (otherPort !== undefined) return program.listenElsewhere(otherPort);
    program.listen(true);
    if (health === undefined) return;
    await this.#take(HEALTHY_MS);
    if (program.isListening) this.setHealth(taskID, health);
  }

  /** Gives the keeper the links of the running containers, as the Engine's calls to its plugin do. */
  #connect(): void {
    this.#keeper.endpoints = [...this.programs.values()].flatMap(({ config, pid }) =>
      (config.networks ?? []).map(({ name, addresses: [address = ""] }, index) => {
        const vni = this.#vnis.get(name);
        const link = `${TASK_LINK_PREFIX}${pid}-${index}`;
        const sandboxKey = `/netns/${config.taskID}`;
        const endpoint = { networkID: name, endpointID: link, address, link, sandboxKey };
        return { ...endpoint, state: "joined", ...(vni === undefined ? {} : { vni }) } as const;
      }),
    );
    this.#keeper.setAvailable(true);
  }

  #take(longestMs: number): Promise<void> {
    return this.#host.world.sleep(duration(this.#random, longestMs / 10, longestMs));
  }

  #note({ config }: Program, what: string): void {
    currentProcess().note(`${config.name} (${config.image}) ${what}`);
  }

  #imageOf({ config }: Program): Image {
    return this.#images[config.image] as Image;
  }
}
