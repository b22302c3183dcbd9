/** Returns the memory that an idle process does not need to the kernel: its code, and the free pages of its heap. */
import { readFileSync } from "node:fs";
import koffi from "../kernel/system/koffi.ts";

/** From sys/mman.h. */
const MADV_DONTNEED = 4;
/** A mapping of a file that this process cannot write to. */
const READ_ONLY = /^([0-9a-f]+)-([0-9a-f]+) r-[x-]p [0-9a-f]+ \S+ [1-9]\d* +\//;
/** The linker wrote to some of them before they became read-only. Those pages would be lost. */
const UNCHANGED = /^Anonymous: +0 kB$/m;

interface Calls {
  readonly madvise: (from: bigint, length: bigint, advice: number) => number;
  readonly mallocTrim: (keptBytes: number) => number;
}

let calls: Calls | undefined;

/**
 * Unmaps the code and the constants of the program and its libraries. This takes some milliseconds, and what is used next
 * about as long to map. The C library would keep the free pages between used ones, most of which V8's compilers have left.
 */
export function releaseMemory(): void {
  calls ??= loadCalls();
  calls.mallocTrim(0);
  for (const { from, to } of unchangedIn(readFileSync("/proc/self/smaps", "utf8"))) {
    // If the kernel refuses, nothing has changed.
    calls.madvise(from, to - from, MADV_DONTNEED);
  }
}

function loadCalls(): Calls {
  const library = koffi.load(null);
  const madvise = library.func("int madvise(uintptr_t from, size_t length, int advice)");
  try {
    return { madvise, mallocTrim: library.func("int malloc_trim(size_t kept)") };
  } catch {
    return { madvise, mallocTrim: () => 0 }; // only glibc has it
  }
}

/** The mappings in the text of /proc/PID/smaps that have the same content as their file. */
export function unchangedIn(
  smaps: string,
): readonly { readonly from: bigint; readonly to: bigint }[] {
  return smaps.split(/^(?=[0-9a-f]+-[0-9a-f]+ )/m).flatMap((mapping) => {
    const [, from, to] = READ_ONLY.exec(mapping) ?? [];
    if (from === undefined || !UNCHANGED.test(mapping)) return [];
    return [{ from: BigInt(`0x${from}`), to: BigInt(`0x${to}`) }];
  });
}
