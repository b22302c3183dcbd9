/**
 * The same hooks on kernels before Linux 6.6: a filter in the queueing discipline `clsact`. Weft has one slot there and
 * leaves other programs' filters alone. An empty `clsact` stays behind, because others may use it too.
 */

import { constants } from "node:os";
import { writeU32 } from "../system/byte-order.ts";
import koffi from "../system/koffi.ts";
import { checkResult, LIBRARY } from "./bpf-object.ts";
import { type Direction, type Order, type ProgramHook, u32At } from "./program-hook.ts";

const { EEXIST, EINVAL, ENODEV, ENOENT } = constants.errno;
/** Kernels answer EINVAL if the link has no queueing discipline, or is gone. */
const ABSENT: readonly number[] = [-EINVAL, -ENODEV, -ENOENT];
/** From libbpf's `enum bpf_tc_attach_point`. */
const POINTS: Readonly<Record<Direction, number>> = { ingress: 1, egress: 2 };
/** Replaces an earlier program, so no packet meets an empty slot. */
const BPF_TC_F_REPLACE = 1;
/** Sizes of struct bpf_tc_hook and bpf_tc_opts. Both begin with their size. */
const HOOK_BYTES = 24;
const OPTIONS_BYTES = 32;
const ID_AT = 16;
/** Weft's slot among the link's filters. */
const HANDLE = 1;
const PRIORITY = 0x5746;

export function clsactHook(direction: Direction, order: Order = "usual"): ProgramHook {
  const priority = order === "first" ? PRIORITY - 1 : PRIORITY;
  const library = koffi.load(LIBRARY);
  const create = library.func("int bpf_tc_hook_create(void *hook)");
  const attach = library.func("int bpf_tc_attach(void *hook, void *options)");
  const detach = library.func("int bpf_tc_detach(void *hook, void *options)");
  const query = library.func("int bpf_tc_query(void *hook, void *options)");
  const at = (link: number) => struct(HOOK_BYTES, [link, POINTS[direction]]);
  const ids = (link: number): readonly number[] => {
    const options = struct(OPTIONS_BYTES, [0, 0, 0, HANDLE, priority]);
    const answer: number = query(at(link), options);
    if (ABSENT.includes(answer)) return [];
    checkResult("list the programs of a link", answer);
    return [u32At(options, ID_AT)];
  };
  return {
    ids,
    attach(program, link) {
      const made: number = create(at(link));
      if (made === -ENODEV) return;
      if (made !== -EEXIST) checkResult("add a hook for programs to a link", made);
      const options = [program, BPF_TC_F_REPLACE, 0, HANDLE, priority];
      const answer: number = attach(at(link), struct(OPTIONS_BYTES, options));
      if (answer !== -ENODEV) checkResult("attach a program", answer);
    },
    detach(program, link) {
      const answer: number = detach(at(link), struct(OPTIONS_BYTES, [0, 0, 0, HANDLE, priority]));
      if (!ABSENT.includes(answer)) checkResult("detach a program", answer);
    },
  };
}

function struct(size: number, fields: readonly number[]): Buffer {
  const made = Buffer.alloc(size);
  writeU32(made, size, 0);
  for (const [index, field] of fields.entries()) writeU32(made, field, 8 + 4 * index);
  return made;
}
