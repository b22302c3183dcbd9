/**
 * Makes frames arrive by a link as if a neighbour had sent them. A packet socket can only send out of a link. So it
 * sends out of `lo`, where the program `weft_again` (../offload/forward.c) redirects the frames to the input of the
 * intended link. The program is attached only for that moment.
 */

import { LOOPBACK } from "../../../kernel/bpf/program-hook.ts";
import { type Programs, programs } from "../../../kernel/bpf/programs.ts";
import { writeU16, writeU32 } from "../../../kernel/system/byte-order.ts";
import { CallError, type Libc } from "../../../kernel/system/libc.ts";
import {
  AF_PACKET,
  MSG_DONTWAIT,
  SOCK_CLOEXEC,
  SOCK_RAW,
  SOL_SOCKET,
} from "../../../kernel/system/sockets.ts";
import { OURS } from "../offload/attached-programs.ts";
import type { Offload } from "../offload/offload.ts";

const SOCKADDR_LL_BYTES = 20;
const SO_MARK = 36;

export interface Frame {
  /** The link's index. */
  readonly link: number;
  /** From the Ethernet header on. */
  readonly frame: Buffer;
}

export class LinkHook {
  readonly #libc: Libc;
  readonly #programs: Programs = programs("egress");
  readonly #program: number;

  constructor(library: Libc, offload: Offload) {
    this.#libc = library;
    this.#program = offload.program("weft_again");
  }

  /** Frames that the kernel refuses are lost. */
  enter(frames: readonly Frame[]): void {
    if (frames.length === 0) return;
    const { socket, setsockopt, sendto, close } = this.#libc;
    const fd = socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC, 0);
    if (fd < 0) throw new CallError("no packet socket", fd);
    try {
      this.#programs.attach(this.#program, LOOPBACK);
      for (const { link, frame } of frames) {
        setsockopt(fd, SOL_SOCKET, SO_MARK, link);
        sendto(fd, frame, MSG_DONTWAIT, OUT_OF_LOOPBACK);
      }
    } finally {
      close(fd);
      // A killed process may have left its program here.
      for (const program of this.#programs.at(LOOPBACK)) {
        if (OURS.test(program.name)) this.#programs.detach(program, LOOPBACK);
      }
    }
  }
}

/** struct sockaddr_ll. */
const OUT_OF_LOOPBACK = Buffer.alloc(SOCKADDR_LL_BYTES);
writeU16(OUT_OF_LOOPBACK, AF_PACKET, 0);
writeU32(OUT_OF_LOOPBACK, LOOPBACK, 4);
