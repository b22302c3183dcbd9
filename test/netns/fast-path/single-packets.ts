/** Makes single frames, and runs an eBPF program on them (BPF_PROG_TEST_RUN). The kernel sends none of them. */
import { addressBytes } from "../../../src/base/net/ip-address.ts";
import { checkResult, LIBRARY } from "../../../src/kernel/bpf/bpf-object.ts";
import { u32 } from "../../../src/kernel/bpf/program-hook.ts";
import koffi from "../../../src/kernel/system/koffi.ts";
import { libc } from "../../../src/kernel/system/libc.ts";

const FLAGS = { FIN: 0x01, SYN: 0x02, RST: 0x04, ACK: 0x10 } as const;
const VERDICTS: Readonly<Record<number, string>> = { [-1]: "next", 2: "drop", 7: "redirect" };
/** The offset of `ifindex` in struct __sk_buff. */
const LINK_AT = 40;
const FRAME_BYTES_MAX = 4_096;

export interface Segment {
  readonly from: readonly [address: string, port: number];
  readonly to: readonly [address: string, port: number];
  readonly flags: readonly (keyof typeof FLAGS)[];
  /** Number of bytes. */
  readonly data?: number;
  readonly sequence?: number;
  readonly ttl?: number;
}

/** An Ethernet frame with TCP over IPv4, and correct checksums. */
export function frameOf(toMAC: string, fromMAC: string, segment: Segment): Buffer {
  const { from, to, flags, data = 0, sequence = 1, ttl = 64 } = segment;
  const addresses = Buffer.concat([from, to].flatMap(([address]) => addressBytes(address) ?? []));
  const tcp = Buffer.alloc(20 + data, "x").fill(0, 0, 20);
  tcp.writeUInt16BE(from[1], 0);
  tcp.writeUInt16BE(to[1], 2);
  tcp.writeUInt32BE(sequence, 4);
  tcp.set([0x50, flags.reduce((all, flag) => all | FLAGS[flag], 0), 0xff, 0xff], 12);
  const pseudo = Buffer.from([...addresses, 0, 6, tcp.length >> 8, tcp.length & 0xff]);
  tcp.writeUInt16BE(checksumOf(Buffer.concat([pseudo, tcp])), 16);
  const ip = Buffer.from([0x45, 0, 0, 0, 0, 0, 0x40, 0, ttl, 6, 0, 0, ...addresses]);
  ip.writeUInt16BE(ip.length + tcp.length, 2);
  ip.writeUInt16BE(checksumOf(ip), 10);
  const link = Buffer.from(`${toMAC}${fromMAC}0800`.replaceAll(":", ""), "hex");
  return Buffer.concat([link, ip, tcp]);
}

/** RFC 1071. */
function checksumOf(bytes: Buffer): number {
  let sum = bytes.reduce((all, byte, at) => all + (at % 2 === 0 ? byte << 8 : byte), 0);
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >> 16);
  return ~sum & 0xffff;
}

/** The start of struct bpf_test_run_opts. */
const OPTIONS = koffi.struct({
  sz: "size_t",
  data_in: "void *",
  data_out: "void *",
  data_size_in: "uint32_t",
  data_size_out: "uint32_t",
  ctx_in: "void *",
  ctx_out: "void *",
  ctx_size_in: "uint32_t",
  ctx_size_out: "uint32_t",
  retval: "int32_t",
  repeat: "int32_t",
});

/** Runs the program as if the frame had arrived by this link. Returns its verdict, and the frame after it. */
export function runProgram(program: number, link: string, frame: Buffer) {
  const parameters = ["int", koffi.inout(koffi.pointer(OPTIONS))];
  const run = koffi.load(LIBRARY).func("bpf_prog_test_run_opts", "int", parameters);
  const context = Buffer.concat([Buffer.alloc(LINK_AT), u32(libc().if_nametoindex(link))]);
  const after = Buffer.alloc(FRAME_BYTES_MAX);
  const options = {
    sz: koffi.sizeof(OPTIONS),
    data_in: frame,
    data_out: after,
    data_size_in: frame.length,
    data_size_out: after.length,
    ctx_in: context,
    ctx_out: null,
    ctx_size_in: context.length,
    ctx_size_out: 0,
    retval: 0,
    repeat: 1,
  };
  checkResult("run a program", run(program, options));
  return { verdict: VERDICTS[options.retval], frame: after.subarray(0, options.data_size_out) };
}
