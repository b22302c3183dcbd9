/**
 * The namespaces of a machine: network, mount, UTS, IPC, cgroup and PID. One process, the holder, keeps them. When the
 * holder ends, the kernel kills every process in the PID namespace, including containers. Mounts and links then
 * disappear too. The kernel kills the holder when the process that made the lab ends.
 */
import { rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { REPOSITORY } from "./directories.ts";
import { LabError } from "./errors.ts";
import { Service } from "./process.ts";

/** Makes the kernel kill a program when its parent process ends. */
export const TIED = ["setpriv", "--pdeathsig", "KILL", "--"];

/**
 * The holder's first part, outside the new namespaces. It joins the machine's control groups, which become the root of
 * the cgroup namespace. Arguments: pairs of a cgroup directory and its mount point, then "--", then the command for the
 * new namespaces.
 */
const JOIN_CGROUPS = `
set -eu
while [ "$1" != -- ]; do echo $$ > "$1/cgroup.procs"; shift 2; done
shift; exec "$@"
`;

/**
 * Runs its arguments as root of a new user namespace, with the first 65,536 users and groups of this machine. Only a
 * process outside may map them.
 */
const UNPRIVILEGED = `
set -eu
(
  while [ /proc/$$/ns/user -ef /proc/self/ns/user ]; do sleep 0.01; done
  for map in gid_map uid_map; do echo "0 0 65536" > /proc/$$/$map; done
) &
exec unshare --user sh -c 'until grep -q . /proc/self/uid_map; do sleep 0.01; done; exec "$@"' mapped "$@"
`;

/**
 * The holder's second part, inside the new namespaces. Arguments: host name; the machine's run, docker, containerd and
 * weft directories; a directory for the overlay layers; a root file system or ""; the number of shared directories, and
 * their paths; then the pairs as above.
 * A machine's changes to /etc, /opt, /var/lib and /var/log stay in an overlay. With a root file system, the overlay
 * covers all files.
 * Most of a boot's time goes into starting small programs. The script therefore makes many directories at once, and
 * uses BusyBox, which starts four times faster than a program with shared libraries.
 */
const SET_UP = `
set -eu
mount() { busybox mount "$@"; }
umount() { busybox umount "$@"; }
mkdir() { busybox mkdir "$@"; }
hostname "$1"; run=$2 docker=$3 containerd=$4 weft=$5 layers=$6 system=$7 shared=$8; shift 8
mount -t tmpfs -o mode=755 lab "$layers"
mkdir "$layers/docker" "$layers/containerd" "$layers/weft" "$layers/cgroup" "$layers/work"
root=""
if [ -n "$system" ]; then
  root=$layers/root
  mkdir "$root" "$layers/system" "$layers/work/system"
  mount -t overlay -o "lowerdir=$system,upperdir=$layers/system,workdir=$layers/work/system" lab "$root"
  mount --rbind /dev "$root/dev"
fi
while [ "$shared" -gt 0 ]; do
  mkdir -p "$root$1"; mount --rbind "$1" "$root$1"
  shared=$((shared - 1)); shift
done
count=$(($# / 2)) cgroups=""; i=0
while [ "$i" -lt "$count" ]; do i=$((i + 1)); cgroups="$cgroups $layers/cgroup/$i"; done
[ -z "$cgroups" ] || mkdir $cgroups
mount --bind "$docker" "$layers/docker"
mount --bind "$containerd" "$layers/containerd"
mount --bind "$weft" "$layers/weft"
for cgroup in $cgroups; do
  # Version 2 lets no process stay in a group that hands controllers down: the holder steps aside.
  if [ -e "$1/cgroup.controllers" ]; then mkdir -p "$1/init"; echo 0 > "$1/init/cgroup.procs"; fi
  mount --bind "$1" "$cgroup"
  set -- "$@" "$root$2"; shift 2
done
# What is left is where they are to be mounted.
mount -t sysfs lab "$root/sys"
if [ "$#" = 0 ] || [ "$1" != "$root/sys/fs/cgroup" ]; then
  mount -t tmpfs -o mode=755 lab "$root/sys/fs/cgroup"
  [ "$#" = 0 ] || mkdir -p "$@"
fi
i=0
for at in "$@"; do i=$((i + 1)); mount --move "$layers/cgroup/$i" "$at"; done
if [ -z "$root" ]; then
  mkdir "$layers/etc" "$layers/opt" "$layers/lib" "$layers/log" \\
    "$layers/work/etc" "$layers/work/opt" "$layers/work/lib" "$layers/work/log"
  for path in /etc /opt /var/lib /var/log; do
    name=\${path##*/}
    mount -t overlay -o "lowerdir=$path,upperdir=$layers/$name,workdir=$layers/work/$name" lab "$path"
  done
fi
mkdir -p "$root/var/lib/docker" "$root/var/lib/containerd" "$root/var/lib/weft"
mount --move "$layers/docker" "$root/var/lib/docker"
mount --move "$layers/containerd" "$root/var/lib/containerd"
mount --move "$layers/weft" "$root/var/lib/weft"
[ -n "$root" ] || umount -l "$layers"
# A user namespace may only cover the mounts that it has inherited.
[ -n "$root" ] || umount -l /proc 2>/dev/null || true
mount -t proc proc "$root/proc"
# A network begins with this machine's forwarding, which an Engine here may have switched on; a host boots with it off.
echo 0 > "$root/proc/sys/net/ipv4/ip_forward"
mount --bind "$run" "$root/run"
if [ -n "$root" ]; then
  cd "$root"
  mkdir -p mnt
  busybox pivot_root . mnt
  cd /
  # The program that unmounts this machine's files is one of them.
  /mnt/$(command -v busybox) umount -l /mnt
fi
echo ready
while :; do sleep 86400 & wait $!; done
`;

/** The directories of this machine that a root file system also contains: Weft, its Node.js, and the tests' files. */
const SHARED = [REPOSITORY, dirname(process.execPath), tmpdir()];

export interface NamespacesInit {
  readonly hostname: string;
  readonly runDir: string;
  readonly dockerDir: string;
  readonly containerdDir: string;
  readonly weftDir: string;
  readonly layersDir: string;
  readonly cgroups: readonly { readonly from: string; readonly at: string }[];
  readonly logFile: string;
  /** A root file system in place of this machine's files. */
  readonly root?: string | undefined;
  /** With `root`: the machine sees none of this machine's files. A system that boots deletes what is in /tmp. */
  readonly isIsolated?: boolean | undefined;
  /** Whether the machine has a user namespace, as an unprivileged LXC container does. */
  readonly isUnprivileged?: boolean | undefined;
}

/** A machine's namespaces. Runs programs in them, and ends all of them together. */
export class Namespaces {
  readonly #holder: Service;
  /** The options of nsenter for the user namespace. */
  readonly #user: readonly string[];

  private constructor(holder: Service, isUnprivileged: boolean) {
    this.#holder = holder;
    this.#user = isUnprivileged ? ["-U"] : [];
  }

  /** Makes all namespaces of a host or client. Resolves when its file systems are mounted. */
  static async create(init: NamespacesInit): Promise<Namespaces> {
    const unshare = ["unshare", "--fork", "--kill-child=KILL"];
    const kinds = ["--net", "--mount", "--uts", "--ipc", "--cgroup", "--pid"];
    const binds = init.cgroups.flatMap(({ from, at }) => [from, at]);
    const joining = ["sh", "-c", JOIN_CGROUPS, "join-cgroups", ...binds, "--"];
    const shared = init.root === undefined || init.isIsolated === true ? [] : SHARED;
    const system = [init.root ?? "", `${shared.length}`, ...shared];
    const data = [init.dockerDir, init.containerdDir, init.weftDir];
    const dirs = [init.runDir, ...data, init.layersDir, ...system];
    const file = join(dirname(init.logFile), "set-up.sh");
    writeFileSync(file, SET_UP);
    const script = ["sh", file, init.hostname, ...dirs, ...binds];
    const { isUnprivileged = false } = init;
    const user = isUnprivileged ? ["sh", "-c", UNPRIVILEGED, "unprivileged", ...TIED] : [];
    const argv = [...TIED, ...joining, ...user, ...unshare, ...kinds, ...script];
    return new Namespaces(await Namespaces.#hold(argv, init.logFile, true), isUnprivileged);
  }

  /** Makes only a network namespace, for the LAN. */
  static async createNetwork(name: string, logFile: string): Promise<Namespaces> {
    const argv = [...TIED, "unshare", "--net", "sh", "-c", "echo ready; exec sleep infinity", name];
    return new Namespaces(await Namespaces.#hold(argv, logFile, false), false);
  }

  static async #hold(argv: string[], logFile: string, forks: boolean): Promise<Service> {
    rmSync(logFile, { force: true }); // an earlier boot has written "ready" to it
    const holder = await Service.start(argv, { logFile, forks, ready: /^ready$/m });
    if (!holder.running) {
      throw new LabError(`the namespaces of a machine cannot be set up: ${holder.output().trim()}`);
    }
    return holder;
  }

  /** The holder's process ID outside the machine. */
  get pid(): number {
    return this.#holder.pid;
  }

  get alive(): boolean {
    return this.#holder.running;
  }

  /** The command line that runs `argv` in all namespaces. */
  enter(argv: readonly string[]): string[] {
    const kinds = [...this.#user, "-m", "-r", "-u", "-i", "-n", "-C", "-p"];
    return ["nsenter", "-t", String(this.pid), ...kinds, "--", ...argv];
  }

  /** The command line that runs `argv` in the network namespace only. */
  enterNetwork(argv: readonly string[]): string[] {
    return ["nsenter", "-t", String(this.pid), "-n", "--", ...argv];
  }

  /** Kills all processes in the namespaces. Resolves when they have ended. */
  async destroy(): Promise<void> {
    await this.#holder.end("SIGKILL");
  }
}
