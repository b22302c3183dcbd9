/**
 * Loads eBPF programs and attaches them to links with libbpf, which belongs to `ip` and `tc`. An attached program stays
 * without its process, and disappears with the link. All calls are fast, except loading.
 */
import { constants } from "node:os";
import koffi from "../system/koffi.ts";
import { libc } from "../system/libc.ts";
import { checkResult, LIBRARY, type LoadedObject, loadObject } from "./bpf-object.ts";
import { clsactHook } from "./clsact-hook.ts";
import { type Direction, type ProgramHook, u32, u32At } from "./program-hook.ts";
import { tcxHook } from "./tcx-hook.ts";

/** Size of struct bpf_prog_info up to the name. */
const INFO_BYTES = 80;
const INFO_ID_AT = 4;
const INFO_NAME_AT = 64;
const { ENOENT } = constants.errno;

/** A program that is attached to a link. */
export interface Program {
  readonly id: number;
  /** The first fifteen characters of the name in its source. */
  readonly name: string;
}

export interface Programs {
  /** The programs exist as long as this process. Attached ones stay, with their maps. */
  load(object: Buffer): Promise<LoadedObject>;
  describe(program: number): Program;
  /** The programs of a link, by its index. None if the link is gone. */
  at(link: number): readonly Program[];
  /** Adds the program, or replaces an earlier one of Weft. Does nothing if the link is gone. */
  attach(program: number, link: number): void;
  /** Does nothing if program or link are gone. */
  detach(program: Program, link: number): void;
  put(map: number, key: Buffer, value: Buffer): void;
  delete(map: number, key: Buffer): void;
  /**
   * All entries of a map, which the kernel may change meanwhile. A map with a value for each processor has them in
   * sequence.
   */
  entries(map: number, sizes: { readonly key: number; readonly value: number }): [Buffer, Buffer][];
  /** Number of possible processors. Some maps have a value for each. */
  readonly processors: number;
}

const loaded = new Map<Direction, Programs>();

/** Loads the library on first use. Throws without it, or without permission. */
export function programs(direction: Direction): Programs {
  const known = loaded.get(direction) ?? openPrograms(direction);
  loaded.set(direction, known);
  return known;
}

/** `hook`: the newest one that the kernel has. */
export function openPrograms(
  direction: Direction,
  hook: ProgramHook = tcxHook(direction) ?? clsactHook(direction),
): Programs {
  const library = koffi.load(LIBRARY);
  const call = (prototype: string) => library.func(prototype);
  // Turns off the library's messages on stderr.
  call("void *libbpf_set_print(void *print)")(null);
  const byID = call("int bpf_prog_get_fd_by_id(uint32_t id)");
  const info = call("int bpf_obj_get_info_by_fd(int fd, void *info, void *length)");
  const put = call("int bpf_map_update_elem(int map, void *key, void *value, uint64_t flags)");
  const get = call("int bpf_map_lookup_elem(int map, void *key, void *value)");
  const remove = call("int bpf_map_delete_elem(int map, void *key)");
  const next = call("int bpf_map_get_next_key(int map, void *key, void *next)");

  const describe = (program: number): Program => {
    const found = Buffer.alloc(INFO_BYTES);
    checkResult("describe a program", info(program, found, u32(INFO_BYTES)));
    const name = found.toString("latin1", INFO_NAME_AT).split("\0", 1)[0] ?? "";
    return { id: u32At(found, INFO_ID_AT), name };
  };
  /** Undefined if the program is gone. */
  const withProgram = <T>(id: number, use: (program: number) => T): T | undefined => {
    const program: number = byID(id);
    if (program === -ENOENT) return undefined;
    try {
      return use(checkResult("find a program", program));
    } finally {
      libc().close(program);
    }
  };
  return {
    processors: checkResult("count the processors", call("int libbpf_num_possible_cpus()")()),
    load: loadObject,
    describe,
    at: (link) => hook.ids(link).flatMap((id) => withProgram(id, describe) ?? []),
    attach: (program, link) => hook.attach(program, link),
    detach({ id }, link) {
      if (hook.ids(link).includes(id)) withProgram(id, (program) => hook.detach(program, link));
    },
    put(map, key, value) {
      checkResult("write a map", put(map, key, value, 0));
    },
    delete(map, key) {
      const answer: number = remove(map, key);
      if (answer !== -ENOENT) checkResult("delete from a map", answer);
    },
    entries(map, sizes) {
      const found: [Buffer, Buffer][] = [];
      let last: Buffer | null = null;
      for (;;) {
        const key = Buffer.alloc(sizes.key);
        if (next(map, last, key) !== 0) return found;
        const value = Buffer.alloc(sizes.value);
        if (get(map, key, value) === 0) found.push([key, value]);
        last = key;
      }
    },
  };
}
