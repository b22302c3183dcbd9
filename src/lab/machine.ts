/**
 * A machine on the lab's LAN: its namespaces, its programs and its faults. Clients are machines. Hosts are machines
 * with an Engine and a Weft daemon (host.ts).
 */

import { existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { ConflictError } from "../base/errors.ts";
import { isOfIPv6 } from "../base/net/ip-address.ts";
import { makeCgroups, removeCgroups, thawCgroups } from "./cgroup.ts";
import { HOLDER_FILE, REPOSITORY } from "./directories.ts";
import { type Lan, type LanAddress, type LossDirection, ROUTER_IPV4 } from "./lan.ts";
import { Namespaces } from "./namespaces.ts";
import type { Place, SpawnOptions } from "./place.ts";
import { type RunOptions, type RunResult, run, runOk, Service } from "./process.ts";
import { markOf } from "./process-mark.ts";
import { SYNC_DELAY_FILE, withDelayedSyncs } from "./slow-disk.ts";
import { traced } from "./trace.ts";

export interface MachineInit {
  readonly labId: string;
  readonly name: string;
  readonly address: LanAddress;
  /** The directory of sockets and logs. Its `run` is the machine's /run. */
  readonly runDir: string;
  /** The data of the Engine and of Weft, which survives a crash. */
  readonly dataDir: string;
  readonly lan: Lan;
  /** Every machine of the lab, for /etc/hosts. */
  readonly neighbours: readonly Neighbour[];
  /** A root file system in place of this machine's files. */
  readonly root?: string | undefined;
  /** The directory of the new Engine's programs (engines.ts), if the machine runs that one. */
  readonly newEngine?: string | undefined;
  /** With `root`: whether the lab's machine sees no files of the real one. */
  readonly isIsolated?: boolean | undefined;
  /** Whether the machine has a user namespace, as an unprivileged LXC container does. */
  readonly isUnprivileged?: boolean | undefined;
  /** Whether `slowDisk` works. Each sync of a spawned program then passes another process. */
  readonly canSlowDisk?: boolean | undefined;
  /** Further files by their path under /etc, one directory deep at most. Every boot writes them. */
  readonly etc?: Readonly<Record<string, string>>;
}

export interface Neighbour {
  readonly name: string;
  readonly address: LanAddress;
}

export class Machine implements Place {
  readonly name: string;
  readonly address: LanAddress;
  readonly runDir: string;
  protected readonly init: MachineInit;
  #namespaces: Namespaces | undefined;
  #spawned = 0;

  constructor(init: MachineInit) {
    this.init = init;
    this.name = init.name;
    this.address = init.address;
    this.runDir = init.runDir;
  }

  /** The machine's IPv4 address on the LAN. */
  get ip(): string {
    return this.address.ipv4;
  }

  get ipv6(): string {
    return this.address.ipv6;
  }

  get isUp(): boolean {
    return this.#namespaces?.alive === true;
  }

  /** The process that holds the machine's namespaces. `nsenter -t PID -m -u -i -n -p` opens a shell there. */
  get pid(): number {
    return this.namespaces.pid;
  }

  /** The outside path of a file in the machine. Paths below /run are short enough for sockets. */
  path(inside: string): string {
    if (inside.startsWith("/run/")) return join(this.runDir, inside);
    if (inside.startsWith("/var/run/")) return join(this.runDir, inside.slice("/var".length));
    return join(`/proc/${this.pid}/root`, inside);
  }

  /** Boots the machine: namespaces, file systems, LAN. Its data directory keeps its content. */
  async boot(): Promise<void> {
    if (this.isUp) throw new ConflictError(`machine ${this.name} is already up`);
    await traced(`${this.name}: boot`, async () => {
      const dirs = this.#emptyRun();
      const cgroups = makeCgroups(this.init.labId, this.name);
      const logFile = join(this.runDir, "boot.log");
      const { name: hostname } = this;
      const { root, isIsolated, isUnprivileged } = this.init;
      this.#namespaces = await Namespaces.create({
        hostname,
        cgroups,
        logFile,
        root,
        isIsolated,
        isUnprivileged,
        ...dirs,
      });
      this.#writeMarks();
      this.#writeEtc();
      await this.init.lan.attach(this.name, this.#namespaces, this.address);
    });
  }

  /** Runs a program in the machine. Resolves with any exit status, and rejects only if the program cannot run. */
  exec(argv: readonly string[], options: RunOptions = {}): Promise<RunResult> {
    return run(this.namespaces.enter(argv), options);
  }

  /** Runs a program that must succeed. Resolves with its output. */
  execOk(argv: readonly string[], options: RunOptions = {}): Promise<string> {
    return runOk(this.namespaces.enter(argv), options);
  }

  /** Starts a program that runs until the test or the machine ends it. */
  spawn(argv: readonly string[], options: SpawnOptions = {}): Promise<Service> {
    const name = options.name ?? `${(argv[0] ?? "").split("/").at(-1)}-${++this.#spawned}`;
    const logFile = this.logFile(name);
    const env = options.env ?? {};
    const command = this.init.canSlowDisk === true ? withDelayedSyncs(argv) : argv;
    return Service.start(this.namespaces.enter(command), { logFile, env, forks: true });
  }

  logFile(name: string): string {
    return join(this.runDir, `${name}.log`);
  }

  /** Connects the machine to a second network until its next boot: eth1 with an address such as "10.7.0.100/24". */
  async addLink(cidr: string): Promise<void> {
    await this.init.lan.attachSecond(this.name, this.namespaces, cidr);
  }

  /** Adds an address such as "192.168.99.150/24" to eth0. */
  async addAddress(cidr: string): Promise<void> {
    const nodad = isOfIPv6(cidr) ? ["nodad"] : [];
    await this.execOk(["ip", "addr", "add", cidr, "dev", "eth0", ...nodad]);
  }

  async removeAddress(cidr: string): Promise<void> {
    await this.execOk(["ip", "addr", "del", cidr, "dev", "eth0"]);
  }

  /** Unplugs the network cable. The machine keeps running without carrier. */
  async cut(): Promise<void> {
    await this.init.lan.setLink(this.name, "down");
  }

  async reconnect(): Promise<void> {
    await this.init.lan.setLink(this.name, "up");
  }

  /** Drops this percentage of the machine's packets on the LAN. 0 ends this. */
  async loss(percent: number, options: { readonly direction?: LossDirection } = {}): Promise<void> {
    await this.init.lan.setLoss(this.name, percent, options.direction ?? "both");
  }

  /** Delays each sync of the machine's spawned programs by this time. 0 ends this. */
  slowDisk(syncMs: number): void {
    if (this.init.canSlowDisk !== true) throw new ConflictError("the lab lacks canSlowDisk");
    // A reader must not find the file empty.
    const file = this.path(SYNC_DELAY_FILE);
    writeFileSync(`${file}.new`, String(syncMs));
    renameSync(`${file}.new`, file);
  }

  /** Simulates a power loss. The machine leaves the LAN first, so that its programs cannot send a last packet. */
  async crash(): Promise<void> {
    await traced(`${this.name}: crash`, async () => {
      await this.init.lan.detach(this.name);
      await this.halt();
    });
  }

  /** Kills all programs of the machine and removes its namespaces. Its directories stay. */
  async halt(): Promise<void> {
    thawCgroups(this.init.labId, this.name);
    await this.#namespaces?.destroy();
    this.#namespaces = undefined;
    removeCgroups(this.init.labId, this.name);
  }

  protected get namespaces(): Namespaces {
    if (this.#namespaces === undefined) throw new ConflictError(`machine ${this.name} is down`);
    return this.#namespaces;
  }

  /** Empties /run for a boot, as on a real machine. Logs and data stay. */
  #emptyRun() {
    const { runDir: own, dataDir } = this.init;
    const dirs = {
      runDir: join(own, "run"),
      layersDir: join(own, "layers"),
      dockerDir: join(dataDir, "docker"),
      containerdDir: join(dataDir, "containerd"),
      weftDir: join(dataDir, "weft"),
    };
    rmSync(dirs.runDir, { recursive: true, force: true });
    for (const dir of Object.values(dirs)) mkdirSync(dir, { recursive: true });
    mkdirSync(join(dirs.runDir, "lock"));
    return dirs;
  }

  /** Writes the files that sweep.ts needs, and a script for users: `sh /run/weft-lab/ID/n1/enter weft mesh`. */
  #writeMarks(): void {
    writeFileSync(join(this.runDir, HOLDER_FILE), JSON.stringify(markOf(this.pid)));
    const console = this.namespaces.enter([]).join(" ");
    const path = `export PATH="${REPOSITORY}/bin:$PATH"`;
    writeFileSync(join(this.runDir, "enter"), `${path}\nexec ${console} "\${@:-bash}"\n`);
  }

  #writeEtc(): void {
    const etc = this.path("/etc");
    const neighbours = this.init.neighbours.flatMap(({ name, address }) => [
      `${address.ipv4}\t${name}`,
      ...(this.init.lan.ipv6 ? [`${address.ipv6}\t${name}`] : []),
    ]);
    const hosts = ["127.0.0.1\tlocalhost", "::1\tlocalhost ip6-localhost", ...neighbours];
    const files = {
      hostname: `${this.name}\n`,
      hosts: `${hosts.join("\n")}\n`,
      // The LAN's gateway refuses DNS queries, so that lookups fail at once.
      "resolv.conf": `nameserver ${ROUTER_IPV4}\n`,
      ...this.init.etc,
    };
    for (const [file, content] of Object.entries(files)) {
      // Node.js's recursive mkdir never returns below /proc/PID of a process that has ended.
      const dir = dirname(join(etc, file));
      if (!existsSync(dir)) mkdirSync(dir);
      rmSync(join(etc, file), { force: true }); // it may be a link into this machine's /run
      writeFileSync(join(etc, file), content);
    }
  }
}
