/** The programs in containers, as the agent sees them in /proc and as clients reach them. */
import type { ContainerConfig } from "../../../../src/node/engine/engine.ts";
import type { FakeProgram } from "../../../../src/node/engine/testing/fake-engine.ts";
import type { Host } from "../world/host.ts";
import { currentProcess } from "../world/process.ts";

/** Programs listen on this port, unless their image has another. */
export const TARGET_PORT = 80;

export interface Image
  extends Pick<
    FakeProgram,
    "codeOnSignal" | "imageVolumes" | "output" | "startError" | "writesFiles"
  > {
  /** The longest time from the start until the program listens. */
  readonly startMs: number;
  /** The longest time from the stop signal to its end. */
  readonly stopMs: number;
  /** The program listens on this port, and refuses the clients of its target port. */
  readonly otherPort?: number;
  /** The result of its health check, if it has one. */
  readonly health?: "healthy" | "unhealthy";
  /** The program exits with this code instead of listening. */
  readonly exitCode?: number;
}

/** The images of the registry. */
export const IMAGES: Readonly<Record<string, Image>> = {
  "quick:latest": { startMs: 50, stopMs: 20 },
  "database:latest": { startMs: 50, stopMs: 20, imageVolumes: ["/data"] },
  "idle:latest": { startMs: 50, stopMs: 20, writesFiles: false },
  "slow:latest": { startMs: 3_000, stopMs: 3_000 },
  "checked:latest": { startMs: 2_000, stopMs: 500, health: "healthy" },
  "late:latest": { startMs: 100_000, stopMs: 20 },
  "elsewhere:latest": { startMs: 50, stopMs: 20, otherPort: 8000 },
  "once:latest": { startMs: 3_000, stopMs: 20, exitCode: 0 },
  "long:latest": { startMs: 25_000, stopMs: 5_000, exitCode: 0 },
  "broken:latest": { startMs: 3_000, stopMs: 20, exitCode: 1 },
};

const LISTEN = "0A";
const ESTABLISHED = "01";

/** The first process of a running container. */
export class Program {
  readonly host: Host;
  readonly config: ContainerConfig;
  readonly pid: number;
  readonly startedAt: number;
  /** A program that hangs answers no request and ignores its stop signal. */
  isHanging = false;
  /** The clients' ports of open connections. */
  readonly #clients = new Set<number>();
  readonly #onEnd = new Set<() => void>();
  readonly #group: string;
  #cpuMs = 0;
  #isListening = false;
  #otherPort: number | undefined;
  #hasEnded = false;

  constructor(host: Host, config: ContainerConfig, containerID: string, pid: number) {
    this.host = host;
    this.config = config;
    this.pid = pid;
    this.startedAt = host.world.now;
    this.#files.mkdir(`/proc/${pid}/net/sctp`, { recursive: true });
    this.#files.writeFile(`/proc/${pid}/cgroup`, `0::/docker/${containerID}\n`);
    this.#group = `/sys/fs/cgroup/docker/${containerID}`;
    const groups = host.disk.filesAt("/sys");
    groups.mkdir(this.#group, { recursive: true });
    groups.writeFile(`${this.#group}/memory.current`, "0\n");
    groups.writeFile(`${this.#group}/memory.stat`, "inactive_file 0\n");
    this.compute(0);
    for (const table of ["tcp6", "udp", "udp6", "if_inet6", "sockstat6", "sctp/eps", "sctp/assocs"])
      this.#write(table, "");
    this.#writeSockets();
  }

  /** The name of the task's service. */
  get service(): string {
    return this.config.name.slice(0, this.config.name.indexOf("."));
  }

  /** Its address in the ingress network. */
  get meshAddress(): string | undefined {
    return this.config.networks?.find(({ isMesh }) => isMesh)?.addresses[0];
  }

  get isListening(): boolean {
    return this.#isListening;
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  listen(isListening: boolean): void {
    this.#isListening = isListening && !this.#hasEnded;
    this.#writeSockets();
  }

  /** Adds CPU time to its control group. */
  compute(ms: number): void {
    this.#cpuMs += ms;
    const stat = `usage_usec ${Math.round(1_000 * this.#cpuMs)}\n`;
    this.host.disk.filesAt("/sys").writeFile(`${this.#group}/cpu.stat`, stat);
  }

  listenElsewhere(port: number): void {
    this.#otherPort = port;
    this.#writeSockets();
  }

  /** Opens a connection. Returns the function that closes it. */
  accept(clientPort: number): () => void {
    this.#clients.add(clientPort);
    this.#writeSockets();
    return () => {
      this.#clients.delete(clientPort);
      this.#writeSockets();
    };
  }

  /** Resolves at the program's end, or after this time. */
  async untilEnded(timeoutMs: number): Promise<void> {
    const caller = currentProcess();
    const { promise, resolve } = Promise.withResolvers<void>();
    const wake = () => void caller.post(0, resolve);
    this.#onEnd.add(wake);
    caller.post(timeoutMs, resolve);
    await promise;
    this.#onEnd.delete(wake);
  }

  end(): void {
    this.#isListening = false;
    this.#hasEnded = true;
    for (const wake of this.#onEnd) wake();
    this.#files.rm(`/proc/${this.pid}`, { recursive: true, force: true });
  }

  get #files() {
    return this.host.disk.filesAt("/proc");
  }

  #writeSockets(): void {
    const lines = [...this.#clients].map((port) =>
      socketLine(`0163A8C0:${hex(port)}`, ESTABLISHED),
    );
    if (this.#isListening) lines.unshift(socketLine("00000000:0000", LISTEN));
    if (this.#otherPort) lines.unshift(socketLine("00000000:0000", LISTEN, this.#otherPort));
    this.#write("tcp", ["sl local_address rem_address st", ...lines].join("\n"));
    this.#write("sockstat", `TCP: inuse ${lines.length}\nUDP: inuse 0\n`);
  }

  #write(table: string, text: string): void {
    if (!this.#hasEnded) this.#files.writeFile(`/proc/${this.pid}/net/${table}`, text);
  }
}

const hex = (port: number) => port.toString(16).toUpperCase().padStart(4, "0");

/** In the format of proc_net_tcp(5). */
function socketLine(remote: string, state: string, port = TARGET_PORT): string {
  return `0: 00000000:${hex(port)} ${remote} ${state} 0:0 00:0 0 0 0 1`;
}
