/** The hooks for programs at a link before all others of the host (tcx), since Linux 6.6. */
import { constants } from "node:os";
import { SystemError } from "../../base/errors.ts";
import koffi from "../system/koffi.ts";
import { checkResult, LIBRARY } from "./bpf-object.ts";
import {
  type Direction,
  LOOPBACK,
  type Order,
  type ProgramHook,
  u32,
  u32At,
} from "./program-hook.ts";

const { EINVAL, ENODEV, ENOENT, EPERM } = constants.errno;
/** From linux/bpf.h. */
const TYPES: Readonly<Record<Direction, number>> = { ingress: 46, egress: 47 };
const BPF_F_BEFORE = 8;
/** The kernel's limit for one link. */
const PROGRAMS_MAX = 64;
const U32_BYTES = 4;

/** Undefined if the kernel is older. Throws if the process has no permission. */
export function tcxHook(direction: Direction, order: Order = "usual"): ProgramHook | undefined {
  const library = koffi.load(LIBRARY);
  const call = (prototype: string) => library.func(prototype);
  const attach = call("int bpf_prog_attach(int program, int link, int type, uint32_t flags)");
  const detach = call("int bpf_prog_detach2(int program, int link, int type)");
  const query = call(
    "int bpf_prog_query(int link, int type, uint32_t flags, void *attached, void *ids, void *count)",
  );
  const type = TYPES[direction];
  const known: number = query(LOOPBACK, type, 0, null, null, u32(0));
  if (known === -EINVAL) return undefined;
  // As in a container. Without permission there can be no programs either.
  if (known === -EPERM) {
    throw new SystemError("this process may not attach programs to links (CAP_BPF, CAP_NET_ADMIN)");
  }
  return {
    ids(link) {
      const ids = Buffer.alloc(PROGRAMS_MAX * U32_BYTES);
      const count = u32(PROGRAMS_MAX);
      const answer: number = query(link, type, 0, null, ids, count);
      if (answer === -ENODEV) return [];
      checkResult("list the programs of a link", answer);
      return Array.from({ length: u32At(count, 0) }, (_, at) => u32At(ids, at * U32_BYTES));
    },
    attach(program, link) {
      const answer: number = attach(program, link, type, order === "first" ? BPF_F_BEFORE : 0);
      if (answer !== -ENODEV) checkResult("attach a program", answer);
    },
    detach(program, link) {
      const answer: number = detach(program, link, type);
      if (answer !== -ENODEV && answer !== -ENOENT) checkResult("detach a program", answer);
    },
  };
}
