/** A lab host that runs its own systemd, as an installed Debian does. */
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, readlinkSync } from "node:fs";
import type { Host } from "../../src/lab/host.ts";
import { type RunOptions, type RunResult, run, Service } from "../../src/lab/process.ts";
import { until } from "../../src/lab/until.ts";
import { FOLLOW_JOURNAL, System, succeeded } from "./system.ts";

const BOOT_MS = 120_000;
const COMMAND_MS = 600_000;
const APT_GET = ["apt-get", "-q", "-y", "-o", "Dpkg::Use-Pty=0"];

/**
 * Prepares what systemd expects, then becomes it. A host that sees this machine's /tmp must not boot, because systemd
 * deletes the files in there. It gets devices of its own, and leaves the kernel's settings alone, which all hosts share.
 */
const INIT = `
set -eu
if grep -q ' /tmp ' /proc/self/mountinfo; then echo "/tmp is shared with another machine"; exit 1; fi
for group in /sys/fs/cgroup/*/cgroup.procs; do echo $$ > "$group"; done
mount -t tmpfs -o mode=755 tmpfs /mnt
for name in null zero full random urandom tty; do touch /mnt/$name; mount --bind /dev/$name /mnt/$name; done
mkdir /mnt/pts /mnt/shm
mount -t devpts -o newinstance,ptmxmode=0666 devpts /mnt/pts
ln -s pts/ptmx /mnt/ptmx
ln -s /proc/self/fd /mnt/fd
mount -t tmpfs tmpfs /mnt/shm
umount -l /dev
mount --move /mnt /dev
for unit in systemd-sysctl systemd-modules-load systemd-binfmt; do ln -sf /dev/null /etc/systemd/system/$unit.service; done
exec env -i container=lab SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE=1 PATH=/usr/sbin:/usr/bin:/sbin:/bin /sbin/init
`;

export class BootedHost extends System {
  readonly host: Host;
  /** The systemd process as seen from outside. */
  #init = 0;

  private constructor(host: Host) {
    super(host.name, host.ip);
    this.host = host;
  }

  /** Starts systemd as process 1 of a PID namespace; resolves when the system is up. */
  static async boot(host: Host): Promise<BootedHost> {
    const booted = new BootedHost(host);
    await booted.#boot();
    return booted;
  }

  /** Shuts systemd down, and starts it again with an empty /run. The network namespace keeps its links and rules. */
  async reboot(): Promise<void> {
    await this.run(["systemctl", "exit"]);
    await until(() => !existsSync(`/proc/${this.#init}`), { what: "systemd to end" });
    await this.host.execOk(["find", "/run", "-mindepth", "1", "-delete"]);
    await this.#boot();
  }

  async #boot(): Promise<void> {
    const { host } = this;
    const unshare = ["unshare", "--pid", "--fork", "--mount", "--mount-proc", "--kill-child=KILL"];
    const service = await host.spawn([...unshare, "sh", "-c", INIT], { name: "init" });
    const look = () => {
      if (!service.running) throw new Error(`systemd cannot start: ${service.output()}`);
      return childOf(service);
    };
    this.#init = await until(look, { what: "systemd to start" });
    const isUp = async () => {
      const { stdout } = await this.run(["systemctl", "is-system-running"]);
      return ["running", "degraded"].includes(stdout.trim());
    };
    await until(isUp, { what: `the system of ${host.name} to be up`, timeoutMs: BOOT_MS });
    // A shutdown suspends all processes. A waiting nsenter would stay suspended, and keep the namespace from ending.
    const enter = ["nsenter", "-t", String(this.#init), "-r", "-m", "-p", "setsid", "--fork"];
    await Service.start([...enter, ...FOLLOW_JOURNAL], { logFile: host.logFile("daemon") });
  }

  /** The process ID of `weft daemon` or `weft keeper`, as seen from outside. */
  pidOfWeft(command: "daemon" | "keeper"): number {
    const namespaceOf = (pid: number | string) => readlinkSync(`/proc/${pid}/ns/pid`);
    const isIt = (pid: string) => {
      try {
        const argv = readFileSync(`/proc/${pid}/cmdline`, "utf8");
        return (
          argv.includes(`main.js\0${command}\0`) && namespaceOf(pid) === namespaceOf(this.#init)
        );
      } catch {
        return false; // it has ended, or is no process
      }
    };
    return Number(readdirSync("/proc").find(isIt) ?? assert.fail(`no ${command} runs`));
  }

  run(argv: readonly string[], options: RunOptions = {}): Promise<RunResult> {
    return this.#enter(["-m", "-u", "-i", "-n", "-p"], argv, options);
  }

  apt(...args: readonly string[]): Promise<string> {
    return this.runOk([...APT_GET, ...args]);
  }

  /** Runs apt with this machine's network, to reach a registry. Not for removals, which change the host's own network. */
  async aptOnline(...args: readonly string[]): Promise<string> {
    const argv = [...APT_GET, ...args];
    return succeeded(argv, await this.#enter(["-m", "-u", "-i", "-p"], argv, {}));
  }

  /** Runs commands with this machine's network, to reach a registry. */
  async shOnline(commands: string): Promise<string> {
    const argv = ["sh", "-ec", commands];
    return succeeded(argv, await this.#enter(["-m", "-u", "-i", "-p"], argv, {}));
  }

  #enter(namespaces: readonly string[], argv: readonly string[], options: RunOptions) {
    const enter = ["nsenter", "-t", String(this.#init), "-r", ...namespaces, "--"];
    const environment = ["PATH=/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND=noninteractive"];
    const bare = ["/usr/bin/env", "-i", "HOME=/root", ...environment];
    return run([...enter, ...bare, ...argv], { timeoutMs: COMMAND_MS, ...options });
  }
}

function childOf({ pid }: Service): number | undefined {
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").trim();
  return children === "" ? undefined : Number(children.split(" ")[0]);
}
