/** A client that makes its own TCP segments, so it can lose, reorder and repeat them. */
import assert from "node:assert/strict";
import { checkResult } from "../../../src/kernel/bpf/bpf-object.ts";
import { bytesOf, rawPacketOf, transportChecksum } from "../../../src/kernel/packets/raw-packet.ts";
import { libc } from "../../../src/kernel/system/libc.ts";
import { inNetworkNamespace } from "../../../src/kernel/system/netns.ts";
import { MSG_DONTWAIT, SOCK_CLOEXEC, SOCK_RAW } from "../../../src/kernel/system/sockets.ts";
import { ip } from "../datapath/linked-pair.ts";
import { type ObservedTask, PORT, TASK } from "./observed-task.ts";
import { awaitInput } from "./socket-calls.ts";

/** No kernel has this address, so none answers with a reset. */
const ADDRESS = "10.98.0.7";
const MAC = "02:00:00:00:00:07";
const AF_PACKET = 17;
const TCP = 6;
const [SYN, ACK] = [0x02, 0x10];
/** Sequence numbers wrap in the first request. */
const FIRST = 2 ** 32 - 20;
const [IP_AT, TCP_AT, FRAME_BYTES_MIN] = [14, 34, 60];
/** The option for a segment size of 1,460 bytes. */
const MSS = [2, 4, 0x05, 0xb4];

interface Arrival {
  readonly sequence: number;
  readonly flags: number;
  readonly text: string;
  readonly hasRightChecksum: boolean;
}

export class RawClient {
  readonly port: number;
  readonly #fd: number;
  readonly #ethernet: Buffer;
  /** The sequence number of the server's first byte. */
  readonly #serverFirst: number;
  /** The bytes that the client has acknowledged, and those that the server has. */
  #acknowledged = 0;
  #delivered = 0;

  /** Sends a SYN with this payload, and waits for the answer. The next segment completes the handshake. */
  constructor(task: ObservedTask, payload = "") {
    const { server } = task.pair;
    ip("-n", server, "neighbour", "replace", ADDRESS, "lladdr", MAC, "dev", "eth0");
    const taskMAC = /link\/ether (\S+)/.exec(ip("-n", server, "link", "show", "eth0"))?.[1];
    this.#ethernet = Buffer.from(`${taskMAC}${MAC}0800`.replaceAll(":", ""), "hex");
    this.port = task.nextPort();
    this.#fd = task.own(inNetworkNamespace(task.clientNamespace, openPacketSocket));
    this.#transmit(SYN, FIRST - 1, 0, payload);
    this.#serverFirst = this.#next(({ flags }) => (flags & SYN) !== 0).sequence + 1;
  }

  /** Sends a part of the client's stream, and waits until the task's TCP has handled it. */
  send(stream: string, from = 0, to = stream.length): void {
    const acknowledged = this.#serverFirst + this.#acknowledged;
    this.#transmit(ACK, FIRST + from, acknowledged, stream.slice(from, to));
    if (to === from) return;
    // TCP acknowledges a segment at once unless it continues the stream.
    const continues = from <= this.#delivered && this.#delivered < to;
    this.#next(({ flags }) => (continues ? this.#delivered >= to : flags === ACK));
  }

  /** Acknowledges the server's bytes before `position`. `sent`: the number of the client's own bytes. */
  acknowledge(position: number, sent: number): void {
    this.#acknowledged = position;
    this.send("", sent, sent);
  }

  /** The next segment that begins at this position of the server's stream. The link must compute checksums. */
  receive(position: number): string {
    const wanted = (this.#serverFirst + position) >>> 0;
    const found = this.#next(({ sequence, text }) => sequence === wanted && text !== "");
    assert.ok(found.hasRightChecksum, "the checksum is wrong");
    return found.text;
  }

  #transmit(flags: number, sequence: number, acknowledged: number, text: string): void {
    const options = Buffer.from(flags === SYN ? MSS : []);
    const segment = Buffer.concat([Buffer.alloc(20), options, Buffer.from(text, "latin1")]);
    segment.writeUInt16BE(this.port, 0);
    segment.writeUInt16BE(PORT, 2);
    segment.writeUInt32BE(sequence >>> 0, 4);
    segment.writeUInt32BE(acknowledged >>> 0, 8);
    segment.set([(20 + options.length) << 2, flags, 0xff, 0xff], 12);
    segment.writeUInt16BE(checksumOf(segment), 16);
    const { packet } = rawPacketOf({ from: ADDRESS, to: TASK[4], protocol: TCP }, segment);
    packet.writeUInt16BE(headerChecksumOf(packet), 10);
    // Network cards pad short frames.
    const bytes = Math.max(FRAME_BYTES_MIN, IP_AT + packet.length);
    checkResult(
      "send a frame",
      libc().send(this.#fd, Buffer.concat([this.#ethernet, packet], bytes), 0),
    );
  }

  #next(isWanted: (arrival: Arrival) => boolean): Arrival {
    const frame = Buffer.alloc(65_536);
    for (;;) {
      awaitInput(this.#fd);
      const length = checkResult("receive a frame", libc().recv(this.#fd, frame, MSG_DONTWAIT));
      const segment = frame.subarray(TCP_AT, length);
      if (frame[IP_AT + 9] !== TCP || segment.readUInt16BE(2) !== this.port) continue;
      this.#delivered = (segment.readUInt32BE(8) - FIRST) >>> 0;
      const arrival = {
        sequence: segment.readUInt32BE(4),
        flags: segment.readUInt8(13),
        text: segment.toString("latin1", (segment.readUInt8(12) >> 4) * 4),
        hasRightChecksum: checksumOf(segment) === 0,
      };
      if (isWanted(arrival)) return arrival;
    }
  }
}

/** Sends and receives the IPv4 frames of eth0. */
function openPacketSocket(): number {
  const fd = checkResult(
    "open a packet socket",
    libc().socket(AF_PACKET, SOCK_RAW | SOCK_CLOEXEC, 0),
  );
  const link = Buffer.alloc(20);
  link.writeUInt16LE(AF_PACKET, 0);
  link.writeUInt16BE(0x0800, 2);
  link.writeUInt32LE(libc().if_nametoindex("eth0"), 4);
  checkResult("bind a packet socket", libc().bind(fd, link));
  return fd;
}

/** The same in both directions. */
function checksumOf(segment: Buffer): number {
  const ends = { from: bytesOf(ADDRESS), to: bytesOf(TASK[4]), protocol: TCP };
  return transportChecksum(ends, segment);
}

function headerChecksumOf(packet: Buffer): number {
  let sum = 0;
  for (let at = 0; at < TCP_AT - IP_AT; at += 2) sum += packet.readUInt16BE(at);
  return 0xffff - (sum % 0xffff);
}
