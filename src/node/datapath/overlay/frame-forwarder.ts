/** The program `frames.c` in the kernel: its maps, and the links that have it. */

import { gunzipSync } from "node:zlib";
import type { ReasonCount } from "../../../base/metrics/meters.ts";
import type { LoadedObject } from "../../../kernel/bpf/bpf-object.ts";
import { u32At } from "../../../kernel/bpf/program-hook.ts";
import { type Programs, programs } from "../../../kernel/bpf/programs.ts";
import { attachAlone } from "../offload/attached-programs.ts";
import { readReasons } from "../offload/reasons.ts";
import { type FastEntries, type FastNetworks, NO_ENTRIES } from "./fast-entries.ts";
import { OBJECT } from "./gen/frames.ts";

/** The programs for links and for tunnel packets. */
const PROGRAM = "weft_frame";
const FROM_TUNNELS = "weft_frame_in";
const ONLY = Buffer.alloc(4);
/** In this order, new entries exist before another one or a program uses them. */
const MAPS = ["links", "exits", "ports"] as const;

export class FrameForwarder {
  readonly #programs: Programs;
  readonly #object: LoadedObject;
  /** The entries in the kernel. */
  readonly #known = new Map<string, FastEntries>();
  /** Links with the program, by index. */
  readonly #links = new Set<number>();

  #ownEnd: Buffer = Buffer.alloc(0);

  private constructor(kernel: Programs, object: LoadedObject) {
    this.#programs = kernel;
    this.#object = object;
  }

  /** Throws if this host cannot have such programs. */
  static async load(open: () => Programs = () => programs("ingress")): Promise<FrameForwarder> {
    const kernel = open();
    const object = gunzipSync(Buffer.from(OBJECT, "base64"));
    return new FrameForwarder(kernel, await kernel.load(object));
  }

  /** The file descriptor of the program for tunnel packets. */
  get fromTunnels(): number {
    return this.#object.program(FROM_TUNNELS);
  }

  /** The frames that have left the programs, by reason. */
  reasons(): readonly ReasonCount[] {
    return readReasons(this.#programs, this.#object.map("reasons"), "overlays");
  }

  /** Sets this node's end of the tunnels. */
  setOwnEnd(end: Buffer): void {
    if (!end.equals(this.#ownEnd)) this.#programs.put(this.#object.map("own_end"), ONLY, end);
    this.#ownEnd = end;
  }

  /** Applies the entries of these networks, or of all. */
  apply(networks: FastNetworks, bridges: ReadonlySet<string> | undefined): void {
    for (const bridge of bridges ?? new Set([...this.#known.keys(), ...networks.keys()])) {
      const [before, after] = [this.#known.get(bridge), networks.get(bridge)];
      for (const map of MAPS) this.#replace(map, before, after);
      if (after === undefined) this.#known.delete(bridge);
      else this.#known.set(bridge, after);
      for (const key of before?.ports.keys() ?? []) {
        if (after?.ports.has(key) !== true) this.#links.delete(linkOf(key));
      }
      for (const key of after?.ports.keys() ?? []) this.#attach(linkOf(key));
    }
  }

  #replace(
    name: (typeof MAPS)[number],
    { [name]: before } = NO_ENTRIES,
    { [name]: after } = NO_ENTRIES,
  ): void {
    const map = this.#object.map(name);
    for (const [key, value] of after) {
      if (before.get(key) === value) continue;
      this.#programs.put(map, Buffer.from(key, "hex"), Buffer.from(value, "hex"));
    }
    for (const key of before.keys()) {
      if (!after.has(key)) this.#programs.delete(map, Buffer.from(key, "hex"));
    }
  }

  #attach(link: number): void {
    if (this.#links.has(link)) return;
    attachAlone(this.#programs, this.#object.program(PROGRAM), link);
    this.#links.add(link);
  }

  /** Links that had the program and lack it now. The next change of their network attaches it again. */
  takeLost(indexes: ReadonlyMap<string, number>): readonly string[] {
    const lost = [...indexes].filter(([, index]) => this.#links.has(index) && !this.#isAt(index));
    for (const [, index] of lost) this.#links.delete(index);
    return lost.map(([name]) => name);
  }

  #isAt(link: number): boolean {
    return this.#programs.at(link).some((one) => one.name === PROGRAM);
  }

  /** Removes the program from all links. */
  detach(): void {
    for (const link of this.#links) {
      for (const one of this.#programs.at(link)) {
        if (one.name === PROGRAM) this.#programs.detach(one, link);
      }
    }
    this.#links.clear();
  }
}

function linkOf(key: string): number {
  return u32At(Buffer.from(key, "hex"), 0);
}
