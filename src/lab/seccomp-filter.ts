/** Compiles filters of system calls with libseccomp, for this machine's architecture. */
import { closeSync, openSync } from "node:fs";
import koffi from "../kernel/system/koffi.ts";
import { LabError } from "./errors.ts";

/** The call fails with the errno if all conditions hold. */
export interface Refusal {
  readonly call: string;
  readonly errno: number;
  readonly conditions: readonly Condition[];
}

export interface Condition {
  /** The first argument is 0. */
  readonly argument: number;
  readonly test: keyof typeof OPERATORS;
  readonly value: number;
}

/** From seccomp.h. */
const OPERATORS = { equals: 4, exceeds: 6, hasBits: 7 };
const SCMP_ACT_ALLOW = 0x7fff_0000;
const SCMP_ACT_ERRNO = 0x5_0000;

/** Writes the BPF program that makes these refusals and allows everything else. */
export function writeFilter(path: string, refusals: readonly Refusal[]): void {
  const { create, add, write, release } = libseccomp();
  const file = openSync(path, "w");
  const filter: unknown = create(SCMP_ACT_ALLOW);
  try {
    for (const { call, errno, conditions } of refusals) {
      const number = callNumber(call);
      // As systemd does, this skips calls that the architecture or the library does not have.
      if (number < 0) continue;
      const comparisons = conditions.map(({ argument, test, value }) => {
        return { argument, operator: OPERATORS[test], first: value, second: value };
      });
      check(call, add(filter, SCMP_ACT_ERRNO | errno, number, comparisons.length, comparisons));
    }
    check(path, write(filter, file));
  } finally {
    release(filter);
    closeSync(file);
  }
}

/** Negative for a system call that this machine does not have. */
export function callNumber(name: string): number {
  return Number(libseccomp().resolve(name));
}

function check(what: string, result: unknown): void {
  if (result !== 0) throw new LabError(`libseccomp refuses ${what}: errno ${-Number(result)}`);
}

let loaded: ReturnType<typeof load> | undefined;

function libseccomp() {
  return (loaded ??= load());
}

function load() {
  const library = koffi.load("libseccomp.so.2");
  koffi.struct("scmp_arg_cmp", {
    argument: "unsigned int",
    operator: "int",
    first: "uint64_t",
    second: "uint64_t",
  });
  return {
    create: library.func("void *seccomp_init(uint32_t action)"),
    resolve: library.func("int seccomp_syscall_resolve_name(const char *name)"),
    add: library.func(
      "int seccomp_rule_add_array(void *filter, uint32_t action, int call, unsigned int count, const scmp_arg_cmp *tests)",
    ),
    write: library.func("int seccomp_export_bpf(void *filter, int fd)"),
    release: library.func("void seccomp_release(void *filter)"),
  };
}
