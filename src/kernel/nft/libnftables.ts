/**
 * Runs commands with libnftables. Each command has a context of its own, whose socket belongs to the command's network
 * namespace. Only one context exists at a time, because the library has state for the whole process.
 */
import { close } from "node:fs";
import { setImmediate } from "node:timers/promises";
import { promisify } from "node:util";
import { messageOf, SystemError } from "../../base/errors.ts";
import { Serial } from "../../base/serial.ts";
import { NETLINK_NETFILTER, openNetlinkSocket } from "../netlink/netlink-socket.ts";
import koffi from "../system/koffi.ts";
import { libc } from "../system/libc.ts";
import { inNetworkNamespace } from "../system/netns.ts";
import { loadOwnLibrary } from "../system/own-library.ts";
import { SHARED_OBJECTS as NEWER_SETS } from "./gen/newer-sets.ts";
import { FD_SETSIZE, reserveLowDescriptors, withLowDescriptors } from "./low-descriptors.ts";
import { NftError } from "./nft.ts";

const LIBRARY = "libnftables.so.1";
const INSTALL = "Install the package libnftables1 (Debian, Ubuntu) or nftables (Fedora, RHEL)";
/** From nftables/libnftables.h. */
export const OUTPUT_JSON = 1 << 4;
export const OUTPUT_TERSE = 1 << 11;
/** The kernel cleans up for about 15 ms after a transaction. Closing a netfilter socket before that blocks. */
const CLOSE_AFTER_MS = 100;

export interface Command {
  readonly text: string;
  readonly outputFlags?: number;
  /** Whether `text` names a file with a transaction, which the kernel only checks. */
  readonly isFileCheck?: boolean;
  /** The file of a network namespace. Absent for that of this process. */
  readonly namespace?: string | undefined;
}

const commands = new Serial();

/** Runs on another thread, so that a large transaction does not block the event loop. Throws NftError for a refusal. */
export function runCommand(command: Command): Promise<string> {
  return commands.run(async () => {
    // A socket that is reopened on another thread would belong to the host.
    if (command.namespace !== undefined && libnftables().reopensSockets) {
      // Other work can run between the commands for thousands of containers.
      await setImmediate();
      return runCommandNow(command);
    }
    using context = inNetworkNamespace(command.namespace, () => new Context(command));
    return await context.runAside();
  });
}

/** The same on this thread. A process must not use it while `runCommand` runs. */
export function runCommandNow(command: Command): string {
  return inNetworkNamespace(command.namespace, () => {
    using context = new Context(command);
    return context.run();
  });
}

/** Belongs to the thread's network namespace. */
class Context implements Disposable {
  readonly #pointer: object;
  readonly #run: Run;
  readonly #text: string;
  /** A second descriptor of the context's socket, which delays its closing. */
  readonly #socket: number;

  constructor({ text, outputFlags = 0, isFileCheck = false }: Command) {
    const library = libnftables();
    // The context's socket gets the lowest free descriptor.
    [this.#pointer, this.#socket] = withLowDescriptors(
      (socket) => [library.create(0), libc().duplicate(socket, FD_SETSIZE)] as const,
    );
    this.#text = text;
    this.#run = isFileCheck ? library.runFile : library.runText;
    library.setDryRun(this.#pointer, isFileCheck);
    library.bufferOutput(this.#pointer);
    library.bufferError(this.#pointer);
    library.setOutputFlags(this.#pointer, outputFlags);
  }

  run(): string {
    return this.#outputOf(this.#run(this.#pointer, this.#text));
  }

  async runAside(): Promise<string> {
    return this.#outputOf(await promisify(this.#run.async)(this.#pointer, this.#text));
  }

  #outputOf(status: number): string {
    if (status !== 0) throw new NftError(this.#text, libnftables().errorOf(this.#pointer));
    return libnftables().outputOf(this.#pointer);
  }

  [Symbol.dispose](): void {
    libnftables().free(this.#pointer);
    reserveLowDescriptors();
    const socket = this.#socket;
    if (socket >= 0) setTimeout(() => close(socket, () => {}), CLOSE_AFTER_MS).unref();
  }
}

interface Run {
  (context: object, text: string): number;
  readonly async: (
    context: object,
    text: string,
    done: (error: unknown, status: number) => void,
  ) => void;
}

interface Library {
  /** Version 0.9.8 opens a new socket if another program changes the rules during a command. */
  readonly reopensSockets: boolean;
  readonly create: (flags: number) => object;
  readonly free: (context: object) => void;
  readonly bufferOutput: (context: object) => number;
  readonly bufferError: (context: object) => number;
  readonly outputOf: (context: object) => string;
  readonly errorOf: (context: object) => string;
  readonly setOutputFlags: (context: object, flags: number) => void;
  readonly setDryRun: (context: object, isDry: boolean) => void;
  readonly runText: Run;
  readonly runFile: Run;
}

let loaded: Library | undefined;
let guard: object | undefined;

/** Loads the library on first use. Throws, with the fix, if the host lacks it or the kernel's interface. */
export function libnftables(): Library {
  return (loaded ??= load());
}

function load(): Library {
  // It replaces a function that libnftables calls, so it comes first. See newer-sets.c.
  guard ??= loadOwnLibrary(NEWER_SETS);
  const library = openLibrary();
  reserveLowDescriptors();
  // The library ends the process if it gets no socket.
  libc().close(openNetlinkSocket(libc(), NETLINK_NETFILTER));
  return {
    // This function came with version 1.0.
    reopensSockets: !hasSymbol(library, "nft_ctx_add_var"),
    create: library.func("void *nft_ctx_new(uint32_t flags)"),
    free: library.func("void nft_ctx_free(void *ctx)"),
    bufferOutput: library.func("int nft_ctx_buffer_output(void *ctx)"),
    bufferError: library.func("int nft_ctx_buffer_error(void *ctx)"),
    outputOf: library.func("const char *nft_ctx_get_output_buffer(void *ctx)"),
    errorOf: library.func("const char *nft_ctx_get_error_buffer(void *ctx)"),
    setOutputFlags: library.func("void nft_ctx_output_set_flags(void *ctx, unsigned int flags)"),
    setDryRun: library.func("void nft_ctx_set_dry_run(void *ctx, bool dry)"),
    runText: library.func("int nft_run_cmd_from_buffer(void *ctx, const char *text)"),
    runFile: library.func("int nft_run_cmd_from_filename(void *ctx, const char *path)"),
  };
}

function openLibrary(): ReturnType<typeof koffi.load> {
  try {
    return koffi.load(LIBRARY);
  } catch (cause) {
    throw new SystemError(`cannot load ${LIBRARY} (${messageOf(cause)}). ${INSTALL}`, { cause });
  }
}

function hasSymbol(library: ReturnType<typeof koffi.load>, name: string): boolean {
  try {
    library.symbol(name, "void *");
    return true;
  } catch {
    return false;
  }
}
