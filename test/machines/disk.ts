/** The disk of an emulated machine, from Debian 13's packages. */
import assert from "node:assert/strict";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { runOk } from "../../src/lab/process.ts";
import { rootOf } from "../../src/lab/releases.ts";

/** The machines reach no mirror, so they already have what Weft's package depends on. */
const PACKAGES = [
  ...["linux-image-cloud-amd64", "udev", "dbus", "e2fsprogs", "apparmor", "openssh-server"],
  ...["docker.io", "docker-cli", "nftables", "iptables", "iputils-ping", "haproxy"],
];
const SIZE = "4G";
/** These units take much of an emulated boot. The Engine loads its AppArmor profile itself. */
const UNUSED_UNITS = [
  ...["apparmor.service", "e2scrub_reap.service", "getty.target", "timers.target"],
  ...["ldconfig.service", "systemd-hwdb-update.service", "modprobe@.service"],
];

export interface Disk {
  readonly file: string;
  /** The emulator loads these two itself, so the disk has no boot loader. */
  readonly kernel: string;
  readonly initrd: string;
}

export interface Identity {
  readonly name: string;
  readonly ip: string;
  readonly router: string;
  /** The public key with which root logs in. */
  readonly authorizedKey: string;
}

export async function makeDisk(file: string, identity: Identity): Promise<Disk> {
  const root = (await rootOf("trixie", { isFresh: true, including: PACKAGES })) ?? assert.fail();
  const copy = `${file}.root`;
  await runOk(["cp", "-a", root, copy]);
  for (const [path, text] of Object.entries(filesOf(identity))) {
    const target = join(copy, path);
    mkdirSync(dirname(target), { recursive: true });
    rmSync(target, { force: true }); // it may be a link to a file of this machine
    writeFileSync(target, `${text}\n`);
  }
  await runOk(["systemctl", "--root", copy, "enable", "systemd-networkd"]);
  await runOk(["systemctl", "--root", copy, "mask", ...UNUSED_UNITS]);
  await runOk(["mkfs.ext4", "-q", "-d", copy, file, SIZE]);
  rmSync(copy, { recursive: true });
  return { file, kernel: join(root, "vmlinuz"), initrd: join(root, "initrd.img") };
}

function filesOf({ name, ip, router, authorizedKey }: Identity): Readonly<Record<string, string>> {
  return {
    "etc/hostname": name,
    "etc/hosts": `127.0.0.1 localhost\n${ip} ${name}`,
    "etc/resolv.conf": `nameserver ${router}`,
    "etc/fstab": "/dev/vda / ext4 defaults 0 1",
    "etc/systemd/network/lan.network": `[Match]\nDriver=virtio_net\n[Network]\nAddress=${ip}/24\nGateway=${router}`,
    "etc/apt/apt.conf": "Acquire::Retries 0;",
    "root/.ssh/authorized_keys": authorizedKey,
  };
}
