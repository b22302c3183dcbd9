/** Finds the end of an SSH session without a terminal. There sshd sends no signal, and only closes the command's pipes. */
import type { Clock } from "../../base/clock.ts";
import { libc } from "../../kernel/system/libc.ts";

const CHECK_PERIOD_MS = 1_000;

/** `struct pollfd` of poll(2): a 32-bit descriptor, the wanted events and the returned events. */
const POLLFD_BYTES = 8;
const RETURNED_EVENTS_OFFSET = 6;
const POLLERR = 0x8;
const POLLHUP = 0x10;

/**
 * Resolves when the other ends of both standard input and output are closed. One is not enough: `ssh -n` closes the
 * input at once, and a script may close the output after the first line. Files and /dev/null never count as closed.
 */
export async function sessionEnd(clock: Clock): Promise<void> {
  while (!(isClosed(0) && isClosed(1))) {
    await new Promise<void>((resolve) => clock.timer("session end", CHECK_PERIOD_MS, resolve));
  }
}

function isClosed(fd: number): boolean {
  const entry = Buffer.alloc(POLLFD_BYTES);
  entry.writeInt32LE(fd);
  libc().poll(entry, 1);
  return (entry.readUInt16LE(RETURNED_EVENTS_OFFSET) & (POLLERR | POLLHUP)) !== 0;
}
