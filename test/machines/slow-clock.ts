/**
 * Slows down the clocks of emulated machines. Without KVM, a program can take fifty times as long. It would then miss its own
 * time limits, and the daemons' periodic work would fill the processor.
 */
import { spawnSync } from "node:child_process";
import { join } from "node:path";

const HAS_KVM = join(import.meta.dirname, "../kernel/has-kvm.sh");

/** A machine's seconds in one real second. */
const SPEED = 0.2;
/** The loader replaces $LIB. */
const LIBRARY = "/usr/$LIB/faketime/libfaketimeMT.so.1";
/** The library names its shared memory after the process ID, and a killed emulator would leave it behind. */
const OWN_SHARED_MEMORY = [
  "unshare",
  "--mount",
  "sh",
  "-c",
  'mount -t tmpfs shm /dev/shm && exec "$@"',
  "sh",
];

/** All machines of this process have the same time, also one that starts later. */
export function withKVMOrSlowClock(qemu: readonly string[]): readonly string[] {
  if (spawnSync(HAS_KVM).status === 0) return [...qemu, "-accel", "kvm"];
  const lagSeconds = Math.round(process.uptime() * (1 - SPEED));
  const variables = [`LD_PRELOAD=${LIBRARY}`, `FAKETIME=-${lagSeconds} x${SPEED}`];
  return [...OWN_SHARED_MEMORY, "env", ...variables, ...qemu, "-accel", "tcg"];
}
