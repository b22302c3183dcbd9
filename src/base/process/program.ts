/**
 * Runs a program to its end, from an argument array and never through a shell. posix_spawn shares this process' memory
 * until the program is loaded. Node.js forks instead: the kernel then copies the page tables of a hundred megabytes,
 * and each later write causes a page fault.
 *
 * Input and output are files in memory, so no pipe can block or break, and the event loop only waits for the end.
 */
import { closeSync, fstatSync, readSync, writeSync } from "node:fs";
import { constants } from "node:os";
import { getSystemErrorMessage, getSystemErrorName } from "node:util";
import koffi from "../../kernel/system/koffi.ts";
import { SystemError } from "../errors.ts";

export interface ProgramInit {
  /** The program's standard input. */
  readonly input?: string | Uint8Array;
  /** This process' environment if absent. */
  readonly environment?: Readonly<Record<string, string | undefined>>;
  /** A program that takes longer is killed, and the run is an error. */
  readonly deadlineMs: number;
  /** Kills the program when aborted. The run is then an error. */
  readonly signal?: AbortSignal | undefined;
  /** Kills a program that has started others. By default only the program itself is killed. */
  readonly killing?: (pid: number) => void;
}

export interface ProgramResult {
  readonly status: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** The run is an error if the output is larger. */
const OUTPUT_BYTES_MAX = 64 * 1024 * 1024;

/** The program is missing or cannot be executed. */
export class CannotRunError extends SystemError {
  /** As in Node.js, such as `ENOENT`. */
  readonly errorName: string;

  constructor(program: string, errno: number) {
    super(`cannot run ${program}: ${getSystemErrorMessage(-errno)}`);
    this.errorName = getSystemErrorName(-errno);
  }
}

/** A signal or the deadline ended the program. */
export class ProgramKilledError extends SystemError {
  /** The signal's number. */
  readonly signal: number;
  readonly isLate: boolean;
  /** The output until then. */
  readonly output: Omit<ProgramResult, "status">;

  constructor(why: string, end: Pick<ProgramKilledError, "signal" | "isLate" | "output">) {
    super(why);
    this.signal = end.signal;
    this.isLate = end.isLate;
    this.output = end.output;
  }
}

/** Resolves when the program ends, with any status. Rejects if it cannot be run, is killed, or writes too much. */
export async function runProgram(
  program: string,
  args: readonly string[],
  {
    input = "",
    environment = process.env,
    deadlineMs,
    signal: ending,
    killing = killed,
  }: ProgramInit,
): Promise<ProgramResult> {
  ending?.throwIfAborted();
  const calls = systemCalls();
  using stdin = new MemoryFile(calls);
  using stdout = new MemoryFile(calls);
  using stderr = new MemoryFile(calls);
  stdin.write(input);
  const pid = spawn(calls, [program, ...args], environment, [stdin.fd, stdout.fd, stderr.fd]);
  const kill = () => killing(pid);
  ending?.addEventListener("abort", kill);
  let isLate = false;
  // An interval, since nothing else keeps the event loop running until the end.
  const deadline = setInterval(() => {
    isLate = true;
    kill();
  }, deadlineMs);
  const end = await ends.of(pid);
  clearInterval(deadline);
  ending?.removeEventListener("abort", kill);
  if (end === undefined) throw new SystemError(`the end of ${program} was missed`);
  const output = { stdout: stdout.text(program), stderr: stderr.text(program) };
  const signal = end & SIGNAL_BITS;
  if (signal !== 0 || isLate) {
    const why = isLate
      ? `took longer than ${deadlineMs} ms and was ended`
      : `was ended by ${signalName(signal)}`;
    throw new ProgramKilledError(`${program} ${why}`, { signal, isLate, output });
  }
  return { status: (end >> STATUS_SHIFT) & STATUS_BITS, ...output };
}

function killed(pid: number): void {
  process.kill(pid, "SIGKILL");
}

/** The result of waitpid: a signal or an exit status. */
const SIGNAL_BITS = 0x7f;
const STATUS_SHIFT = 8;
const STATUS_BITS = 0xff;

function signalName(number: number): string {
  const found = Object.entries(constants.signals).find(([, value]) => value === number);
  return found?.[0] ?? `signal ${number}`;
}

interface SystemCalls {
  readonly memfd: (name: string, flags: number) => number;
  readonly waitpid: (pid: number, status: [number], options: number) => number;
  readonly spawn: (
    pid: [number],
    program: string,
    actions: Buffer,
    attributes: Buffer,
    argv: readonly (string | null)[],
    environment: readonly (string | null)[],
  ) => number;
  readonly actionsInit: (actions: Buffer) => number;
  readonly actionsDup2: (actions: Buffer, from: number, to: number) => number;
  readonly actionsDestroy: (actions: Buffer) => number;
  readonly attributes: Buffer;
}

/** From the headers of glibc and musl, for x86 and ARM. The two structs are at most this long. */
const SPAWN_SET_SIGNAL_DEFAULTS = 0x04;
const SPAWN_SET_SIGNAL_MASK = 0x08;
const ATTRIBUTES_BYTES = 512;
const ACTIONS_BYTES = 256;
const SIGNAL_SET_BYTES = 128;
const MEMFD_CLOEXEC = 1;
const MEMFD_NOEXEC_SEAL = 8;
const WAIT_NO_HANG = 1;

let loaded: SystemCalls | undefined;

function systemCalls(): SystemCalls {
  return (loaded ??= load());
}

function load(): SystemCalls {
  // The C library that this process is linked with, whatever its file name is.
  const library = koffi.load(null);
  const attributes = Buffer.alloc(ATTRIBUTES_BYTES);
  const attribute = (name: string, type: string, value: unknown) =>
    library.func(`int posix_spawnattr_${name}(void *attributes, ${type} value)`)(attributes, value);
  library.func("int posix_spawnattr_init(void *attributes)")(attributes);
  // Node.js ignores SIGPIPE, and the program would inherit that.
  attribute("setflags", "short", SPAWN_SET_SIGNAL_DEFAULTS | SPAWN_SET_SIGNAL_MASK);
  attribute("setsigdefault", "const uint8_t *", Buffer.alloc(SIGNAL_SET_BYTES, 0xff));
  attribute("setsigmask", "const uint8_t *", Buffer.alloc(SIGNAL_SET_BYTES));
  return {
    memfd: library.func("int memfd_create(const char *name, unsigned int flags)"),
    waitpid: library.func("int waitpid(int pid, _Out_ int *status, int options)"),
    spawn: library.func(
      "int posix_spawnp(_Out_ int *pid, const char *program, const void *actions, const void *attributes, const char **argv, const char **environment)",
    ),
    actionsInit: library.func("int posix_spawn_file_actions_init(void *actions)"),
    actionsDup2: library.func(
      "int posix_spawn_file_actions_adddup2(void *actions, int from, int to)",
    ),
    actionsDestroy: library.func("int posix_spawn_file_actions_destroy(void *actions)"),
    attributes,
  };
}

/** Returns the process ID. `descriptors` are the standard input, output and error. */
function spawn(
  { actionsInit, actionsDup2, actionsDestroy, attributes, ...calls }: SystemCalls,
  argv: readonly [program: string, ...args: string[]],
  variables: NonNullable<ProgramInit["environment"]>,
  descriptors: readonly number[],
): number {
  const environment = Object.entries(variables).map(([name, value]) => `${name}=${value}`);
  const actions = Buffer.alloc(ACTIONS_BYTES);
  const pid: [number] = [0];
  ends.listen();
  actionsInit(actions);
  try {
    for (const [to, from] of descriptors.entries()) actionsDup2(actions, from, to);
    const errno = calls.spawn(
      pid,
      argv[0],
      actions,
      attributes,
      [...argv, null],
      [...environment, null],
    );
    if (errno !== 0) throw new CannotRunError(argv[0], errno);
  } finally {
    actionsDestroy(actions);
  }
  return pid[0];
}

/** A file in memory without a name. The kernel deletes it when its last descriptor is closed. */
class MemoryFile implements Disposable {
  readonly fd: number;

  constructor({ memfd }: SystemCalls) {
    // Some hosts require the flag (`vm.memfd_noexec`). Linux before 6.3 does not know it.
    const sealed = memfd("weft", MEMFD_CLOEXEC | MEMFD_NOEXEC_SEAL);
    this.fd = sealed < 0 ? memfd("weft", MEMFD_CLOEXEC) : sealed;
    if (this.fd < 0) throw new SystemError("cannot create a file in memory: too many open files?");
  }

  /** Writes at the beginning, where the program starts to read. */
  write(input: string | Uint8Array): void {
    const bytes = typeof input === "string" ? Buffer.from(input) : input;
    for (let done = 0; done < bytes.length; )
      done += writeSync(this.fd, bytes, done, bytes.length - done, done);
  }

  text(program: string): string {
    const { size } = fstatSync(this.fd);
    if (size > OUTPUT_BYTES_MAX) throw new SystemError(`the output of ${program} is too large`);
    const bytes = Buffer.alloc(size);
    for (let done = 0; done < size; ) {
      const read = readSync(this.fd, bytes, done, size - done, done);
      if (read === 0) break;
      done += read;
    }
    return bytes.toString("utf8");
  }

  [Symbol.dispose](): void {
    closeSync(this.fd);
  }
}

/** Waits for the ends of programs. SIGCHLD tells only that some child has ended, so each one is checked. */
class Ends {
  readonly #waiting = new Map<number, (end: number | undefined) => void>();
  #listens = false;

  /** Call it before a program starts, so that no end is missed. */
  listen(): void {
    if (this.#listens) return;
    this.#listens = true;
    // Node.js collects its own children by their IDs, and not these.
    process.on("SIGCHLD", () => this.#reap());
  }

  /** Resolves with waitpid's result. Undefined if other code has collected it. */
  of(pid: number): Promise<number | undefined> {
    return new Promise((resolve) => this.#waiting.set(pid, resolve));
  }

  #reap(): void {
    const { waitpid } = systemCalls();
    for (const [pid, ended] of [...this.#waiting]) {
      const status: [number] = [0];
      const found = waitpid(pid, status, WAIT_NO_HANG);
      if (found === 0) continue;
      this.#waiting.delete(pid);
      ended(found === pid ? status[0] : undefined);
    }
  }
}

const ends = new Ends();
