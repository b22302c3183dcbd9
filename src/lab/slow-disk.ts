/**
 * Delays each fsync and fdatasync of a program and its children, as a slow disk does. A filter of system calls passes them
 * to a second process, which lets them continue later. A preloaded library would miss programs in Go, such as etcd.
 */
import { callNumber } from "./seccomp-filter.ts";

/** The delay in milliseconds, inside the machine. Without this file, nothing is delayed. */
export const SYNC_DELAY_FILE = "/run/sync-delay";

/**
 * Arguments: the numbers of `seccomp`, `fsync` and `fdatasync`, the delay's file, the command. The constants are those of
 * seccomp_unotify(2). WAIT_KILLABLE_RECV needs Linux 5.19, and keeps Go's signals from restarting a call.
 */
const DELAY_SYNCS = `
my ($seccomp, $fsync, $fdatasync, $path, @command) = @ARGV;
my ($LOAD, $JUMP_IF_EQUAL, $RETURN, $ALLOW, $NOTIFY) = (0x20, 0x15, 0x06, 0x7fff0000, 0x7fc00000);
my ($SET_FILTER, $NEW_LISTENER, $WAIT_KILLABLE_RECV) = (1, 8, 32);
my ($RECEIVE, $SEND, $CONTINUE) = (0xc0502100, 0xc0182101, 1);
my $filter = pack "(S C C L)*", $LOAD, 0, 0, 0, $JUMP_IF_EQUAL, 2, 0, $fsync, $JUMP_IF_EQUAL, 1, 0, $fdatasync,
  $RETURN, 0, 0, $ALLOW, $RETURN, 0, 0, $NOTIFY;
my $sock_fprog = pack "S x![P] P", length($filter) / 8, $filter;
my $fd = syscall($seccomp + 0, $SET_FILTER, $NEW_LISTENER | $WAIT_KILLABLE_RECV, $sock_fprog);
$fd >= 0 and open my $listener, "+<&=", $fd or die "seccomp: $!";
if (fork // die "fork: $!") { exec { $command[0] } @command or die "$command[0]: $!" }
sub number_in { open my $file, "<", shift or return 0; no warnings; return <$file> + 0 }
my @waiting;
for (;;) {
  vec(my $ready = "", $fd, 1) = 1;
  if (select($ready, undef, undef, @waiting ? 0.02 : undef) > 0) {
    my $call = "\\0" x 80;
    push @waiting, [substr($call, 0, 8), number_in("/proc/uptime")] if ioctl $listener, $RECEIVE, $call;
  }
  while (@waiting and number_in("/proc/uptime") - $waiting[0][1] >= number_in($path) / 1000) {
    my $answer = pack "a8 q l L", shift(@waiting)->[0], 0, 0, $CONTINUE;
    ioctl $listener, $SEND, $answer;
  }
}
`;

/** The command line that runs `argv` with delayed syncs. The program keeps the command's process ID. */
export function withDelayedSyncs(argv: readonly string[]): string[] {
  const calls = ["seccomp", "fsync", "fdatasync"].map((name) => String(callNumber(name)));
  return ["perl", "-e", DELAY_SYNCS, ...calls, SYNC_DELAY_FILE, ...argv];
}
