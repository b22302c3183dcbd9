/** A kernel in memory that has eBPF programs at links, and their maps. */
import { SystemError } from "../../../../base/errors.ts";
import type { Program, Programs } from "../../../../kernel/bpf/programs.ts";

export class FakePrograms implements Programs {
  readonly processors = 1;
  /** The programs of each link, by its index. */
  readonly links = new Map<number, Program[]>();
  /** The entries of each map, as hexadecimal digits. */
  readonly maps = new Map<string, Map<string, string>>();
  refuses = false;
  readonly #names: readonly string[];

  /** `names`: of the programs and maps of one object. Their index in the list is their file descriptor. */
  constructor(names: readonly string[]) {
    this.#names = names;
  }

  async load() {
    return {
      program: (name: string) => this.#names.indexOf(name),
      map: (name: string) => this.#names.indexOf(name),
    };
  }

  describe(program: number): Program {
    return { id: program, name: this.#names[program] ?? "" };
  }

  at(link: number): readonly Program[] {
    return [...(this.links.get(link) ?? [])];
  }

  attach(program: number, link: number): void {
    if (this.refuses) throw new SystemError("refused");
    this.links.set(link, [...this.at(link), this.describe(program)]);
  }

  detach({ id }: Program, link: number): void {
    this.links.set(
      link,
      this.at(link).filter((one) => one.id !== id),
    );
  }

  put(map: number, key: Buffer, value: Buffer): void {
    this.#mapOf(map).set(key.toString("hex"), value.toString("hex"));
  }

  delete(map: number, key: Buffer): void {
    this.#mapOf(map).delete(key.toString("hex"));
  }

  entries(map: number): [Buffer, Buffer][] {
    return [...this.#mapOf(map)].map(([key, value]) => [
      Buffer.from(key, "hex"),
      Buffer.from(value, "hex"),
    ]);
  }

  #mapOf(map: number): Map<string, string> {
    const name = this.#names[map] ?? "";
    return this.maps.getOrInsertComputed(name, () => new Map());
  }
}
