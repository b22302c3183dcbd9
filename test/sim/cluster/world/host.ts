/** A simulated machine: its processes, its disk and its clock. */
import { fork } from "./chance.ts";
import { Disk } from "./disk.ts";
import { SimProcess } from "./process.ts";
import type { World } from "./world.ts";

/** The time of day at which every run begins. */
const EPOCH_MS = Date.UTC(2030, 0, 1);

export class Host {
  readonly world: World;
  readonly name: string;
  readonly address: string;
  readonly disk: Disk;
  readonly processes = new Set<SimProcess>();
  /** The error of this host's time of day. */
  wallClockOffsetMs = 0;
  /** How often its programs have listed the interfaces. A real listing is slow on a host with many containers. */
  interfaceListings = 0;
  /** The host to which the kernel's routes bring a packet for an address that is no host's own. */
  route: (address: string) => Host | undefined = () => undefined;
  #isUp = true;
  #isPaused = false;

  constructor(world: World, name: string, address: string) {
    this.world = world;
    this.name = name;
    this.address = address;
    this.disk = new Disk(fork(world.random), () => world.now);
    world.network.attach(this);
  }

  get isUp(): boolean {
    return this.#isUp;
  }

  /** Whether its kernel sends and receives packets. */
  get isRunning(): boolean {
    return this.#isUp && !this.#isPaused;
  }

  get timeOfDay(): number {
    return Math.floor(EPOCH_MS + this.world.now + this.wallClockOffsetMs);
  }

  /** Starts a process. It lives until it is killed, also after `main` has returned. */
  spawn(program: string, main: (process: SimProcess) => unknown): SimProcess {
    const process = new SimProcess(this, program);
    this.processes.add(process);
    process.onExit(() => this.processes.delete(process));
    if (!this.#isUp) process.kill();
    if (this.#isPaused) process.pause();
    process.post(0, () => void main(process));
    return process;
  }

  /** Ends all processes. Their peers get no packet about it, and the disk loses what was not synced. */
  powerOff(): void {
    this.#isUp = false;
    this.#isPaused = false;
    for (const process of this.processes) process.kill();
    this.disk.losePower();
  }

  powerOn(): void {
    this.#isUp = true;
  }

  /** Stops the whole machine, as a hypervisor does. */
  pause(): void {
    if (!this.isRunning) return;
    this.#isPaused = true;
    for (const process of this.processes) process.pause();
  }

  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    for (const process of this.processes) process.resume();
  }
}
