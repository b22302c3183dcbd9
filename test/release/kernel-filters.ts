/** Reads a running process' seccomp filters from the kernel, and evaluates them without making any system call. */
import assert from "node:assert/strict";
import koffi from "../../src/kernel/system/koffi.ts";

/** From linux/ptrace.h and linux/wait.h. */
const [DETACH, SEIZE, INTERRUPT, GET_FILTER] = [17, 0x4206, 0x4207, 0x420c];
const WAIT_ALL = 0x4000_0000;
/** From linux/audit.h. */
const ARCHITECTURES = { amd64: 0xc000_003e, i386: 0x4000_0003 };
const INSTRUCTION_BYTES = 8;
const ALLOW = 0x7fff_0000;
const ACTION = 0xffff_0000;
const O_CREAT = 0o100;

/** Small numbers, such as address families, and each flag. */
const VALUES = [
  ...Array.from({ length: 64 }, (_, value) => value),
  ...Array.from({ length: 26 }, (_, bit) => 2 ** (bit + 6)),
];

/** The calls that the process' filters refuse, among many arguments. Each has its action: "amd64 169(0,0,0,0) 50001". */
export function refusalsOf(pid: number, calls: readonly number[]): Set<string> {
  const filters = filtersOf(pid);
  const refusals = new Set<string>();
  const note = (architecture: keyof typeof ARCHITECTURES, call: number, args: number[]) => {
    // struct seccomp_data, in words. The arguments' upper halves are 0.
    const data = [call, ARCHITECTURES[architecture], 0, 0, ...args.flatMap((arg) => [arg, 0])];
    const results = filters.map((filter) => evaluate(filter, data));
    // The strictest action wins, and the newest filter among equals.
    const result = results.reduce((a, b) => ((b & ACTION) <= (a & ACTION) ? b : a), ALLOW);
    if (result !== ALLOW)
      refusals.add(`${architecture} ${call}(${args.join()}) ${result.toString(16)}`);
  };
  note("i386", 1, [0, 0, 0, 0]);
  for (const call of calls)
    for (const others of [0, O_CREAT])
      for (const at of [0, 1, 2, 3])
        for (const value of VALUES)
          note("amd64", call, [others, others, others, others].with(at, value));
  return refusals;
}

/** The oldest filter comes first. The process stops for this moment. */
function filtersOf(pid: number): readonly Buffer[] {
  const libc = koffi.load("libc.so.6");
  const ptrace = libc.func("long ptrace(int request, int pid, long address, _Out_ uint8_t *data)");
  const waitpid = libc.func("int waitpid(int pid, void *status, int options)");
  assert.equal(ptrace(SEIZE, pid, 0, null), 0, `ptrace of process ${pid}`);
  try {
    ptrace(INTERRUPT, pid, 0, null);
    waitpid(pid, null, WAIT_ALL);
    const filters: Buffer[] = [];
    for (;;) {
      const length = Number(ptrace(GET_FILTER, pid, filters.length, null));
      if (length < 0) return filters;
      const filter = Buffer.alloc(length * INSTRUCTION_BYTES);
      ptrace(GET_FILTER, pid, filters.length, filter);
      filters.push(filter);
    }
  } finally {
    ptrace(DETACH, pid, 0, null);
  }
}

/** Runs the instructions of classic BPF that libseccomp uses (linux/bpf_common.h). */
function evaluate(filter: Buffer, data: readonly number[]): number {
  let a = 0;
  for (let at = 0; ; at += INSTRUCTION_BYTES) {
    const [code, k] = [filter.readUInt16LE(at), filter.readUInt32LE(at + 4)];
    const branch = (isTrue: boolean) => filter.readUInt8(at + (isTrue ? 2 : 3)) * INSTRUCTION_BYTES;
    if (code === 0x06) return k;
    if (code === 0x20) a = data[k / 4] ?? 0;
    else if (code === 0x54) a = (a & k) >>> 0;
    else if (code === 0x05) at += k * INSTRUCTION_BYTES;
    else if (code === 0x15) at += branch(a === k);
    else if (code === 0x25) at += branch(a > k);
    else if (code === 0x35) at += branch(a >= k);
    else assert.fail(`unknown instruction ${code}`);
  }
}
