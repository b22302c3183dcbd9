/**
 * libnftables in process, three to six times faster than running `nft`. There is one context with one call at a time,
 * on another thread, so that a large transaction does not block the event loop.
 */
import { closeSync, openSync } from "node:fs";
import { assert } from "../../base/assert.ts";
import { CrashGuard } from "../../base/crash-guard.ts";
import { SystemError } from "../../base/errors.ts";
import { Serial } from "../../base/serial.ts";
import { TABLE_LISTING } from "../../shared/mesh/kernel-names.ts";
import koffi from "../system/koffi.ts";
import { rulesetGeneration } from "./generation.ts";
import type { Nft } from "./nft.ts";
import { isAbsent, NftError } from "./nft.ts";

const LIBRARY = "libnftables.so.1";
/** From nftables/libnftables.h. */
export const OUTPUT_JSON = 1 << 4;
const OUTPUT_TERSE = 1 << 11;

export type Context = object;

export interface Library {
  /** Before version 1.0, freeing a context frees memory that the others use. */
  readonly hasSeparateContexts: boolean;
  readonly create: (flags: number) => Context | null;
  readonly free: (context: Context) => void;
  readonly bufferOutput: (context: Context) => number;
  readonly bufferError: (context: Context) => number;
  readonly outputOf: (context: Context) => string;
  readonly errorOf: (context: Context) => string;
  readonly setOutputFlags: (context: Context, flags: number) => void;
  readonly run: (context: Context, text: string) => number;
  /** Runs on another thread. */
  readonly runAsync: (context: Context, text: string) => Promise<number>;
}

let loaded: Library | undefined;
/** Commands that run on other threads. The library does not document whether contexts share state. */
let underWay = 0;

/** Loads the library on first use. Throws where it is absent, and where it has crashed Weft repeatedly. */
export function libnftables(): Library {
  return (loaded ??= load());
}

/** Whether another thread uses the library. */
export function isLibnftablesBusy(): boolean {
  return underWay > 0;
}

/** The library calls select(2), which aborts the process for a descriptor from this number on. */
const FD_SETSIZE = 1_024;
/** Node.js' other threads may take some descriptors before the library gets its own. */
const DESCRIPTORS_PROBED = 8;

/** Whether a new context's socket would get a descriptor that the library can use. */
export function hasRoomForContext(): boolean {
  const probes: number[] = [];
  try {
    while (probes.length < DESCRIPTORS_PROBED) probes.push(openSync("/dev/null", "r"));
    return probes.every((descriptor) => descriptor < FD_SETSIZE);
  } catch {
    return false;
  } finally {
    for (const descriptor of probes) closeSync(descriptor);
  }
}

/** The context belongs to the thread's network namespace. */
export function newContext(library: Library): Context {
  const context = library.create(0);
  if (context === null) throw new SystemError("nft_ctx_new failed");
  library.bufferOutput(context);
  library.bufferError(context);
  return context;
}

/** Throws without the library. The caller then runs `nft`. */
export async function openLibnftables(): Promise<Nft> {
  const library = libnftables();
  const opened = new Libnftables(library, newContext(library));
  await opened.probe();
  return opened;
}

class Libnftables implements Nft {
  readonly #library: Library;
  readonly #context: Context;
  #version = "libnftables";
  /** A context is not thread-safe. */
  readonly #calls = new Serial();
  #closed = false;

  constructor(library: Library, context: Context) {
    this.#library = library;
    this.#context = context;
  }

  get version(): string {
    return this.#version;
  }

  async probe(): Promise<void> {
    const listing = await this.list(TABLE_LISTING);
    const found = /"version": ?"([\d.]+)"/.exec(JSON.stringify(listing))?.[1];
    this.#version = `libnftables ${found ?? "of unknown version"}`;
  }

  async run(transaction: string): Promise<void> {
    await this.#command(transaction, 0);
  }

  async list(what: string): Promise<unknown> {
    try {
      return JSON.parse(await this.#command(`list ${what}`, OUTPUT_JSON));
    } catch (error) {
      if (error instanceof NftError && isAbsent(error.stderr)) return undefined;
      throw error;
    }
  }

  async outline(family: string): Promise<unknown> {
    return JSON.parse(
      await this.#command(`list ruleset ${family}`, OUTPUT_JSON | OUTPUT_TERSE),
    ) as unknown;
  }

  generation(): number | undefined {
    try {
      return rulesetGeneration();
    } catch {
      return undefined; // Each reading is then complete.
    }
  }

  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    await this.#calls.idle();
    this.#library.free(this.#context);
  }

  async #command(text: string, outputFlags: number): Promise<string> {
    assert(!this.#closed, "libnftables is used after close");
    return await this.#calls.run(() => this.#call(text, outputFlags));
  }

  async #call(text: string, outputFlags: number): Promise<string> {
    const { runAsync, setOutputFlags, outputOf, errorOf } = this.#library;
    setOutputFlags(this.#context, outputFlags);
    underWay += 1;
    const status = await runAsync(this.#context, text).finally(() => {
      underWay -= 1;
    });
    // Reading empties a buffer. Both must be read, or the next call returns old text.
    const output = outputOf(this.#context);
    const stderr = errorOf(this.#context);
    if (status !== 0) throw new NftError(text, stderr);
    return output;
  }
}

function load(): Library {
  const guard = new CrashGuard(LIBRARY);
  const library = koffi.load(LIBRARY);
  koffi.opaque("nft_ctx");
  const run = library.func("int nft_run_cmd_from_buffer(nft_ctx *ctx, const char *buf)");
  return {
    // This function came with version 1.0.
    hasSeparateContexts: hasSymbol(library, "nft_ctx_add_var"),
    create: library.func("nft_ctx *nft_ctx_new(uint32_t flags)"),
    free: library.func("void nft_ctx_free(nft_ctx *ctx)"),
    bufferOutput: library.func("int nft_ctx_buffer_output(nft_ctx *ctx)"),
    bufferError: library.func("int nft_ctx_buffer_error(nft_ctx *ctx)"),
    outputOf: library.func("const char *nft_ctx_get_output_buffer(nft_ctx *ctx)"),
    errorOf: library.func("const char *nft_ctx_get_error_buffer(nft_ctx *ctx)"),
    setOutputFlags: library.func("void nft_ctx_output_set_flags(nft_ctx *ctx, unsigned int flags)"),
    run: (context, text) => guard.run(() => run(context, text)),
    runAsync: (context, text) =>
      guard.runAsync(
        () =>
          new Promise((resolve, reject) => {
            run.async(context, text, (error: Error | null, result: number) =>
              error === null ? resolve(result) : reject(error),
            );
          }),
      ),
  };
}

function hasSymbol(library: ReturnType<typeof koffi.load>, name: string): boolean {
  try {
    library.symbol(name, "void *");
    return true;
  } catch {
    return false;
  }
}
