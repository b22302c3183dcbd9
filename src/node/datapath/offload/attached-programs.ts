/** Keeps Weft's programs at links, for one direction of packets. */

import type { LoadedObject } from "../../../kernel/bpf/bpf-object.ts";
import type { Program, Programs } from "../../../kernel/bpf/programs.ts";
import { linkIndex } from "../../../kernel/routes/links.ts";

/** Names of Weft's programs in all versions. */
export const OURS = /^weft_/;

/** The name of each link's program in `forward.c`, by the link's name. */
type ProgramsByLink = ReadonlyMap<string, string>;

export class AttachedPrograms {
  readonly #programs: Programs;
  readonly #object: LoadedObject;
  /** Links with their program, by index, as far as is known. */
  #links = new Map<number, Program>();

  constructor(programs: Programs, object: LoadedObject) {
    this.#programs = programs;
    this.#object = object;
  }

  /** Number of links with a program. */
  get size(): number {
    return this.#links.size;
  }

  /** Attaches the programs to these links, and removes other versions' and those of other links. */
  apply(points: ProgramsByLink): void {
    const links = new Map<number, Program>();
    for (const [link, name] of points) {
      const index = linkIndex(link);
      // A link may disappear at any time.
      if (index === 0) continue;
      const known = this.#links.get(index);
      links.set(index, known?.name === name ? known : this.#attach(name, index));
    }
    for (const [index, program] of this.#links) {
      if (links.get(index) !== program) this.#programs.detach(program, index);
    }
    this.#links = links;
  }

  /** Reads what the links have. Returns those that lost their program, which `apply` attaches again. */
  findLost(points: ProgramsByLink): readonly string[] {
    const lost = new Set<string>();
    for (const [index, { id }] of this.#links) {
      if (this.#programs.at(index).some((there) => there.id === id)) continue;
      this.#links.delete(index);
      for (const link of points.keys()) if (linkIndex(link) === index) lost.add(link);
    }
    return [...lost];
  }

  remove(points: ProgramsByLink): void {
    removeFrom(this.#programs, points.keys());
    this.#links.clear();
  }

  #attach(name: string, link: number): Program {
    return attachAlone(this.#programs, this.#object.program(name), link);
  }
}

/** Attaches the program, and removes Weft's others: those of an earlier daemon have their own maps. */
export function attachAlone(kernel: Programs, program: number, link: number): Program {
  const wanted = kernel.describe(program);
  const there = kernel.at(link);
  if (!there.some(({ id }) => id === wanted.id)) kernel.attach(program, link);
  for (const other of there) {
    if (OURS.test(other.name) && other.id !== wanted.id) kernel.detach(other, link);
  }
  return wanted;
}

/** Removes Weft's programs from these links, also those of other processes. */
export function removeFrom(kernel: Programs, links: Iterable<string>): void {
  for (const link of links) {
    const index = linkIndex(link);
    if (index === 0) continue;
    for (const program of kernel.at(index)) {
      if (OURS.test(program.name)) kernel.detach(program, index);
    }
  }
}
