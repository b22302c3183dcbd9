/** Does the work of weft.socket in a lab machine, which has no systemd: the API's socket outlives the daemon. */
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { REPOSITORY } from "./directories.ts";
import type { Machine } from "./machine.ts";
import type { Service } from "./process.ts";
import { callNumber } from "./seccomp-filter.ts";
import { until } from "./until.ts";

const SOCKET = "/run/weft.sock";
/** Has the holder's process ID and its descriptor. */
const HOLDER_FILE = "/run/weft-socket.holder";

/** Listens, and accepts nothing. Arguments: the socket's path, and the holder's file. */
const HOLD = `
use Socket;
my ($path, $holder) = @ARGV;
unlink $path;
socket my $socket, AF_UNIX, SOCK_STREAM, 0 or die "socket: $!";
bind $socket, pack_sockaddr_un($path) and listen $socket, SOMAXCONN or die "$path: $!";
open my $file, ">", $holder or die "$holder: $!";
print $file "$$ ", fileno $socket;
close $file;
sleep;
`;

/**
 * Executes a program with the holder's socket, as sd_listen_fds(3) describes. Arguments: the socket's path, the holder's
 * file, the numbers of three system calls, the command. The second call returns a descriptor above 3.
 */
const PASS = `
my ($path, $holder, $pidfd_open, $pidfd_getfd, $dup3, @command) = @ARGV;
open my $file, "<", $holder or die "$holder: $!";
my ($pid, $held) = split " ", <$file>;
close $file;
my $socket = syscall($pidfd_getfd + 0, syscall($pidfd_open + 0, $pid + 0, 0), $held + 0, 0);
syscall($dup3 + 0, $socket, 3, 0) == 3 or die "the socket of process $pid: $!";
@ENV{"LISTEN_PID", "LISTEN_FDS", "LISTEN_FDNAMES"} = ($$, 1, $path);
exec { $command[0] } @command or die "$command[0]: $!";
`;

export class SocketUnit {
  readonly #machine: Machine;
  #holder: Service | undefined;

  constructor(machine: Machine) {
    this.#machine = machine;
  }

  /** Starts the unit unless it runs. Returns the command line that runs `argv` with its socket. */
  async passedTo(argv: readonly string[]): Promise<string[]> {
    if (this.#holder?.running !== true) {
      const file = this.#machine.path(HOLDER_FILE);
      rmSync(file, { force: true });
      this.#holder = await this.#machine.spawn(["perl", "-e", HOLD, SOCKET, HOLDER_FILE]);
      await until(() => readFileSync(file, "utf8"), { what: `a listener at ${SOCKET}` });
    }
    const calls = ["pidfd_open", "pidfd_getfd", "dup3"].map((name) => String(callNumber(name)));
    return ["perl", "-e", PASS, SOCKET, HOLDER_FILE, ...calls, ...argv];
  }

  /** Follows `systemctl stop weft` as the packaged unit's settings say. A restart leaves the unit alone. */
  async serviceHasStopped(): Promise<void> {
    const unit = readFileSync(join(REPOSITORY, "packaging/systemd/weft.socket"), "utf8");
    if (!/^(StopWhenUnneeded=yes|PartOf=weft\.service)$/m.test(unit)) return;
    await this.#holder?.end();
    if (/^RemoveOnStop=yes$/m.test(unit)) rmSync(this.#machine.path(SOCKET), { force: true });
  }
}
