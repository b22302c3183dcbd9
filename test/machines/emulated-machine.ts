/** A QEMU machine on the lab's LAN, with its own kernel, disk and virtio network card. Commands reach it by SSH. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { imageArchive } from "../../src/lab/images.ts";
import { keepLog } from "../../src/lab/kept-logs.ts";
import type { Lab } from "../../src/lab/lab.ts";
import { LAN_PREFIX_IPV4, type Lan, lanAddress, portOf, type Tap } from "../../src/lab/lan.ts";
import { TIED } from "../../src/lab/namespaces.ts";
import { type RunOptions, type RunResult, run, runOk, Service } from "../../src/lab/process.ts";
import { captured } from "../kernel/members.ts";
import { FOLLOW_JOURNAL, System } from "../release/system.ts";
import { type Disk, makeDisk } from "./disk.ts";
import { withKVMOrSlowClock } from "./slow-clock.ts";

const FIRST_ADDRESS = 100;
/** With several emulated processors, V8's threads crash Node.js. */
const HARDWARE = [
  ...["-nodefaults", "-machine", "q35", "-smp", "1", "-m", "2G"],
  ...["-cpu", "Westmere", "-device", "virtio-rng-pci", "-display", "none", "-serial", "stdio"],
];
const KERNEL_OPTIONS = [
  "root=/dev/vda ro console=ttyS0 quiet",
  // The kernel's tests of its timers fail when the emulator has to wait for a processor.
  "no_timer_check tsc=reliable",
  // Page table isolation would empty the emulator's TLB at each system call.
  "mitigations=off",
  // Programs keep their addresses, so the emulator translates them only once.
  "norandmaps",
].join(" ");
const SSH_OPTIONS = [
  ...["BatchMode=yes", "IdentityAgent=none", "LogLevel=ERROR", "KexAlgorithms=curve25519-sha256"],
  ...["StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null", "ServerAliveInterval=30"],
].flatMap((option) => ["-o", option]);
const BOOT_ID = "cat /proc/sys/kernel/random/boot_id";

interface Parts {
  readonly lan: Lan;
  readonly tap: Tap;
  readonly disk: Disk;
  readonly keyFile: string;
  /** Receives the serial console. */
  readonly logFile: string;
  readonly journalFile: string;
}

export class EmulatedMachine extends System {
  readonly #parts: Parts;
  #emulator: Service | undefined;

  private constructor(name: string, ip: string, parts: Parts) {
    super(name, ip);
    this.#parts = parts;
  }

  /** The machine is off. It has the name and address of the lab's host with this number, in the /24 of `prefix`. */
  static async create(
    { lan, runDir, dataDir }: Lab,
    number: number,
    prefix: string,
  ): Promise<EmulatedMachine> {
    const [name, address] = [`n${number}`, lanAddress(FIRST_ADDRESS + number - 1)];
    const [keyFile, logFile] = [join(runDir, `${name}.key`), join(runDir, `${name}.log`)];
    const journalFile = join(runDir, `${name}.daemon.log`);
    for (const file of [logFile, journalFile]) keepLog(file);
    await runOk(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", keyFile]);
    const authorizedKey = readFileSync(`${keyFile}.pub`, "utf8");
    const [ip, router] = [address.ipv4.replace(LAN_PREFIX_IPV4, prefix), `${prefix}.1`];
    const disk = await makeDisk(join(dataDir, `${name}.img`), { name, ip, router, authorizedKey });
    const tap = await lan.addTap(name, address);
    return new EmulatedMachine(name, ip, { lan, tap, disk, keyFile, logFile, journalFile });
  }

  /** Resolves when all units have started. */
  async powerOn(): Promise<void> {
    const { lan, tap, disk, logFile } = this.#parts;
    const qemu = [
      ...["qemu-system-x86_64", ...HARDWARE],
      ...["-kernel", disk.kernel, "-initrd", disk.initrd, "-append", KERNEL_OPTIONS],
      ...["-drive", `file=${disk.file},format=raw,if=virtio,cache=unsafe`],
      ...["-netdev", `tap,id=lan,ifname=${tap.name},script=no,downscript=no`],
      ...["-device", `virtio-net-pci,netdev=lan,mac=${tap.mac},romfile=`],
    ];
    this.#emulator = await Service.start(lan.enter([...TIED, ...withKVMOrSlowClock(qemu)]), {
      logFile,
    });
    await this.#started();
  }

  /** The machine loses all data that its kernel has not written to the disk. */
  async cutPower(): Promise<void> {
    await this.#emulator?.end("SIGKILL");
  }

  async reboot(): Promise<void> {
    const before = await this.sh(BOOT_ID);
    await this.run(["systemctl", "reboot"]); // the connection may end before the command
    await this.shows(BOOT_ID, new RegExp(`^(?!${before})`));
    await this.#started();
  }

  async loadImages(): Promise<void> {
    for (const image of ["nginx", "busybox"] as const)
      await this.sh("docker load", { stdin: readFileSync(await imageArchive(image)) });
  }

  /** Counts the frames with the requests' text between this machine and its peer. A client's own frames do not count. */
  async readableFrames(peer: EmulatedMachine, work: () => Promise<void>): Promise<number> {
    const { lan, logFile } = this.#parts;
    const spawn = (argv: readonly string[]) =>
      Service.start(lan.enter([...TIED, ...argv]), { logFile: `${logFile}.capture-${Date.now()}` });
    const senders = [this, peer].map((machine) => machine.#parts.tap.mac);
    const { frames, readable } = await captured({ spawn }, work, portOf(this.name), senders);
    assert.ok(frames > 0, "the capture has seen no frame");
    return readable;
  }

  run(argv: readonly string[], options: RunOptions = {}): Promise<RunResult> {
    return run(this.#ssh(argv), options);
  }

  #ssh(argv: readonly string[]): readonly string[] {
    const { lan, keyFile } = this.#parts;
    // SSH passes one line to a shell.
    const line = argv.map((word) => `'${word.replaceAll("'", "'\\''")}'`).join(" ");
    const ssh = ["ssh", "-F", "none", "-i", keyFile, ...SSH_OPTIONS, `root@${this.ip}`, line];
    return lan.enter([...TIED, ...ssh]);
  }

  async #started(): Promise<void> {
    await this.shows("systemctl is-system-running --wait || systemctl --failed", /^running$/);
    await Service.start(this.#ssh(FOLLOW_JOURNAL), { logFile: this.#parts.journalFile });
  }
}
